package core

import (
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// drawOp generates an operation that may have a stale epoch, an unknown partition, invalid state batches, or more state batches than fit in a record
// batch.
func drawOp(rt *rapid.T, topic kafka.TopicID) Op {
	q := Op{
		Type: rapid.SampledFrom([]OpType{Initialize, Write, Write, Write, Read, Delete, Summarize}).Draw(rt, "verb"),
		Part: Part{
			rapid.SampledFrom([]string{"g", "g", strings.Repeat("x", math.MaxInt16)}).Draw(rt, "group"), topic,
			rapid.SampledFrom([]int32{0, 0, 0, 1, 2, -1}).Draw(rt, "partition"),
		},
		StateEpoch: rapid.Int32Range(-1, 2).Draw(rt, "state epoch"), LeaderEpoch: rapid.Int32Range(-1, 2).Draw(rt, "leader epoch"),
		Start: kafka.Offset(rapid.Int64Range(-1, 20).Draw(rt, "start")), Complete: rapid.Int32Range(-1, 5).Draw(rt, "complete"),
	}
	if q.Type != Write {
		return q
	}
	first, length := kafka.Offset(rapid.Int64Range(0, 30).Draw(rt, "first")), kafka.Offset(rapid.Int64Range(-1, 3).Draw(rt, "length"))
	for n := range rapid.SampledFrom([]kafka.Offset{1, 2, 0, 1, 3, 12}).Draw(rt, "state batches") {
		q.Batches = append(q.Batches, Batch{First: first + 5*n, Last: first + 5*n + length, State: 2, Deliveries: 1})
	}
	return q
}

func sameState(a, b *state) bool {
	return a.end == b.end && slices.Equal(a.parts.Keys(), b.parts.Keys()) && reflect.DeepEqual(a.parts.Values(), b.parts.Values())
}

// Under concurrent requests, including rejected ones and failed appends, the log always loads and yields the in-memory state, and every
// request receives exactly one response.
func TestReloadYieldsLiveStateUnderConcurrentRequests(t *testing.T) {
	rollbacks := 0
	rapid.Check(t, func(rt *rapid.T) {
		w, log, topic := newWorld(t), memlog.New(t), kafka.TopicID{1}
		w.topic(topic, 2)
		w.config.Updates, w.config.ColdMs, log.MaxBytes = 3, 10_000, 33_000 // the longest group ID fits only with a few state batches
		d := memlog.NewDriver(rt, log, New, &w.config, rapid.SampledFrom([]batch.Codec{batch.None, batch.LZ4}).Draw(rt, "codec").Default())
		var events []logcore.Event
		submit := func(rt *rapid.T) {
			for range rapid.IntRange(1, 4).Draw(rt, "requests") {
				events = append(events, Ops{drawOp(rt, topic), drawOp(rt, topic)})
			}
		}
		rt.Repeat(map[string]func(*rapid.T){
			"ask": submit, "ask again": submit,
			"wait":    func(rt *rapid.T) { d.Advance(rapid.Int64Range(1, 12_000).Draw(rt, "ms")) },
			"disturb": func(rt *rapid.T) { d.Disturb(rapid.IntRange(0, memlog.Disturbances-1).Draw(rt, "fault")) },
			"": func(rt *rapid.T) {
				d.Turn(events...)
				events = nil
				if live, reloaded := d.Live().(*state), d.Reloaded().(*state); !sameState(live, reloaded) {
					rt.Fatalf("in memory:\n%s\nreloaded:\n%s", live, reloaded)
				}
			},
		})
		d.Heal()
		if d.Turn(); len(d.Waiting()) > 0 {
			rt.Fatalf("%d requests never receive a response", len(d.Waiting()))
		}
		rollbacks += d.Notes[logcore.AppendFailed]
	})
	if rollbacks == 0 {
		t.Error("no append failed, so rollbacks were not tested")
	}
}
