package login

import (
	"errors"
	"strings"
	"testing"
	"time"

	"kvorum/internal/testkit/testkdc"
)

func TestFirstConnectionNeedsNoKDCAfterARefresh(t *testing.T) {
	kdc := testkdc.New(t, time.Hour)
	useKDC(t, kdc)
	s, m := newService(t, kdc.Keytab("kafka/broker1")), orders(t, kdc)
	settings, hosts := &Settings{sasl: m}, []string{"Broker1", "unknown"}
	if _, err := settings.RefreshTickets(t.Context(), hosts); err != nil {
		t.Fatal(err)
	}
	kdc.Hang()
	m.(*gssapiMechanism).kdcs.timeout = 50 * time.Millisecond
	if _, err := settings.RefreshTickets(t.Context(), hosts); !errors.Is(err, ErrNoKDC) {
		t.Errorf("got %v from a KDC that hangs, want ErrNoKDC", err)
	}
	if _, _, err := s.accept(m); err != nil {
		t.Error(err)
	}
}

func TestRefreshNamesARejectedKeytab(t *testing.T) {
	other, kdc := testkdc.New(t, time.Hour), testkdc.New(t, time.Hour)
	useKDC(t, kdc)
	kdc.Keytab("orders")
	m := orders(t, other)
	_, err := (&Settings{sasl: m}).RefreshTickets(t.Context(), []string{"broker1"})
	if err == nil || errors.Is(err, ErrNoKDC) || !strings.Contains(err.Error(), m.(*gssapiMechanism).keytab) {
		t.Errorf("got %v, want a rejection that names the keytab", err)
	}
}

func TestKDCCheckKeepsAWorkingTicket(t *testing.T) {
	kdc := testkdc.New(t, time.Hour)
	useKDC(t, kdc)
	s, m := newService(t, kdc.Keytab("kafka/broker1")), orders(t, kdc)
	for range 2 {
		rejected, err := (&Settings{sasl: m}).RefreshTickets(t.Context(), []string{"broker1", "unknown"})
		if err != nil || len(rejected) != 1 || rejected["unknown"] == nil {
			t.Fatalf("got %v and %v, want only a rejection of the unknown host", rejected, err)
		}
		kdc.Keytab("kafka/broker1") // a new key that the service does not have yet
	}
	if _, _, err := s.accept(m); err != nil {
		t.Error(err)
	}
}
