package controller

import (
	"fmt"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// benchWorld returns a cluster with 3 brokers and 100,000 partitions with replication factor 3.
func benchWorld(b *testing.B) *world {
	w := newWorld(b, image.MV39IV0, nil)
	w.start(1, 2, 3)
	orders := [][]kafka.BrokerID{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}
	for n := range byte(100) {
		var replicas [][]kafka.BrokerID
		for i := range 1000 {
			replicas = append(replicas, orders[i%3])
		}
		w.topic(n, fmt.Sprintf("t%d", n), nil, replicas...)
	}
	w.log = nil
	return w
}

// A heartbeat from a healthy broker must be very cheap, because every broker sends one every two seconds.
func BenchmarkHeartbeat(b *testing.B) {
	w := benchWorld(b)
	req := w.beat(1)
	b.ReportAllocs()
	for b.Loop() {
		if d, _ := Heartbeat(w.in, req); d.Records != nil {
			b.Fatal("a heartbeat wrote records")
		}
	}
}

// Fencing a failed broker changes every partition that has the broker in its ISR.
func BenchmarkFenceExpired(b *testing.B) {
	w := benchWorld(b)
	w.in.NowMs += worldTimeout + 1
	b.ReportAllocs()
	for b.Loop() {
		if d, _ := FenceExpired(w.in); len(d.Records) != 100_001 {
			b.Fatalf("got %d records, want 100001", len(d.Records))
		}
	}
}

// A pass that finds nothing to do measures the cost of scanning partitions without an index.
func BenchmarkBalanceLeaders(b *testing.B) {
	w := benchWorld(b)
	b.ReportAllocs()
	for b.Loop() {
		if d, _ := balanceAll(w.in); d.Records != nil {
			b.Fatal("unexpected elections in a balanced cluster")
		}
	}
}
