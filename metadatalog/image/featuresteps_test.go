package image

import (
	"fmt"
	"strings"
	"testing"
)

// TestKafkaFeatures compares the default levels with the output of `kafka-features version-mapping` in Apache Kafka 4.4.0.
func TestKafkaFeatures(t *testing.T) {
	for at, want := range map[MetadataVersion]string{
		20: "kraft 0 transaction 0 group 0 eligible.leader.replicas 0 share 0 streams 0",
		21: "kraft 1 transaction 0 group 0 eligible.leader.replicas 0 share 0 streams 0",
		23: "kraft 1 transaction 0 group 1 eligible.leader.replicas 0 share 0 streams 0",
		30: "kraft 1 transaction 2 group 1 eligible.leader.replicas 1 share 1 streams 1",
		33: "kraft 1 transaction 2 group 1 eligible.leader.replicas 1 share 2 streams 1",
	} {
		var got []string
		for _, s := range KafkaFeatures(at) {
			got = append(got, fmt.Sprint(strings.TrimSuffix(s.Name, ".version"), " ", s.Level))
		}
		if text := strings.Join(got, " "); text != want {
			t.Errorf("%s: got %s, want %s", at, text, want)
		}
	}
}
