package metadata

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/metadata/core"
	"kvorum/internal/kafka"
	"kvorum/security/link"
)

// TestFetcherSwitchesToNewLeader checks that the fetcher abandons a controller that hangs or whose machine is down once another has taken over, even
// though the unresponsive controller is the next bootstrap address.
func TestFetcherSwitchesToNewLeader(t *testing.T) {
	silent, next := kafka.Endpoint{Host: "silent", Port: 1}, kafka.Endpoint{Host: "next", Port: 1}
	hanging := func(context.Context, kafka.Endpoint) (net.Conn, error) {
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
	for _, dial := range []link.Dial{hanging, gone} {
		synctest.Test(t, func(t *testing.T) {
			f := &Fetcher{link: link.Options{Dial: dial}, timeout: time.Hour, successor: successor}
			c := core.New(core.Config{Quorum: core.Quorum{Bootstrap: []kafka.Endpoint{silent}}, BackoffMs: 20}, 0, 0)
			out := c.Step(0, core.Started{})
			_, err := f.exchange(t.Context(), out.Address, false, out.Fetch)
			out = c.Step(1, core.Fetched{Address: out.Address, Err: err})
			if out = c.Step(out.WakeAtMs, core.Tick{}); out.Address != next {
				t.Errorf("after error %q the next request goes to %v, want the new leader", err, out.Address)
			}
		})
	}
}
