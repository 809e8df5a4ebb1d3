package core

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
)

// world is a test shell that commits every decision immediately. It keeps all records, so that the state can be rebuilt from them.
type world struct {
	t         testing.TB
	state     *state
	config    World
	maxBatch  int
	flushes   bool
	nowMs     int64
	aheadMs   int64 // how far the wall clock is ahead of the confirmed time
	log       []logcore.Record
	timers    map[logcore.Timer]int64
	tasks     []any // tasks that have not been run yet
	tokens    logcore.Token
	waiting   map[logcore.Token]bool
	responses map[logcore.Token]Result
	fresh     kafka.ProducerID // the most recently allocated producer ID
}

func newWorld(t testing.TB, version int16) *world {
	return &world{
		t: t, state: New().(*state), config: World{Version: version, ExpirationMs: 100_000, ExpiryCheckMs: 10_000}, nowMs: 1000, maxBatch: 1 << 20,
		timers: map[logcore.Timer]int64{}, waiting: map[logcore.Token]bool{}, responses: map[logcore.Token]Result{}, fresh: 7,
	}
}

func (w *world) env() logcore.Env {
	return logcore.Env{NowMs: w.nowMs, WallMs: w.nowMs + w.aheadMs, UnconfirmedMs: w.aheadMs, World: &w.config, MaxBatch: w.maxBatch, Flushes: w.flushes}
}

// step handles an event and applies its effects, but only queues its tasks.
func (w *world) step(token logcore.Token, e logcore.Event) {
	w.t.Helper()
	at := w.state.End()
	out := w.state.Step(w.env(), token, e)
	w.log = append(w.log, out.Records...)
	if w.state.End() != at+kafka.Offset(len(out.Records)) {
		w.t.Fatalf("state ends at offset %d after %d records starting at offset %d", w.state.End(), len(out.Records), at)
	}
	for _, c := range out.Timers {
		if c.AtMs == 0 {
			delete(w.timers, c.Timer)
		} else {
			w.timers[c.Timer] = c.AtMs
		}
	}
	for _, a := range out.Replies {
		if !w.waiting[a.Token] {
			w.t.Fatalf("response to request %d, which is not waiting: %+v", a.Token, a.Response)
		}
		delete(w.waiting, a.Token)
		w.responses[a.Token] = a.Response.(Result)
	}
	w.tasks = append(w.tasks, out.Tasks...)
}

// send submits a request. Its response, once available, is in responses.
func (w *world) send(e logcore.Event) logcore.Token {
	w.t.Helper()
	w.tokens++
	w.waiting[w.tokens] = true
	w.step(w.tokens, e)
	return w.tokens
}

// submit sends a request as the shell does, with a new producer ID if it needs one. The request must get an immediate response.
func (w *world) submit(e logcore.Event) Result {
	w.t.Helper()
	a, ok := w.responses[w.send(e)]
	if ok && a.NeedsID {
		a, ok = w.responses[w.send(w.withID(e))]
	}
	if !ok || a.NeedsID {
		w.t.Fatalf("%T %+v got no response or still needs a producer ID: %+v", e, e, a)
	}
	return a
}

func (w *world) withID(e logcore.Event) logcore.Event {
	w.fresh++
	switch e := e.(type) {
	case Init:
		e.Fresh = w.fresh
		return e
	case End:
		e.Fresh = w.fresh
		return e
	case Abort:
		e.Fresh = w.fresh
		return e
	case Resolve:
		e.Fresh = w.fresh
		return e
	}
	w.t.Fatalf("%T unexpectedly needs a producer ID", e)
	return nil
}

// work runs all queued tasks.
func (w *world) work() {
	w.t.Helper()
	for len(w.tasks) > 0 {
		task := w.tasks[0]
		w.tasks = w.tasks[1:]
		switch task := task.(type) {
		case Markers:
			w.submit(Marked{Markers: task})
		case Abort:
			w.submit(task)
		}
	}
}

// advance moves the clock forward and fires timers in order.
func (w *world) advance(ms int64) {
	w.t.Helper()
	until := w.nowMs + ms
	for {
		var next logcore.Timer
		at := int64(math.MaxInt64)
		for timer, due := range w.timers {
			if due < at || due == at && fmt.Sprint(timer) < fmt.Sprint(next) {
				next, at = timer, due
			}
		}
		if at > until {
			break
		}
		w.nowMs = max(w.nowMs, at)
		delete(w.timers, next)
		w.step(0, logcore.Fired{Timer: next})
	}
	w.nowMs = until
}

// fail simulates a failover to a coordinator that loads the log.
func (w *world) fail() {
	w.t.Helper()
	w.state = w.replayed()
	clear(w.timers)
	clear(w.waiting)
	w.tasks = nil
	w.step(0, logcore.Loaded{})
}

func (w *world) replayed() *state {
	w.t.Helper()
	s := New().(*state)
	for i, r := range w.log {
		if err := s.Load(kafka.Offset(i), -1, r.Key, r.Value); err != nil {
			w.t.Fatal(err)
		}
	}
	return s
}

// String formats the persisted part of the state. It omits previous, which version 0 records lack.
func (s *state) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "end %d\n", s.end)
	for _, e := range s.entries.Values() {
		fmt.Fprintf(&b, "%d: %s %s producer=%v next=%d version=%d partitions=%v timeout=%d start=%d updated=%d\n",
			e.at, e.id, e.state, e.current, e.next, e.version, e.partitions, e.timeoutMs, e.startMs, e.updateMs)
	}
	return b.String()
}

// check compares the live state with the state rebuilt from the log.
func (w *world) check() {
	w.t.Helper()
	if live, again := w.state.String(), w.replayed().String(); live != again {
		w.t.Fatalf("live:\n%s\nreplayed:\n%s", live, again)
	}
}

// parts returns partition 0 of each named topic.
func parts(names ...string) []kafka.TopicPartition {
	var all []kafka.TopicPartition
	for _, name := range names {
		all = append(all, kafka.TopicPartition{Topic: name})
	}
	return slices.Clip(all)
}

// These functions build requests for transactional ID x.

func initialized(expected Producer) Init {
	return Init{TransactionalID: "x", TimeoutMs: 5000, Expected: expected, Fresh: noProducer}
}

func adding(p Producer, version int16, names ...string) Add {
	return Add{TransactionalID: "x", Producer: p, Partitions: parts(names...), Version: version, MayHold: version < 2}
}

func ending(p Producer, commit bool, version int16) End {
	return End{TransactionalID: "x", Producer: p, Commit: commit, Version: version, Fresh: noProducer}
}
