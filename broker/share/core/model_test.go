package core

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testseeds"
)

// The model has a log with gaps, markers and aborted batches, members that fetch, acknowledge and leave, and a coordinator whose responses can be
// lost. For each record, it tracks which member acquired it and which response that member received.

const (
	modelRecords = 120
	modelSteps   = 400
)

var modelMembers = []MemberID{"ada", "bea", "cyd"}

// recordModel is the model's state for one record.
type recordModel struct {
	exists, hidden bool
	holder         MemberID
	lockExpiryMs   int64
	deliveries     int // across all leaders
	// accepted and rejected are set when the member was told that its acknowledgement was written. maybeWritten is set when the acknowledgement was
	// written although the member received an error.
	accepted, rejected, maybeWritten, deadLettered bool
}

type world struct {
	*rand.Rand
	rules       Rules
	nowMs       int64
	log         []LogBatch
	records     []recordModel
	logAt       kafka.Offset // log start offset
	visible     int          // number of visible batches
	store       map[kafka.Offset]Batch
	storedStart kafka.Offset // stored start offset
	done        int32        // stored delivery complete count
	p           *Partition
	pendingAcks map[Ticket][]pendingAck
	write       *Stored
	ticket      Ticket
	seen        map[string]int
}

// pendingAck is an acknowledgement that is waiting for its write.
type pendingAck struct {
	at      kafka.Offset
	ackType AckType
}

func newWorld(seed uint64) *world {
	w := &world{
		Rand: rand.New(rand.NewPCG(seed, 932)), records: make([]recordModel, modelRecords), store: map[kafka.Offset]Batch{}, pendingAcks: map[Ticket][]pendingAck{},
		seen: map[string]int{}, visible: 1,
	}
	w.rules = Rules{MaxLocks: int64(5 + w.IntN(60)), MaxDeliveries: int16(2 + w.IntN(5)), LockMs: 100, Renew: true, DeadLetters: w.IntN(2) == 0}
	for at := 0; at < modelRecords; {
		if w.IntN(8) == 0 {
			at += 1 + w.IntN(5) // removed by compaction
		}
		end := min(modelRecords, at+1+w.IntN(12))
		if at >= end {
			break
		}
		b := LogBatch{Range: Range{kafka.Offset(at), kafka.Offset(end - 1)}, Hidden: w.IntN(6) == 0}
		for ; at < end; at++ {
			w.records[at] = recordModel{exists: at == end-1 || w.IntN(8) != 0, hidden: b.Hidden}
		}
		w.log = append(w.log, b)
	}
	w.load()
	return w
}

// load simulates a leader change.
func (w *world) load() {
	s := Stored{Start: w.storedStart, Done: w.done}
	for _, b := range w.store {
		s.Batches = append(s.Batches, b)
	}
	w.p, _ = Load(s, w.rules)
	w.p.MoveLogStart(w.logAt)
	w.write, w.pendingAcks = nil, map[Ticket][]pendingAck{}
	for i := range w.records {
		w.records[i].holder = ""
	}
}

func (w *world) fetch(member MemberID) error {
	from := w.p.Next()
	var found []LogBatch
	limit := 1 + w.IntN(6)
	for _, b := range w.log[:w.visible] {
		if b.Last >= from && b.Last >= w.logAt && len(found) < limit {
			found = append(found, b)
		}
	}
	q := Fetch{Member: member, Max: int64(1 + w.IntN(20)), Strict: w.IntN(3) == 0, Size: int64(w.IntN(10)), From: from, Log: found}
	open, start := w.p.Open(w.rules), w.p.Start()
	var n int64
	acquired := w.p.Acquire(w.nowMs, w.rules, q)
	if open && len(acquired) == 0 && len(found) > 0 && w.p.Start() == start && w.p.Next() == from {
		return fmt.Errorf("%+v is open but acquired nothing from %v", w.p, found)
	}
	for _, d := range acquired {
		for at := d.First; at <= d.Last; at++ {
			n++
			if err := w.deliver(member, at, int(d.Count)); err != nil {
				return err
			}
		}
	}
	if q.Strict && n > q.Max {
		return fmt.Errorf("acquired %d records with a strict limit of %d", n, q.Max)
	}
	return nil
}

func (w *world) deliver(member MemberID, at kafka.Offset, count int) error {
	r := &w.records[at]
	r.deliveries++
	w.seen["delivery"]++
	switch {
	case r.hidden:
		return fmt.Errorf("offset %d was delivered to %s but is hidden", at, member)
	case r.holder != "":
		return fmt.Errorf("offset %d was delivered to %s while acquired by %s", at, member, r.holder)
	case r.accepted || r.rejected || r.deadLettered:
		return fmt.Errorf("offset %d was delivered to %s after reaching a terminal state: %+v", at, member, *r)
	case count > int(w.rules.MaxDeliveries) || count > r.deliveries:
		return fmt.Errorf("offset %d was delivered to %s with invalid delivery count %d: %+v", at, member, count, *r)
	}
	r.holder, r.lockExpiryMs = member, w.nowMs+w.rules.LockMs
	return nil
}

// acknowledge acknowledges some of the member's records, and occasionally records that it does not hold.
func (w *world) acknowledge(member MemberID) error {
	var acks []Acknowledgement
	var all []pendingAck
	valid := true
	for at := int(w.p.Start()); at < modelRecords; at++ {
		r := w.records[at]
		if foreign := w.IntN(150) == 0; r.holder != member && !foreign || w.IntN(3) == 0 {
			continue
		} else if r.holder != member {
			valid = false
		}
		ackType := []AckType{Accept, Accept, Release, Reject, Renew}[w.IntN(5)]
		if !r.exists {
			ackType = Gap
		}
		valid = valid && !w.isPending(kafka.Offset(at))
		all = append(all, pendingAck{kafka.Offset(at), ackType})
		if n := len(acks); n > 0 && int(acks[n-1].Last) == at-1 {
			acks[n-1].Last++
			acks[n-1].Types = append(acks[n-1].Types, ackType)
		} else {
			acks = append(acks, Acknowledgement{Range{kafka.Offset(at), kafka.Offset(at)}, []AckType{ackType}})
		}
	}
	ticket, err := w.p.Acknowledge(w.nowMs, w.rules, member, acks)
	if (err == nil) != valid && len(acks) > 0 {
		return fmt.Errorf("%s acknowledged %v and got unexpected result %v", member, acks, err)
	}
	if err != nil {
		w.seen["rejected acknowledgement"]++
		return nil
	}
	for _, s := range all {
		if s.ackType == Renew {
			w.records[s.at].lockExpiryMs = w.nowMs + w.rules.LockMs
		} else {
			w.pendingAcks[ticket] = append(w.pendingAcks[ticket], s)
		}
	}
	return nil
}

func (w *world) isPending(at kafka.Offset) bool {
	for _, all := range w.pendingAcks {
		if slices.ContainsFunc(all, func(s pendingAck) bool { return s.at == at }) {
			return true
		}
	}
	return false
}

func (w *world) leave(member MemberID) {
	ticket := w.p.Release(w.rules, member)
	for at := range w.records {
		if w.records[at].holder == member && !w.isPending(kafka.Offset(at)) && kafka.Offset(at) >= w.p.Start() {
			w.pendingAcks[ticket] = append(w.pendingAcks[ticket], pendingAck{kafka.Offset(at), Release})
		}
	}
}

// coordinate starts a write or completes the in-flight write. Some writes fail, and some of the failed writes are stored anyway.
func (w *world) coordinate(faults bool) {
	w.writeDeadLetters()
	if w.write == nil {
		if s, ticket, ok := w.p.Write(); ok {
			w.write, w.ticket = &s, ticket
		}
		return
	}
	ok := !faults || w.IntN(4) != 0
	stored := ok || w.IntN(2) == 0
	if stored {
		if w.write.Start > w.storedStart {
			w.storedStart, w.done = w.write.Start, 0
		}
		w.done = max(w.done, w.write.Done)
		for _, b := range w.write.Batches {
			for at := b.First; at <= b.Last; at++ {
				w.store[at] = Batch{Range{at, at}, b.State, b.Deliveries}
			}
		}
		for at := range w.store {
			if at < w.storedStart {
				delete(w.store, at)
			}
		}
	}
	for _, s := range w.pendingAcks[w.ticket] {
		w.completeAck(s, ok, stored)
	}
	delete(w.pendingAcks, w.ticket)
	w.write = nil
	w.p.Written(ok)
	w.seen[fmt.Sprintf("write %v", ok)]++
}

// writeDeadLetters completes pending dead-letter writes.
func (w *world) writeDeadLetters() {
	for _, d := range w.p.DeadLetters(1 + w.IntN(5)) {
		w.seen["dead letter"]++
		for at := d.First; at <= d.Last; at++ {
			w.records[at].deadLettered = true
		}
		w.p.DeadLetterDone(d)
	}
}

func (w *world) completeAck(s pendingAck, ok, stored bool) {
	r := &w.records[s.at]
	done := s.ackType != Release
	switch {
	case ok:
		r.holder = ""
		r.accepted = r.accepted || done && s.ackType == Accept
		r.rejected = r.rejected || done && s.ackType != Accept
	case stored && done:
		r.maybeWritten = true
	}
}

func (w *world) expire() {
	w.nowMs += int64(w.IntN(60))
	w.p.Expire(w.nowMs, w.rules)
	for at := range w.records {
		if r := &w.records[at]; r.holder != "" && r.lockExpiryMs <= w.nowMs && !w.isPending(kafka.Offset(at)) {
			r.holder = ""
			w.seen["expiry"]++
		}
	}
}

func (w *world) step() error {
	member := modelMembers[w.IntN(len(modelMembers))]
	switch n := w.IntN(100); {
	case n < 30:
		return w.fetch(member)
	case n < 55:
		return w.acknowledge(member)
	case n < 80:
		w.coordinate(true)
	case n < 90:
		w.expire()
	case n < 93:
		w.leave(member)
	case n < 98:
		w.visible = min(len(w.log), w.visible+1)
	case n < 99:
		w.seen["leader change"]++
		w.load()
	case w.IntN(10) == 0:
		w.seen["log start"]++
		w.logAt = max(w.logAt, min(w.p.end, w.p.Start()+kafka.Offset(w.IntN(10))))
		w.p.MoveLogStart(w.logAt)
	}
	return nil
}

// finish has one member accept all remaining records and then checks that no record was lost.
func (w *world) finish() error {
	w.visible = len(w.log)
	for range 60 * modelRecords {
		w.coordinate(false)
		w.expire()
		if err := w.fetch("ada"); err != nil {
			return err
		}
		if w.p.Start() > w.log[len(w.log)-1].Last && w.p.Settled() {
			break
		}
		for at := range w.records {
			if r := w.records[at]; r.holder == "ada" && !w.isPending(kafka.Offset(at)) && kafka.Offset(at) >= w.p.Start() {
				s := pendingAck{kafka.Offset(at), Accept}
				ticket, err := w.p.Acknowledge(w.nowMs, w.rules, "ada", []Acknowledgement{{Range{s.at, s.at}, []AckType{Accept}}})
				if err != nil {
					return err
				}
				w.pendingAcks[ticket] = append(w.pendingAcks[ticket], s)
			}
		}
	}
	if lag := int64(w.log[len(w.log)-1].Last+1-w.storedStart) - int64(w.done); lag != 0 {
		return fmt.Errorf("all records are complete but the group's lag is %d (start offset %d, delivery complete count %d)", lag, w.storedStart, w.done)
	}
	for at, r := range w.records {
		if !r.exists || r.hidden || kafka.Offset(at) < w.logAt || r.accepted || r.rejected || r.maybeWritten || r.deadLettered {
			continue
		}
		if r.deliveries < int(w.rules.MaxDeliveries) {
			return fmt.Errorf("offset %d was lost: %+v", at, r)
		}
	}
	return nil
}

func (w *world) invariants() error {
	at := w.p.start
	for i, r := range w.p.runs {
		if r.First != at || r.Last < r.First {
			return fmt.Errorf("run %d of %+v does not start at %d", i, w.p.runs, at)
		}
		at = r.Last + 1
	}
	if at != w.p.end {
		return fmt.Errorf("runs end at %d, want %d", at, w.p.end)
	}
	return nil
}

func runModel(seed uint64, seen map[string]int) error {
	w := newWorld(seed)
	w.seen = seen
	for range modelSteps {
		if err := w.step(); err != nil {
			return err
		}
		if err := w.invariants(); err != nil {
			return err
		}
	}
	return w.finish()
}

// TestNoRecordIsLostOrSharedTwice runs the model with many seeds.
func TestNoRecordIsLostOrSharedTwice(t *testing.T) {
	first, n := testseeds.Range(t, 1000)
	seen := map[string]int{}
	for seed := first; seed < first+n; seed++ {
		if err := runModel(seed, seen); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	for _, what := range []string{"delivery", "rejected acknowledgement", "write true", "write false", "expiry", "dead letter", "leader change", "log start"} {
		if seen[what] == 0 && n > 100 {
			t.Errorf("no seed covered %s", what)
		}
	}
}
