package broker

import (
	"fmt"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/broker/coordinator/group"
	"kvorum/internal/kafka"
)

func TestLagsOfGroupsAsMetrics(t *testing.T) {
	at := func(topic string, p kafka.PartitionID) kafka.TopicPartition {
		return kafka.TopicPartition{Topic: topic, Partition: p}
	}
	ends := map[kafka.TopicPartition]kafka.Offset{at("a", 0): 10, at("a", 1): 5, at("b", 1): 9}
	lines := func(groups []group.Summary) (lines []string) {
		emitLags(groups, ends, func(d *prometheus.Desc, value float64, labels ...string) {
			name := map[*prometheus.Desc]string{offsetMetric: "offset", lagMetric: "lag", offsetSumMetric: "offsets", lagSumMetric: "lags",
				membersMetric: "members"}[d]
			lines = append(lines, fmt.Sprint(name, labels, value))
		})
		slices.Sort(lines)
		return lines
	}
	// The leader of b-0 did not respond, and the committed offset of a-1 is beyond a stale high watermark.
	got := lines([]group.Summary{{
		ID: "g", Members: 2, Offsets: map[kafka.TopicPartition]kafka.Offset{at("a", 0): 7, at("a", 1): 6, at("b", 0): 1, at("b", 1): 1},
	}})
	want := []string{
		"lag[g a 0] 3", "lag[g a 1] 0", "lag[g b 1] 8", "lags[g a] 3", "members[g] 2",
		"offset[g a 0] 7", "offset[g a 1] 6", "offset[g b 0] 1", "offset[g b 1] 1", "offsets[g a] 13", "offsets[g b] 2",
	}
	if !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
	many := map[kafka.TopicPartition]kafka.Offset{}
	for p := range kafka.PartitionID(maxLagOffsets + 1) {
		many[at("a", p)], ends[at("a", p)] = 1, 3
	}
	if got := lines([]group.Summary{{ID: "g", Offsets: many}}); !slices.Equal(got,
		[]string{fmt.Sprint("lags[g a] ", 2*(maxLagOffsets+1)), "members[g] 0", fmt.Sprint("offsets[g a] ", maxLagOffsets+1)}) {
		t.Errorf("%d lines: %q", len(got), got[:min(len(got), 5)])
	}
}
