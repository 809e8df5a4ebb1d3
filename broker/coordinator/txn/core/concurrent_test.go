package core

import (
	"math"
	"strings"
	"testing"

	"pgregory.net/rapid"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// drawRequest generates a request from the current or a fenced producer of a transactional ID. Some requests do not fit in a batch.
func drawRequest(rt *rapid.T, s *state, level int16, fresh kafka.ProducerID) logcore.Event {
	id := rapid.SampledFrom([]string{"x", "y", strings.Repeat("z", math.MaxInt16)}).Draw(rt, "transactional ID")
	p, version := NoProducer, min(level, rapid.SampledFrom(versions).Draw(rt, "client version"))
	if e, ok := s.entries.Get(id); ok {
		p = e.successor()
		p.Epoch -= rapid.SampledFrom([]int16{0, 0, 0, 1}).Draw(rt, "epochs behind")
	}
	kind := rapid.IntRange(0, 4).Draw(rt, "request")
	switch {
	case p == NoProducer, kind == 4:
		return Init{TransactionalID: id, TimeoutMs: 5000, Expected: NoProducer, Fresh: fresh}
	case kind < 2:
		q := Add{TransactionalID: id, Producer: p, Version: version, MayHold: true}
		for n := range rapid.SampledFrom([]kafka.PartitionID{1, 2, 3, 60}).Draw(rt, "partitions") {
			q.Partitions = append(q.Partitions, kafka.TopicPartition{Topic: "t", Partition: n})
		}
		return q
	}
	return End{TransactionalID: id, Producer: p, Commit: kind == 2, Version: version, Fresh: fresh}
}

// Under concurrent requests, including rejected ones and failed appends, the log always loads and yields the in-memory state, and every
// request receives exactly one response.
func TestReloadYieldsLiveStateUnderConcurrentRequests(t *testing.T) {
	rollbacks := 0
	rapid.Check(t, func(rt *rapid.T) {
		w, log := newWorld(t, rapid.SampledFrom(versions).Draw(rt, "version")), memlog.New(t)
		log.MaxBytes = 33_000 // the longest ID fits only with a few partitions
		d := memlog.NewDriver(rt, log, New, &w.config, rapid.SampledFrom([]batch.Codec{batch.None, batch.LZ4}).Draw(rt, "codec").Default())
		var events []logcore.Event
		submit := func(rt *rapid.T) {
			for range rapid.IntRange(1, 5).Draw(rt, "requests") {
				w.fresh++
				events = append(events, drawRequest(rt, d.Live().(*state), w.config.Version, w.fresh))
			}
			if len(d.Tasks) > 0 && rapid.Bool().Draw(rt, "markers written") {
				if m, ok := d.Tasks[0].(Markers); ok {
					events = append(events, Marked{Markers: m})
				}
				d.Tasks = append(d.Tasks[1:], d.Tasks[0]) // the shell retries it if the append fails
			}
		}
		rt.Repeat(map[string]func(*rapid.T){
			"ask": submit, "ask again": submit,
			"wait":    func(rt *rapid.T) { d.Advance(rapid.Int64Range(1, 6000).Draw(rt, "ms")) },
			"disturb": func(rt *rapid.T) { d.Disturb(rapid.IntRange(0, memlog.Disturbances-1).Draw(rt, "fault")) },
			"": func(rt *rapid.T) {
				d.Turn(events...)
				events = nil
				if live, again := d.Live().(*state).String(), d.Reloaded().(*state).String(); live != again {
					rt.Fatalf("in memory:\n%s\nreloaded:\n%s", live, again)
				}
			},
		})
		d.Heal()
		d.Advance(1000)
		if d.Turn(); len(d.Waiting()) > 0 {
			rt.Fatalf("%d requests never receive a response", len(d.Waiting()))
		}
		rollbacks += d.Notes[logcore.AppendFailed]
	})
	if rollbacks == 0 {
		t.Error("no append failed, so rollbacks were not tested")
	}
}

func TestHeldRequestFailsWithTheWriteThatWouldReleaseIt(t *testing.T) {
	d := memlog.NewDriver(t, memlog.New(t), New, &newWorld(t, 0).config, batch.None.Default())
	p := Producer{7, 0}
	d.Turn(Init{TransactionalID: "x", TimeoutMs: 5000, Expected: NoProducer, Fresh: p.ID}, adding(p, 0, "a"), ending(p, true, 0))
	held, marked := d.Turn(adding(p, 0, "b"))[0], Marked{Markers: d.Tasks[0].(Markers)}
	d.Log.Fail(errcode.NotEnoughReplicas.Err())
	if d.Turn(marked); held.Code != errcode.CoordinatorNotAvailable {
		t.Fatalf("held request: got answered=%t with %v, want COORDINATOR_NOT_AVAILABLE", held.Answered, held.Code)
	}
	d.Heal()
	d.Turn(marked)
	if e, _ := d.Live().(*state).entries.Get("x"); !e.idle() {
		t.Errorf("failed request was executed later: transaction is in state %s", e.state)
	}
}
