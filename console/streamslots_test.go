package console

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"kvorum/admin"
	"kvorum/config"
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
	c := New(Options{Access: admin.Access{Brokers: []string{"127.0.0.1:27001"}, Timeout: time.Second}, Login: []string{config.OAuthBearer}})
	s := httptest.NewServer(c)
	defer s.Close()
	const token = "an.oauth.token"
	for range maxUserStreams {
		if err := c.recordStreams.acquire(token, maxRecordStreams); err != nil {
			t.Fatal(err)
		}
	}
	if status, text := get(t, s, "/api/v1/topics/orders/records/export", token); status != http.StatusServiceUnavailable || !strings.Contains(text, "your user") {
		t.Errorf("one stream too many: %d %s", status, text)
	}
}
