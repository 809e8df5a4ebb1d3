package console

import (
	"errors"
	"testing"
)

func (s *streamSlots) running() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total
}

func TestOneUserCannotTakeAllStreams(t *testing.T) {
	var slots streamSlots
	for range maxUserStreams {
		if err := slots.acquire("anna", maxRecordStreams); err != nil {
			t.Fatal(err)
		}
	}
	if err := slots.acquire("anna", maxRecordStreams); !errors.Is(err, errTooManyStreams) {
		t.Errorf("one stream too many: %v", err)
	}
	if err := slots.acquire("bert", maxRecordTails); err != nil {
		t.Errorf("another user's live tail: %v", err)
	}
	slots.release("bert")
	slots.release("anna")
	if err := slots.acquire("anna", maxRecordStreams); err != nil || len(slots.byUser) != 1 {
		t.Errorf("after a stream has ended: %v, with counts %v", err, slots.byUser)
	}
}
