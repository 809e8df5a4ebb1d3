package producer

import (
	"testing"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// appendGuarded appends a batch with a guard.
func appendGuarded(s *State, g kafka.Guard, v batch.View) errcode.Code {
	s.Begin(Client)
	s.SetGuard(g)
	if _, _, err := s.Add(v, 0); err != nil {
		return errcode.CodeOf(err)
	}
	s.Commit(v.EndOffset())
	return errcode.None
}

func guard(t *testing.T, s *State, b GuardRequest) kafka.Guard {
	t.Helper()
	g, err := s.Guard(b, 0)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// TestGuards checks that a guard is valid only for the first batch of the transaction for which it was issued.
func TestGuards(t *testing.T) {
	s := New(0, day)
	first := GuardRequest{Producer: 7, Epoch: 3}
	g := guard(t, s, first)
	batchAt := func(offset kafka.Offset, seq int32) batch.View {
		return data{id: 7, epoch: 3, seq: seq, offset: offset, transactional: true}.view()
	}
	for _, wrong := range []kafka.Guard{kafka.OpenTransaction, g + 1} {
		if code := appendGuarded(s, wrong, batchAt(0, 0)); code != errcode.InvalidTxnState {
			t.Errorf("append with guard %d instead of %d: got %v, want INVALID_TXN_STATE", wrong, g, code)
		}
	}
	if again := guard(t, s, first); again != g {
		t.Errorf("second request: got guard %d, want %d", again, g)
	}
	if code := appendGuarded(s, g, batchAt(0, 0)); code != errcode.None {
		t.Fatalf("append with the valid guard: %v", code)
	}
	if open := guard(t, s, GuardRequest{Producer: 7, Epoch: 3, Sequence: 1}); open != kafka.OpenTransaction {
		t.Errorf("open transaction: got guard %d, want OpenTransaction", open)
	}
	for seq, presented := range []kafka.Guard{g, kafka.OpenTransaction} { // The old guard is harmless.
		if code := appendGuarded(s, presented, batchAt(kafka.Offset(seq)+1, int32(seq)+1)); code != errcode.None {
			t.Errorf("next batch with guard %d: %v", presented, code)
		}
	}
	must(t, s, Coordinator, end{id: 7, epoch: 3, offset: 3, commit: true}.view())
	for _, old := range []kafka.Guard{g, kafka.OpenTransaction} {
		if code := appendGuarded(s, old, batchAt(4, 3)); code != errcode.InvalidTxnState {
			t.Errorf("late batch with guard %d: got %v, want INVALID_TXN_STATE", old, code)
		}
	}
	if len(s.open) > 0 {
		t.Error("a hanging transaction is open")
	}
}

// TestGuardsEndWithTheTransaction covers a batch that arrives after the coordinator has verified the partition and then ended the transaction.
func TestGuardsEndWithTheTransaction(t *testing.T) {
	s := New(0, day)
	g := guard(t, s, GuardRequest{Producer: 7})
	must(t, s, Coordinator, end{id: 7, offset: 0}.view())
	late := data{id: 7, offset: 1, transactional: true}.view()
	if code := appendGuarded(s, g, late); code != errcode.InvalidTxnState {
		t.Errorf("late batch: got %v, want INVALID_TXN_STATE", code)
	}
	if next := guard(t, s, GuardRequest{Producer: 7}); next == g {
		t.Error("the next transaction got the same guard")
	}
	if code := appendGuarded(s, 0, late); code != errcode.None {
		t.Errorf("append without verification: %v", code)
	}
}

// TestGuardsOutlivePreviousMarker covers version 2, in which a producer continues while the marker of its previous transaction is still in flight.
func TestGuardsOutlivePreviousMarker(t *testing.T) {
	s := New(0, day)
	must(t, s, Client, data{id: 7, transactional: true}.view())
	g := guard(t, s, GuardRequest{Producer: 7, Epoch: 1, Version: 2})
	must(t, s, Coordinator, end{id: 7, epoch: 1, offset: 1, commit: true}.view())
	next := data{id: 7, epoch: 1, offset: 2, transactional: true}.view()
	if code := appendGuarded(s, g, next); code != errcode.None {
		t.Errorf("the next transaction: %v", code)
	}
	must(t, s, Coordinator, end{id: 7, epoch: 2, offset: 3, commit: true}.view())
	g = guard(t, s, GuardRequest{Producer: 7, Epoch: 2, Version: 2})
	must(t, s, Coordinator, end{id: 7, epoch: 3, offset: 4}.view())
	for _, late := range []kafka.Guard{g, kafka.OpenTransaction} { // INVALID_TXN_STATE would be fatal for Kafka Streams.
		if code := appendGuarded(s, late, data{id: 7, epoch: 2, offset: 5, transactional: true}.view()); code != errcode.InvalidProducerEpoch {
			t.Errorf("batch after its transaction's marker, with guard %d: got %v, want INVALID_PRODUCER_EPOCH", late, code)
		}
	}
}

// TestGuardsAreRefreshedByRetries has a producer retry while its coordinator is unavailable. The verification that eventually succeeds must still be
// valid.
func TestGuardsAreRefreshedByRetries(t *testing.T) {
	s := New(0, day)
	var g kafka.Guard
	for nowMs := int64(0); nowMs <= 3*guardedMs; nowMs += guardedMs / 2 {
		var err error
		if g, err = s.Guard(GuardRequest{Producer: 7}, nowMs); err != nil {
			t.Fatal(err)
		}
		s.Expire(nowMs + 1)
	}
	if code := appendGuarded(s, g, data{id: 7, transactional: true}.view()); code != errcode.None {
		t.Errorf("the first batch: %v", code)
	}
}

// TestGuardsOutliveLateBatches covers a batch of an aborted transaction that arrives between the verification of the next transaction and its first
// batch.
func TestGuardsOutliveLateBatches(t *testing.T) {
	s := New(0, day)
	must(t, s, Client, data{id: 7, transactional: true}.view())
	g := guard(t, s, GuardRequest{Producer: 7, Epoch: 1, Version: 2})
	must(t, s, Client, data{id: 7, seq: 1, offset: 1, transactional: true}.view())
	must(t, s, Coordinator, end{id: 7, epoch: 1, offset: 2}.view())
	if code := appendGuarded(s, g, data{id: 7, epoch: 1, offset: 3, transactional: true}.view()); code != errcode.None {
		t.Errorf("the next transaction: %v", code)
	}
}

// TestGuardsAfterAnOldBatch covers versions before 2, in which a delayed old batch may request the guard first.
func TestGuardsAfterAnOldBatch(t *testing.T) {
	s := New(0, day)
	must(t, s, Client, data{id: 7, transactional: true}.view())
	must(t, s, Client, data{id: 7, seq: 1, offset: 1, transactional: true}.view())
	must(t, s, Coordinator, end{id: 7, offset: 2, commit: true}.view())
	guard(t, s, GuardRequest{Producer: 7})
	g := guard(t, s, GuardRequest{Producer: 7, Sequence: 2})
	if code := appendGuarded(s, g, data{id: 7, seq: 2, offset: 3, transactional: true}.view()); code != errcode.None {
		t.Errorf("the next transaction: %v", code)
	}
}

func TestGuardedSequences(t *testing.T) {
	for name, c := range map[string]struct {
		requested []GuardRequest
		seq       int32
		code      errcode.Code
	}{
		"first batch":                      {[]GuardRequest{{Sequence: 5}}, 5, errcode.None},
		"later batch overtakes the first":  {[]GuardRequest{{Sequence: 5}, {Sequence: 9}}, 9, errcode.OutOfOrderSequenceNumber},
		"lower sequence number seen later": {[]GuardRequest{{Sequence: 9}, {Sequence: 5}}, 9, errcode.OutOfOrderSequenceNumber},
		"version 2, starts at 0":           {[]GuardRequest{{Sequence: 0, Version: 2}}, 0, errcode.None},
		"version 2, does not start at 0":   {[]GuardRequest{{Sequence: 5, Version: 2}}, 5, errcode.OutOfOrderSequenceNumber},
	} {
		s := New(0, day)
		var g kafka.Guard
		for _, b := range c.requested {
			b.Producer = 7
			g = guard(t, s, b)
		}
		if code := appendGuarded(s, g, data{id: 7, seq: c.seq, transactional: true}.view()); code != c.code {
			t.Errorf("%s: %v, want %v", name, code, c.code)
		}
	}
	s := New(0, day)
	must(t, s, Client, data{id: 7, epoch: 3}.view())
	if _, err := s.Guard(GuardRequest{Producer: 7, Epoch: 2}, 0); errcode.CodeOf(err) != errcode.InvalidProducerEpoch {
		t.Errorf("fenced producer: got %v, want INVALID_PRODUCER_EPOCH", err)
	}
}

// TestGuardsExpire checks that clients cannot exhaust memory by requesting guards that they never use.
func TestGuardsExpire(t *testing.T) {
	s := New(0, day)
	for id := range kafka.ProducerID(maxGuarded) {
		guard(t, s, GuardRequest{Producer: id})
	}
	if _, err := s.Guard(GuardRequest{Producer: maxGuarded}, guardedMs-1); errcode.CodeOf(err) != errcode.NotEnoughReplicas {
		t.Errorf("guard above the limit: got %v, want NOT_ENOUGH_REPLICAS", err)
	}
	if _, err := s.Guard(GuardRequest{Producer: maxGuarded}, guardedMs); err != nil || len(s.guarded) != 1 {
		t.Errorf("after the other guards expired: got error %v and %d guards, want 1 guard", err, len(s.guarded))
	}
	if s.Expire(2 * guardedMs); len(s.guarded) != 0 {
		t.Error("the last guard did not expire")
	}
}

// TestGuardsAreInherited checks that a guard remains valid in the log that replaces the one that issued it.
func TestGuardsAreInherited(t *testing.T) {
	old, s := New(0, day), New(0, day)
	first := GuardRequest{Producer: 7, Epoch: 3}
	g := guard(t, old, first)
	s.Inherit(old)
	if next := guard(t, s, GuardRequest{Producer: 8}); next == g {
		t.Error("another producer has the same guard")
	}
	if code := appendGuarded(s, g, data{id: 7, epoch: 3, transactional: true}.view()); code != errcode.None {
		t.Errorf("append with the inherited guard: %v", code)
	}
}
