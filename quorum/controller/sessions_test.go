package controller

import (
	"math"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

func TestSessionsExpireOldestFirst(t *testing.T) {
	s := NewSessions()
	s.Touch(3, 30, 100, 5)
	s.Touch(1, 10, 100, 5)
	s.Touch(2, 20, 90, 5)
	if got := s.Expired(190, 100); len(got) != 0 {
		t.Errorf("sessions expired exactly at the timeout: %+v", got)
	}
	var ids []kafka.BrokerID
	for _, b := range s.Expired(201, 100) {
		ids = append(ids, b.ID)
	}
	if len(ids) != 3 || ids[0] != 2 || ids[1] != 1 || ids[2] != 3 {
		t.Errorf("got expiry order %v, want [2 1 3]", ids)
	}
}

func TestSessionsBelongToABrokerEpoch(t *testing.T) {
	s := NewSessions()
	s.Touch(1, 10, 100, 5)
	if !s.Valid(1, 10, 200, 100) || s.Valid(1, 10, 201, 100) || s.Valid(1, 11, 100, 100) || s.Valid(2, 10, 100, 100) {
		t.Error("want a valid session only for broker 1 with epoch 10, until time 200")
	}
	s.Touch(1, 10, 50, 6) // an earlier time does not shorten a session
	if !s.Valid(1, 10, 200, 100) {
		t.Error("an earlier contact time shortened the session")
	}
	s.Registered(1, 10, 150, 100) // an amended registration keeps the offset
	if b, _ := s.Session(1); b.MetadataOffset != 6 || b.LastContactMs != 150 {
		t.Errorf("unexpected session after an amended registration: %+v", b)
	}
	s.Registered(1, 12, 160, 100)
	if b, _ := s.Session(1); b.Epoch != 12 || b.MetadataOffset != kafka.NoOffset {
		t.Errorf("unexpected session after a new registration: %+v", b)
	}
	if s.Remove(1); s.Len() != 0 {
		t.Error("the session still exists after Remove")
	}
}

func TestResetRestartsUnfencedBrokers(t *testing.T) {
	w := newWorld(t, image.MV39IV0, nil)
	w.start(1, 2, 3)
	w.register(w.registration(4, 1)) // fenced
	w.topic(1, "a", nil, []kafka.BrokerID{2, 1})
	shut := w.beat(2)
	shut.WantShutdown = true
	w.heartbeat(shut)
	end := w.in.Image.At().Offset

	s := NewSessions()
	s.Touch(9, 9, 1, 1)
	s.Reset(w.in.Image, 5000)
	if s.Len() != 3 {
		t.Errorf("got %d sessions, want 3", s.Len())
	}
	if !s.Valid(1, w.in.Image.Broker(1).Epoch, 5000, 0) {
		t.Error("broker 1 has no session")
	}
	if at, ok := s.ShutdownOffset(2, w.in.Image.Broker(2).Epoch); !ok || at != end {
		t.Errorf("broker 2: unexpected ShutdownOffset %d, %v", at, ok)
	}
	if low := s.LowestActiveOffset(w.in.Image); low != kafka.NoOffset {
		t.Errorf("got lowest offset %d before any heartbeat, want NoOffset", low)
	}
	s.Touch(1, w.in.Image.Broker(1).Epoch, 5000, 20)
	s.Touch(3, w.in.Image.Broker(3).Epoch, 5000, 10)
	s.Touch(2, w.in.Image.Broker(2).Epoch, 5000, 1) // in controlled shutdown, so it is ignored
	if low := s.LowestActiveOffset(w.in.Image); low != 10 {
		t.Errorf("got lowest offset %d, want 10", low)
	}
	if low := s.LowestActiveOffset(image.Empty()); low != math.MaxInt64 {
		t.Errorf("got lowest offset %d without brokers, want math.MaxInt64", low)
	}
}

func TestPruneKeepsOnlyWhatCanBeFenced(t *testing.T) {
	w := newWorld(t, image.MV39IV0, nil)
	w.start(1)
	w.register(w.registration(2, 1)) // fenced
	s := w.in.Sessions
	s.Touch(7, 7, w.in.NowMs, 0)
	s.Touch(2, w.in.Image.Broker(2).Epoch, w.in.NowMs, 0)
	s.Prune(w.in.Image, w.in.NowMs, worldTimeout)
	if _, ok := s.Session(7); ok || s.Len() != 2 {
		t.Errorf("got %d sessions after Prune, want 2", s.Len())
	}
	s.Prune(w.in.Image, w.in.NowMs+worldTimeout+1, worldTimeout)
	if _, ok := s.Session(1); !ok || s.Len() != 1 {
		t.Error("the unfenced broker's expired session must stay until it is fenced")
	}
}

func TestFenceExpiredFencesOneUnfencedBrokerAtATime(t *testing.T) {
	w := newWorld(t, image.MV39IV0, nil)
	w.start(1, 2)
	w.register(w.registration(3, 1))
	w.in.Sessions.Touch(3, w.in.Image.Broker(3).Epoch, w.in.NowMs-10, 0)
	w.in.NowMs += worldTimeout + 1
	for _, want := range []kafka.BrokerID{1, 2} {
		d, id := FenceExpired(w.in)
		if id != want || len(recordsNamed(d, "BrokerRegistrationChangeRecord")) != 1 {
			t.Fatalf("fenced %d, want %d: %s", id, want, formatRecords(w.in.Image, d.Records))
		}
		w.apply(d)
	}
	if d, id := FenceExpired(w.in); id != kafka.NoLeader || len(d.Records) != 0 {
		t.Errorf("unexpectedly fenced broker %d: %s", id, formatRecords(w.in.Image, d.Records))
	}
}

func recordsNamed(d Decision, name string) (out []record.Record) {
	for _, m := range d.Records {
		if m.Record.RecordName() == name {
			out = append(out, m.Record)
		}
	}
	return out
}

// Session returns the session of a broker.
func (s *Sessions) Session(id kafka.BrokerID) (BrokerSession, bool) {
	b := s.brokers[id]
	if b == nil {
		return BrokerSession{}, false
	}
	return b.view(id), true
}
