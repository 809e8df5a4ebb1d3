package kvorumtest_test

import (
	"fmt"
	"testing"

	"kvorum/internal/testkit/testtier"
	"kvorum/protocol/mirror"
)

// BenchmarkSyncMirror measures a SyncMirror request for 1,000 partitions and 1,000 groups, including the client's search for the coordinator.
func BenchmarkSyncMirror(b *testing.B) {
	testtier.Manual(b, "KVORUM_BENCH")
	const topics, partitions, groups = 100, 10, 1000
	c := clusters{startSource(b), startDestination(b, 3)}
	for i := range topics {
		c.source.createTopic(b, fmt.Sprint("t", i), partitions)
	}
	for i := range groups {
		c.source.commit(b, fmt.Sprint("g", i), fmt.Sprint("t", i%topics), 0)
	}
	m := c.destination.createMirror(b, "wide", c.settings(".*", ".*"), as("ops"))
	eventually(b, "the first copy", func() bool { return m.sync().OffsetsMs > 0 })
	for b.Loop() {
		if result := m.request(mirror.SyncRequest{}); len(result.Ends) != topics*partitions || len(result.Status.Groups) != groups {
			b.Fatalf("got %d ends and %d groups", len(result.Ends), len(result.Status.Groups))
		}
	}
}
