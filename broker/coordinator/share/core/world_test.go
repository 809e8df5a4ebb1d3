package core

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// world is a test shell with an in-memory log. Every decision is committed immediately.
type world struct {
	t      testing.TB
	state  *state
	config World
	nowMs  int64
	stale  bool // Env.StaleMetadata
	log    []logcore.Record
	timers map[logcore.Timer]int64
	tasks  []any
}

func newWorld(t testing.TB) *world {
	w := &world{t: t, state: New().(*state), config: Defaults, nowMs: 1000, timers: map[logcore.Timer]int64{}}
	return w
}

// topic creates a topic.
func (w *world) topic(id kafka.TopicID, partitions int) {
	w.t.Helper()
	d, at := image.NewDelta(w.config.Image), w.config.Image.At().Offset+1
	records := []record.Record{&record.TopicRecord{Name: id.String(), TopicID: id}}
	for n := range partitions {
		p := record.NewPartitionRecord()
		p.TopicID, p.PartitionID, p.Replicas, p.ISR, p.Leader = id, kafka.PartitionID(n), []kafka.BrokerID{1}, []kafka.BrokerID{1}, 1
		records = append(records, p)
	}
	for _, r := range records {
		if err := d.ReplayAt(at, r); err != nil {
			w.t.Fatal(err)
		}
	}
	w.config.Image = d.Apply(image.Position{Offset: at})
}

func (w *world) step(e logcore.Event) any {
	w.t.Helper()
	at := w.state.End()
	out := w.state.Step(logcore.Env{NowMs: w.nowMs, WallMs: w.nowMs, StaleMetadata: w.stale, World: &w.config, MaxBatch: 1 << 20}, 1, e)
	w.log = append(w.log, out.Records...)
	if w.state.End() != at+kafka.Offset(len(out.Records)) {
		w.t.Fatalf("state ends at offset %d after %d records starting at offset %d", w.state.End(), len(out.Records), at)
	}
	for _, c := range out.Timers {
		w.timers[c.Timer] = c.AtMs
	}
	w.tasks = append(w.tasks, out.Tasks...)
	if len(out.Replies) == 0 {
		return nil
	}
	return out.Replies[0].Response
}

// handle runs a request and returns its response.
func (w *world) handle(r kmsg.Request) kmsg.Response {
	w.t.Helper()
	qs := ParseRequest(r)
	return Response(r, qs, w.put(qs...))
}

func (w *world) put(qs ...Op) []Result {
	w.t.Helper()
	results, _ := w.step(Ops(qs)).([]Result)
	return results
}

// advance moves the clock forward and fires timers in order.
func (w *world) advance(ms int64) {
	w.t.Helper()
	for until := w.nowMs + ms; ; {
		next, at := logcore.Timer{}, int64(math.MaxInt64)
		for timer, due := range w.timers {
			if due < at || due == at && timer.Kind < next.Kind {
				next, at = timer, due
			}
		}
		if at > until {
			w.nowMs = until
			return
		}
		w.nowMs = max(w.nowMs, at)
		delete(w.timers, next)
		w.step(logcore.Fired{Timer: next})
	}
}

// replayed returns the state that results from replaying the log from an offset.
func (w *world) replayed(from kafka.Offset) *state {
	w.t.Helper()
	s := New().(*state)
	for i, r := range w.log {
		if at := kafka.Offset(i); at >= from {
			if err := s.Load(at, -1, r.Key, r.Value); err != nil {
				w.t.Fatal(err)
			}
		}
	}
	return s
}

// String formats the persisted part of the state.
func (s *state) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "end %d\n", s.end)
	s.parts.Scan(func(part string, d *partitionState) bool {
		fmt.Fprintf(&b, "%q %+v\n", part, *d)
		return true
	})
	return b.String()
}

func (s *state) forgetLeaders() {
	for _, part := range s.parts.Keys() {
		d, _ := s.parts.Get(part)
		c := *d
		c.maxLeaderEpoch = 0
		s.parts.Set(part, &c)
	}
}
