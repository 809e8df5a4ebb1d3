package raft

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
)

func TestMembershipIsAtOrBefore(t *testing.T) {
	a, b, c, d := Replica{NodeID: 1}, Replica{NodeID: 2}, Replica{NodeID: 3}, Replica{NodeID: 3, Instance: 1}
	for _, test := range []struct {
		name    string
		file    membership
		members []Replica
		change  uint64
		want    bool
	}{
		{"the first entry of a new log", membership{Change: 3}, []Replica{a}, 1, false},
		{"the second entry of a new log", membership{Change: 3}, []Replica{a, b}, 2, false},
		{"the last bootstrap entry", membership{Change: 3}, []Replica{a, b, c}, 3, true},
		{"a removal", membership{Change: 3}, []Replica{a, b}, 70, true},
		{"replay of a replaced membership", membership{Change: 71}, []Replica{a, b, c}, 3, false},
		{"replay of an old removal", membership{Change: 71}, []Replica{a, b}, 70, false},
		{"replay of the current membership", membership{Change: 71}, []Replica{a, b, d}, 71, true},
		{"a joining replica before its addition", membership{Join: true, Self: memberJSON(d)}, []Replica{a, b, c}, 3, false},
		{"a joining replica at its addition", membership{Join: true, Self: memberJSON(d)}, []Replica{a, b, d}, 71, true},
		{"a joined replica after its removal", membership{Join: true, Self: memberJSON(d), Change: 71}, []Replica{a, b}, 80, true},
		{"a file without the index, first entry", membership{Members: make([]memberJSON, 3)}, []Replica{a}, 1, false},
		{"a file without the index, third entry", membership{Members: make([]memberJSON, 3)}, []Replica{a, b, c}, 3, true},
	} {
		if got := test.file.isAtOrBefore(test.members, test.change); got != test.want {
			t.Errorf("%s: %t", test.name, got)
		}
	}
}

// logRecorder records a host's log messages.
type logRecorder struct {
	slog.Handler
	mu    sync.Mutex
	words []string
}

func (h *logRecorder) Enabled(context.Context, slog.Level) bool { return true }
func (h *logRecorder) WithAttrs([]slog.Attr) slog.Handler       { return h }

func (h *logRecorder) Handle(_ context.Context, r slog.Record) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	text := r.Message
	r.Attrs(func(a slog.Attr) bool { text += " " + a.String(); return true })
	h.words = append(h.words, text)
	return nil
}

func (h *logRecorder) of(words string) (out []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, text := range h.words {
		if strings.Contains(text, words) {
			out = append(out, text)
		}
	}
	return out
}

// TestInitialMembershipIsAtomic checks that the entries that add the initial members one by one are not treated as membership changes. Otherwise a
// controller that sent a request between them would be told that it is not a member, and would fail to start.
func TestInitialMembershipIsAtomic(t *testing.T) {
	for range 10 {
		c := newCluster(t, 5)
		h := &logRecorder{Handler: testLogger(t).Handler()}
		for _, n := range c.nodes {
			n.cfg.Logger = slog.New(h)
		}
		c.start()
		c.lead()
		c.stop()
		if got := h.of("quorum membership changed"); len(got) > 0 {
			t.Fatal(got)
		}
	}
}
