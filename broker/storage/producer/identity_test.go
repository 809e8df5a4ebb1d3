package producer

import (
	"testing"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// A client's batch cannot join the open transaction of an earlier epoch. A fencing marker still ends that transaction, and a follower accepts
// whatever its leader has written.
func TestHigherEpochWaitsForTheOlderTransaction(t *testing.T) {
	s := New(0, day)
	must(t, s, Client, data{id: 7, transactional: true}.view())
	g := guard(t, s, GuardRequest{Producer: 7, Epoch: 1, Version: 2})
	if code := appendGuarded(s, g, data{id: 7, epoch: 1, offset: 1, transactional: true}.view()); code != errcode.NotEnoughReplicas {
		t.Errorf("while the older transaction is open: got %v, want NOT_ENOUGH_REPLICAS", code)
	}
	must(t, s, Coordinator, end{id: 7, epoch: 1, offset: 1}.view())
	if code := appendGuarded(s, g, data{id: 7, epoch: 1, offset: 2, transactional: true}.view()); code != errcode.None {
		t.Errorf("after the marker: %v", code)
	}
	must(t, s, Replication, data{id: 7, epoch: 2, offset: 3, transactional: true}.view())
}

func TestMarkerEndsOnlyTheTransactionThatWasLookedUp(t *testing.T) {
	s := New(0, day)
	mark := func(ends Transaction, offset kafka.Offset) errcode.Code {
		s.Begin(Coordinator)
		s.SetEnds(&ends)
		_, _, err := s.Add(end{id: 7, offset: offset}.view(), 0)
		if err == nil {
			s.Commit(offset + 1)
		}
		return errcode.CodeOf(err)
	}
	none := s.Transaction(7)
	g := guard(t, s, GuardRequest{Producer: 7})
	if code := mark(none, 0); code != errcode.ConcurrentTransactions {
		t.Errorf("after a verification has started: got %v, want CONCURRENT_TRANSACTIONS", code)
	}
	if code := appendGuarded(s, g, data{id: 7, transactional: true}.view()); code != errcode.None {
		t.Fatal(code)
	}
	first := s.Transaction(7)
	if code := mark(first, 1); code != errcode.None {
		t.Errorf("the transaction's own marker: %v", code)
	}
	must(t, s, Client, data{id: 7, seq: 1, offset: 2, transactional: true}.view())
	for _, stale := range []Transaction{none, first} {
		if code := mark(stale, 3); code != errcode.ConcurrentTransactions {
			t.Errorf("marker for %+v during the next transaction: got %v, want CONCURRENT_TRANSACTIONS", stale, code)
		}
	}
}

func TestOpenTransactionIsVerifiedAgainIfItMayBeAnother(t *testing.T) {
	for name, c := range map[string]struct {
		request GuardRequest
		verify  bool
	}{
		"next batch":                  {GuardRequest{Producer: 7, Sequence: 1}, false},
		"next batch, new leader":      {GuardRequest{Producer: 7, Sequence: 1, EpochStart: 1}, true},
		"sequence numbers start over": {GuardRequest{Producer: 7}, true},
	} {
		s := New(0, day)
		must(t, s, Client, data{id: 7, transactional: true}.view())
		if g := guard(t, s, c.request); (g != kafka.OpenTransaction) != c.verify {
			t.Errorf("%s: got guard %d, want verification=%t", name, g, c.verify)
		}
	}
}
