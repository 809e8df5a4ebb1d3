package metadata

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/metadata/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/link"
)

// TestFetcherLeavesASilentControllerForItsSuccessor, whether that stands still or its machine is
// gone, and though it is the next address to try.
func TestFetcherLeavesASilentControllerForItsSuccessor(t *testing.T) {
	silent, next := kafka.Endpoint{Host: "silent", Port: 1}, kafka.Endpoint{Host: "next", Port: 1}
	stands := func(context.Context, kafka.Endpoint) (net.Conn, error) {
		near, _ := net.Pipe()
		return near, nil
	}
	gone := func(ctx context.Context, _ kafka.Endpoint) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	successor := func(context.Context, kafka.Endpoint, kafka.LeaderEpoch) (core.Leader, bool) {
		return core.Leader{ID: 2, Epoch: 2, Address: next}, true
	}
	for _, dial := range []link.Dial{stands, gone} {
		synctest.Test(t, func(t *testing.T) {
			f := &Fetcher{link: link.Options{Dial: dial}, timeout: time.Hour, successor: successor}
			c := core.New(core.Config{Quorum: core.Quorum{Bootstrap: []kafka.Endpoint{silent}}, BackoffMs: 20}, 0, 0)
			out := c.Step(0, core.Started{})
			_, err := f.exchange(t.Context(), out.Address, false, out.Fetch)
			out = c.Step(1, core.Fetched{Address: out.Address, Err: err})
			if out = c.Step(out.WakeAtMs, core.Tick{}); out.Address != next {
				t.Errorf("after %q it asks %v", err, out.Address)
			}
		})
	}
}
