package console

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"kvorum/internal/testkit/testoauth"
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

func TestAPIClientsHaveTheLimitOfAUser(t *testing.T) {
	t.Parallel()
	p := testoauth.New(t, time.Hour)
	s := startOAuth(t, p)
	c, token := s.Config.Handler.(*Console), p.Sign("anna", map[string]any{"iss": p.URL})
	for range maxUserStreams {
		if err := c.recordStreams.acquire("anna", maxRecordStreams); err != nil {
			t.Fatal(err)
		}
	}
	if status, text := get(t, s, "/api/v1/topics/orders/records/export", token); status != http.StatusServiceUnavailable || !strings.Contains(text, "your user") {
		t.Errorf("one stream too many: %d %s", status, text)
	}
	if status, text := get(t, s, "/api/v1/topics/orders/records/export", token+"x"); status != http.StatusForbidden {
		t.Errorf("an invalid token must fail before it counts against its user: %d %s", status, text)
	}
}
