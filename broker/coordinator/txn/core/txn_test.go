package core

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/errcode"
)

// versions lists the protocol versions to test, used as both the feature level and the client version.
var versions = []int16{0, 2}

// at creates a transactional ID whose transaction is in the given state, and returns its producer.
func (w *world) at(state kmsg.TransactionState, version int16) Producer {
	w.t.Helper()
	p := w.submit(initialized(NoProducer)).Producer
	if state == kmsg.TransactionStateEmpty {
		return p
	}
	w.submit(adding(p, version, "b", "a"))
	if state == kmsg.TransactionStateOngoing {
		return p
	}
	commit := state == kmsg.TransactionStatePrepareCommit || state == kmsg.TransactionStateCompleteCommit
	next := w.submit(ending(p, commit, version)).Producer
	if state == completed(commit) {
		w.work()
	}
	if e, _ := w.state.entries.Get("x"); e.state != state {
		w.t.Fatalf("transaction is in state %s, want %s", e.state, state)
	}
	return next
}

// before returns the producer as it was before its transaction ended.
func before(p Producer, version int16) Producer {
	if version >= 2 {
		p.Epoch--
	}
	return p
}

func TestOneTransaction(t *testing.T) {
	for _, version := range versions {
		w := newWorld(t, version)
		p := w.submit(initialized(NoProducer)).Producer
		if p != (Producer{8, 0}) {
			t.Errorf("got first producer %v, want {8 0}", p)
		}
		for _, name := range []string{"b", "a", "b"} {
			if a := w.submit(adding(p, version, name)); a.Code != errcode.None {
				t.Errorf("adding %s failed with %v", name, a.Code)
			}
		}
		// If the epoch does not distinguish transactions, a duplicate add needs a record, so that a stale coordinator cannot respond from memory.
		if want := map[int16]int{0: 4, 2: 3}[version]; len(w.log) != want {
			t.Errorf("version %d: got %d records after three adds with one duplicate, want %d", version, len(w.log), want)
		}
		next := w.submit(ending(p, true, version)).Producer
		if want := before(next, version); p != want || len(w.tasks) != 1 {
			t.Fatalf("version %d: %v is followed by %v with tasks %v", version, p, next, w.tasks)
		}
		m := w.tasks[0].(Markers)
		if m.Producer != next || !m.Commit || m.Version != version || !slices.Equal(m.Partitions, parts("a", "b")) {
			t.Errorf("version %d: unexpected markers %+v", version, m)
		}
		w.work()
		w.check()
		if len(w.timers) != 0 {
			t.Errorf("timers remain: %v", w.timers)
		}
	}
}

// A retried EndTxn gets the same response. A client that keeps its epoch may be ending its next transaction, which a stale coordinator does not know.
// The response must therefore wait for a record, which a stale coordinator cannot commit.
func TestRepeatedEnds(t *testing.T) {
	for _, version := range versions {
		w := newWorld(t, version)
		p, had := before(w.at(kmsg.TransactionStateCompleteCommit, version), version), len(w.log)
		if a := w.submit(ending(p, true, version)); a.Code != errcode.None || len(w.log)-had != map[int16]int{0: 1, 2: 0}[version] {
			t.Errorf("version %d: got %+v and %d new records", version, a, len(w.log)-had)
		}
		w.check()
	}
}

// This test checks the response to each request in each state, for the current epoch, the previous epoch and a different producer ID.
func TestResponseByStateAndProducer(t *testing.T) {
	const (
		none, fenced, mapping = errcode.None, errcode.ProducerFenced, errcode.InvalidProducerIDMapping
		state, wait           = errcode.InvalidTxnState, errcode.ConcurrentTransactions
	)
	for _, c := range []struct {
		state                   kmsg.TransactionState
		version                 int16
		add, abort, commit      errcode.Code // for the current producer
		abortOld, commitOld     errcode.Code // for the previous epoch
		abortOther, commitOther errcode.Code // for a different producer ID
	}{
		{kmsg.TransactionStateEmpty, 0, none, state, state, fenced, fenced, mapping, mapping},
		{kmsg.TransactionStateOngoing, 0, none, none, none, fenced, fenced, mapping, mapping},
		{kmsg.TransactionStatePrepareCommit, 0, wait, wait, wait, fenced, fenced, mapping, mapping},
		{kmsg.TransactionStatePrepareAbort, 0, wait, wait, wait, fenced, fenced, mapping, mapping},
		{kmsg.TransactionStateCompleteCommit, 0, none, state, none, fenced, fenced, mapping, mapping},
		{kmsg.TransactionStateCompleteAbort, 0, none, none, state, fenced, fenced, mapping, mapping},
		{kmsg.TransactionStateEmpty, 2, none, none, state, fenced, fenced, mapping, mapping},
		{kmsg.TransactionStateOngoing, 2, none, none, none, fenced, fenced, mapping, mapping},
		{kmsg.TransactionStatePrepareCommit, 2, wait, wait, wait, wait, wait, wait, wait},
		{kmsg.TransactionStatePrepareAbort, 2, wait, wait, wait, wait, wait, wait, wait},
		{kmsg.TransactionStateCompleteCommit, 2, none, none, state, state, none, mapping, mapping},
		{kmsg.TransactionStateCompleteAbort, 2, none, none, state, none, fenced, mapping, mapping},
	} {
		expect := func(name string, want errcode.Code, event func(Producer) any) {
			w := newWorld(t, c.version)
			p := w.at(c.state, c.version)
			token := w.send(event(p))
			w.advance(holdMs) // the markers are never written
			if got := w.responses[token]; got.Code != want || got.NeedsID || w.waiting[token] || (got.Code != none) != (got.Producer == NoProducer) {
				t.Errorf("%s, version %d: %s returned %+v, want %v", c.state, c.version, name, got, want)
			}
			w.check()
		}
		ends := func(change func(*Producer), commit bool) func(Producer) any {
			return func(p Producer) any {
				change(&p)
				return ending(p, commit, c.version)
			}
		}
		same, old, other := func(*Producer) {}, func(p *Producer) { p.Epoch-- }, func(p *Producer) { p.ID++ }
		expect("add partition", c.add, func(p Producer) any { return adding(p, c.version, "c") })
		expect("abort", c.abort, ends(same, false))
		expect("commit", c.commit, ends(same, true))
		expect("abort with the previous epoch", c.abortOld, ends(old, false))
		expect("commit with the previous epoch", c.commitOld, ends(old, true))
		expect("abort with a different producer ID", c.abortOther, ends(other, false))
		expect("commit with a different producer ID", c.commitOther, ends(other, true))
	}
	w := newWorld(t, 2)
	for _, e := range []any{adding(Producer{1, 0}, 2, "a"), ending(Producer{1, 0}, true, 0), ending(Producer{1, 0}, true, 2)} {
		if a := w.submit(e); a.Code != mapping {
			t.Errorf("%T for an unknown transactional ID: got %v, want INVALID_PRODUCER_ID_MAPPING", e, a.Code)
		}
	}
}

// If a version 0 producer fences a version 2 producer, the fenced producer must not see the other producer's commit as its own.
func TestMixedProtocols(t *testing.T) {
	w := newWorld(t, 2)
	old := w.submit(initialized(NoProducer)).Producer
	p := w.submit(initialized(NoProducer)).Producer
	w.submit(adding(p, 0, "a"))
	w.submit(ending(p, true, 0))
	w.work()
	for _, commit := range []bool{true, false} {
		if a := w.submit(ending(old, commit, 2)); a.Code != errcode.ProducerFenced {
			t.Errorf("commit=%t: fenced producer got %+v, want PRODUCER_FENCED", commit, a)
		}
	}
	if next := w.submit(ending(p, false, 2)); before(next.Producer, 2) != p {
		t.Errorf("current producer switching to version 2: %v is followed by %+v", p, next)
	}
	w.check()
}

// Aborting an empty transaction bumps the epoch like any other abort and needs no markers.
func TestEmptyAbort(t *testing.T) {
	w := newWorld(t, 2)
	p := w.at(kmsg.TransactionStateCompleteCommit, 2)
	next := w.submit(ending(p, false, 2)).Producer
	if before(next, 2) != p || len(w.tasks) != 0 {
		t.Errorf("%v is followed by %v with tasks %v, want an epoch bump and no tasks", p, next, w.tasks)
	}
	if a := w.submit(adding(next, 2, "a")); a.Code != errcode.None {
		t.Errorf("failed to start the next transaction: %v", a.Code)
	}
	w.check()
}

// Requests that arrive while a transaction is completing get their responses once it has completed.
func TestHeldRequests(t *testing.T) {
	for _, version := range versions {
		w := newWorld(t, version)
		next := w.at(kmsg.TransactionStatePrepareCommit, version)
		holdable := adding(next, version, "c")
		holdable.MayHold = true
		add, again := w.send(holdable), w.send(ending(before(next, version), true, version))
		if !w.waiting[add] || !w.waiting[again] {
			t.Errorf("version %d: a request was not held: %v", version, w.responses)
		}
		w.work()
		if a := w.responses[add]; a.Code != errcode.None || w.waiting[add] {
			t.Errorf("version %d: failed to start the next transaction: %+v", version, a)
		}
		if w.waiting[again] {
			t.Errorf("version %d: retried commit never received a response", version)
		}
		w.advance(10 * holdMs)
		w.check()
	}
}

// A new producer for the same transactional ID aborts the ongoing transaction and fences the producer that started it.
func TestFencing(t *testing.T) {
	for _, version := range versions {
		w := newWorld(t, version)
		old := w.at(kmsg.TransactionStateOngoing, version)
		second := w.send(initialized(NoProducer))
		m := w.tasks[0].(Markers)
		if m.Commit || m.Producer != (Producer{old.ID, old.Epoch + 1}) || m.Version != version {
			t.Errorf("version %d: unexpected markers %+v", version, m)
		}
		w.work()
		if got, want := w.responses[second].Producer, (Producer{old.ID, old.Epoch + 2}); got != want || w.waiting[second] {
			t.Errorf("version %d: second producer is %v, want %v", version, got, want)
		}
		for _, e := range []any{adding(old, version, "a"), ending(old, true, version), initialized(old)} {
			if a := w.submit(e); a.Code != errcode.ProducerFenced {
				t.Errorf("version %d: %T from the first producer: got %v, want PRODUCER_FENCED", version, e, a.Code)
			}
		}
		// The fenced producer cannot affect the producer that fenced it.
		p := w.responses[second].Producer
		w.submit(adding(p, version, "a"))
		if a := w.submit(initialized(old)); a.Code != errcode.ProducerFenced {
			t.Errorf("version %d: fenced producer reinitialized: %+v", version, a)
		}
		if a := w.submit(ending(p, true, version)); a.Code != errcode.None {
			t.Errorf("version %d: second producer failed to commit: %v", version, a.Code)
		}
		w.check()
	}
}

// A producer that recovers from an error gets its next epoch, and gets the same epoch again if the response was lost (KIP-360).
func TestEpochBumpIsIdempotent(t *testing.T) {
	w := newWorld(t, 0)
	first := w.at(kmsg.TransactionStateEmpty, 0)
	second := w.submit(initialized(first)).Producer
	if second != (Producer{first.ID, 1}) {
		t.Errorf("%v is followed by %v, want epoch 1", first, second)
	}
	for range 2 {
		if a := w.submit(initialized(first)); a.Producer != second {
			t.Errorf("retry with %v returned %+v", first, a)
		}
	}
	third := w.submit(initialized(second)).Producer
	if a := w.submit(initialized(first)); a.Code != errcode.ProducerFenced {
		t.Errorf("reusing the first epoch: got %+v, want PRODUCER_FENCED", a)
	}
	w.submit(initialized(NoProducer))
	if a := w.submit(initialized(third)); a.Code != errcode.ProducerFenced {
		t.Errorf("after another producer initialized: got %+v, want PRODUCER_FENCED", a)
	}
	if a := w.submit(initialized(Producer{first.ID + 5, 0})); a.Code != errcode.ProducerFenced {
		t.Errorf("with a different producer ID: got %+v, want PRODUCER_FENCED", a)
	}
	w.check()
}

// setEpoch sets the current epoch, as if many transactions had run.
func (w *world) setEpoch(epoch int16) Producer {
	e, _ := w.state.entries.Get("x")
	next := e.changed()
	next.at, next.current.Epoch, next.last = w.state.end, epoch, noEpoch
	w.state.entries.Set("x", next)
	w.state.end++
	w.log = append(w.log, next.record(w.config.Version, w.maxBatch))
	return next.current
}

// No producer receives the maximum epoch or a negative epoch. A producer continues with a new producer ID when its epochs are exhausted.
func TestEpochExhaustion(t *testing.T) {
	for _, version := range versions {
		w := newWorld(t, version)
		w.at(kmsg.TransactionStateEmpty, version)
		p := w.setEpoch(32763)
		seen := map[Producer]bool{p: true}
		for range 12 {
			w.submit(adding(p, version, "a"))
			next := w.submit(ending(p, true, version)).Producer
			w.work()
			if version >= 2 {
				if a := w.submit(ending(p, true, version)); a.Producer != next {
					t.Errorf("retried commit by %v returned %+v, want %v", p, a, next)
				}
			} else {
				next = w.submit(initialized(p)).Producer
				if a := w.submit(initialized(p)); a.Producer != next {
					t.Errorf("retried InitProducerId by %v returned %+v, want %v", p, a, next)
				}
			}
			if next.Epoch < 0 || next.Epoch == maxEpoch || seen[next] {
				t.Fatalf("version %d: %v is followed by invalid or reused producer %v", version, p, next)
			}
			seen[next], p = true, next
		}
		w.check()
	}
}

// The same holds if the coordinator aborts the transaction because of a timeout or a new producer. A late request must not receive the reserved
// maximum epoch.
func TestFencingAtTheLastEpoch(t *testing.T) {
	for _, version := range versions {
		for _, epoch := range []int16{maxEpoch - 2, maxEpoch - 1} {
			for _, timeout := range []bool{false, true} {
				w := newWorld(t, version)
				w.at(kmsg.TransactionStateEmpty, version)
				p := w.setEpoch(epoch)
				w.submit(adding(p, version, "a"))
				if timeout {
					w.advance(5000)
				} else {
					w.send(w.withID(initialized(NoProducer)))
				}
				w.work()
				if late := w.submit(ending(p, false, version)); late.Producer.Epoch == maxEpoch {
					t.Errorf("version %d, epoch %d, timeout %t: late request got %+v", version, epoch, timeout, late)
				}
				next := w.submit(initialized(NoProducer)).Producer
				if next.Epoch < 0 || next.Epoch == maxEpoch || next == p {
					t.Errorf("version %d, epoch %d, timeout %t: %v is followed by invalid producer %v", version, epoch, timeout, p, next)
				}
				w.check()
			}
		}
	}
}

// A transaction that its producer does not end is aborted on time, even after a wall clock jump.
func TestTimeouts(t *testing.T) {
	for _, version := range versions {
		w := newWorld(t, version)
		p := w.at(kmsg.TransactionStateOngoing, version)
		w.advance(4999)
		if len(w.tasks) != 0 {
			t.Errorf("version %d: transaction timed out too early", version)
		}
		w.advance(1)
		if len(w.tasks) != 1 {
			t.Fatalf("version %d: transaction did not time out", version)
		}
		w.work()
		if a := w.submit(ending(p, true, version)); a.Code != errcode.ProducerFenced {
			t.Errorf("version %d: late commit returned %v, want PRODUCER_FENCED", version, a.Code)
		}
		w.check()
	}
	for _, jump := range []int64{-1 << 40, -3000, 0, 2000, 1 << 40} {
		w := newWorld(t, 2)
		w.at(kmsg.TransactionStateOngoing, 2)
		w.advance(1000)
		env := w.env()
		env.WallMs += jump
		again := w.replayed()
		out := again.Step(env, 0, logcore.Loaded{})
		after := out.Timers[0].AtMs - env.NowMs
		if want := min(max(4000-jump, 1), 5000); after != want {
			t.Errorf("after a clock jump of %d ms: %d ms remain, want %d", jump, after, want)
		}
		env.UnconfirmedMs = env.WallMs
		if after := w.replayed().Step(env, 0, logcore.Loaded{}).Timers[0].AtMs - env.NowMs; after != 5000 {
			t.Errorf("after a clock jump of %d ms without a confirmation: %d ms remain, want the full timeout", jump, after)
		}
	}
	w := newWorld(t, 2)
	forever := initialized(NoProducer)
	forever.TimeoutMs = math.MaxInt32
	w.submit(adding(w.submit(forever).Producer, 2, "a"))
	if w.advance(1 << 40); len(w.tasks) != 0 {
		t.Error("two-phase commit transaction timed out")
	}
}

// The completion event may be resubmitted if its response was late. The producer's next transaction must still wait for its own markers.
func TestCompletedTwice(t *testing.T) {
	for _, version := range versions {
		w := newWorld(t, version)
		p := w.at(kmsg.TransactionStatePrepareCommit, version)
		first := w.tasks[0].(Markers)
		w.work()
		w.submit(adding(p, version, "a"))
		w.submit(ending(p, false, version))
		w.submit(Marked{Markers: first})
		if e, _ := w.state.entries.Get("x"); !e.ending() {
			t.Errorf("version %d: next transaction reached state %s without its markers", version, e.state)
		}
		w.work()
		w.check()
	}
}

// A new coordinator rewrites the markers of prepared transactions and times out ongoing ones.
func TestFailover(t *testing.T) {
	for _, version := range versions {
		w := newWorld(t, version)
		next := w.at(kmsg.TransactionStatePrepareCommit, version)
		m := w.tasks[0]
		w.fail()
		if len(w.tasks) != 1 || fmt.Sprint(w.tasks[0]) != fmt.Sprint(m) {
			t.Errorf("version %d: got tasks %v after the failover, want %v", version, w.tasks, m)
		}
		w.work()
		w.submit(adding(next, version, "a"))
		w.fail()
		w.advance(5000)
		if len(w.tasks) != 1 || w.tasks[0].(Markers).Commit {
			t.Errorf("version %d: ongoing transaction was not aborted: %v", version, w.tasks)
		}
		w.check()
	}
}

func TestExpiry(t *testing.T) {
	w := newWorld(t, 2)
	for i := range maxScannedPerStep + maxExpiredPerStep + 10 {
		q := initialized(NoProducer)
		q.TransactionalID, q.Fresh = fmt.Sprintf("%06d", i), 1
		w.submit(q)
	}
	open := w.at(kmsg.TransactionStateOngoing, 2)
	w.config.ExpirationMs = 1 << 50
	w.fail()
	w.advance(20_000)
	if n := w.state.entries.Len(); n != maxScannedPerStep+maxExpiredPerStep+11 {
		t.Fatalf("transactional IDs expired early: %d remain", n)
	}
	w.config.ExpirationMs = 0
	w.advance(20_000)
	w.work()
	if n := w.state.entries.Len(); n != 1 {
		t.Errorf("%d transactional IDs remain, want 1", n)
	}
	if a := w.submit(ending(open, true, 2)); a.Code != errcode.ProducerFenced { // its transaction has timed out by now
		t.Errorf("got %v, want PRODUCER_FENCED", a.Code)
	}
	w.check()
}

func TestClockJumpExpiresNoTransactionalID(t *testing.T) {
	w := newWorld(t, 2)
	w.at(kmsg.TransactionStateCompleteCommit, 2)
	w.fail()
	w.aheadMs = 365 * 24 * 3_600_000
	if w.advance(w.config.ExpirationMs / 2); w.state.entries.Len() != 1 {
		t.Fatal("the transactional ID expired early")
	}
	if w.advance(w.config.ExpirationMs); w.state.entries.Len() != 0 {
		t.Error("the transactional ID did not expire by the confirmed time")
	}
}

func TestVerify(t *testing.T) {
	for _, version := range versions {
		w := newWorld(t, version)
		p := w.at(kmsg.TransactionStateOngoing, version)
		for _, c := range []struct {
			p    Producer
			want []errcode.Code
		}{
			{p, []errcode.Code{errcode.None, errcode.TransactionAbortable}},
			{Producer{p.ID, p.Epoch + 1}, []errcode.Code{errcode.ProducerFenced, errcode.ProducerFenced}},
			{Producer{p.ID + 1, p.Epoch}, []errcode.Code{errcode.InvalidProducerIDMapping, errcode.InvalidProducerIDMapping}},
		} {
			if got := Verify(w.state, adding(c.p, version, "a", "c")); !slices.Equal(got, c.want) {
				t.Errorf("%v: got %v, want %v", c.p, got, c.want)
			}
		}
		next := w.submit(ending(p, false, version)).Producer
		if got := Verify(w.state, adding(next, version, "a")); got[0] != errcode.ConcurrentTransactions {
			t.Errorf("while completing: got %v, want CONCURRENT_TRANSACTIONS", got)
		}
		w.work()
		if got := Verify(w.state, adding(next, version, "a")); got[0] != errcode.TransactionAbortable {
			t.Errorf("after completion: got %v, want TRANSACTION_ABORTABLE", got)
		}
	}
}

func TestDescribeAndList(t *testing.T) {
	w := newWorld(t, 2)
	w.at(kmsg.TransactionStateOngoing, 2)
	other := initialized(NoProducer)
	other.TransactionalID = "y"
	w.submit(other)
	w.advance(100)
	d := Describe(w.state, "x")
	if d.State != "Ongoing" || d.StartTimestamp != 1000 || d.TimeoutMillis != 5000 || d.ProducerID != 8 || len(d.Topics) != 2 || d.Topics[0].Topic != "a" {
		t.Errorf("%+v", d)
	}
	if d := Describe(w.state, "z"); errcode.Code(d.ErrorCode) != errcode.TransactionalIDNotFound {
		t.Errorf("%+v", d)
	}
	for want, f := range map[string]Filter{
		"[x y]": {LongerThanMs: -1}, "[x]": {LongerThanMs: -1, States: []string{"Dead", "Ongoing"}}, "[y]": {LongerThanMs: 100},
		"[]": {LongerThanMs: -1, States: []string{"ongoing"}}, "[x y] ": {LongerThanMs: 99, Producers: []int64{8, 9}},
		"[] ": {LongerThanMs: -1, Producers: []int64{1}},
	} {
		var ids []string
		for _, found := range List(w.state, f, w.nowMs) {
			ids = append(ids, found.TransactionalID)
		}
		if got := fmt.Sprint(ids); got != want && got+" " != want {
			t.Errorf("%+v lists %s, want %s", f, got, want)
		}
	}
	if !IsStateName("CompleteAbort") || IsStateName("completeabort") {
		t.Error("Known must match state names case-sensitively")
	}
}
