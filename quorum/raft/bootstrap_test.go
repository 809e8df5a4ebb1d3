package raft

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
)

// The first startup waits for the last controller, and reports which controller is missing.
func TestFirstStartWaits(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	started := make(chan error, 3)
	for _, n := range c.nodes[:2] {
		go func() { started <- n.start() }()
	}
	waitForMissing(t, c.nodes[0], "node 3: ")
	select {
	case err := <-started:
		t.Fatalf("a controller started without the third one: %v", err)
	default:
	}
	go func() { started <- c.nodes[2].start() }()
	for range 3 {
		if err := <-started; err != nil {
			t.Fatal(err)
		}
	}
	_, claim := c.lead()
	c.caughtUp(claim.End)
}

// A directory that is reformatted before the quorum has formed joins as a new replica.
func TestReformatBeforeQuorumForms(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	ctx, cancel := testContext(t)
	store, err := openStore(c.nodes[2])
	if err != nil {
		t.Fatal(err)
	}
	c.nodes[2].store = store
	first, err := New(c.nodes[2].cfg, store)
	if err != nil {
		t.Fatal(err)
	}
	stopped := make(chan error, 3)
	go func() { stopped <- first.Start(ctx) }()
	started := make(chan error, 3)
	go func() { started <- c.nodes[0].start() }()
	waitForMissing(t, c.nodes[0], "node 3: its view of the quorum", "node 2: ")
	cancel()
	<-stopped
	c.nodes[2].cfg.Instance = 0xabc
	for _, n := range c.nodes[1:] {
		go func() { started <- n.start() }()
	}
	for range 3 {
		if err := <-started; err != nil {
			t.Fatal(err)
		}
	}
	c.lead()
	if m := c.nodes[0].host.Members(); m[2].Instance != 0xabc {
		t.Errorf("members %v", m)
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
	t.Parallel()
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
