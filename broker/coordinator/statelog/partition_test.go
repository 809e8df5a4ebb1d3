package statelog

import (
	"testing"

	"kvorum/internal/kafka"
)

// The expected values come from Apache Kafka 4.3.1: String.hashCode and Utils.abs, modulo 50.
func TestPartitionOf(t *testing.T) {
	for id, want := range map[string]struct{ hash, partition int32 }{
		"": {0, 0}, "a": {97, 47}, "polygenelubricants": {-2147483648, 0}, "consumer-group": {-1738392088, 38},
		"orders": {-1008770331, 31}, "gr\u00fc\u00dfe-\U0001F600": {347391577, 27}, "console-consumer-73921": {164032123, 23},
	} {
		if got := kafka.HashCode(id); got != want.hash {
			t.Errorf("HashCode(%q) = %d, want %d", id, got, want.hash)
		}
		if got := PartitionOf(id, 50); int32(got) != want.partition {
			t.Errorf("PartitionOf(%q) = %d, want %d", id, got, want.partition)
		}
	}
}
