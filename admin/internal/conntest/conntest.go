// Package conntest serves scripted brokers and controllers for the tests of admin.
package conntest

import (
	"context"
	"log/slog"
	"testing"

	"kvorum/listener"
	"kvorum/protocol"
)

// Serve serves h until the test ends.
func Serve(t *testing.T, h *protocol.Handlers[listener.Handler]) (address string) {
	t.Helper()
	l, err := listener.New(t.Context(), listener.Config{Name: "SCRIPTED", Addr: "127.0.0.1:0",
		Handlers: h, Budget: listener.NewBudget(listener.DefaultBudget), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	l.Serve(context.WithoutCancel(t.Context()))
	t.Cleanup(func() {
		if err := l.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}
