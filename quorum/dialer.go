package quorum

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"kvorum/internal/resolver"
	"kvorum/listener"
	"kvorum/quorum/core"
	"kvorum/security/link"
)

// dialTimeout limits a connection attempt. A refusal arrives within one round trip. A slower attempt counts as no response, and the broker's session
// expires soon afterward.
const dialTimeout = time.Second

// dialer executes the core's Dial effects. run starts one goroutine per dial, which lives for at most dialTimeout. The number of goroutines is
// limited to the number of dials that the core has in flight.
type dialer struct {
	workQueue[core.Dial]
	report  func(context.Context, core.Dialed)
	names   *resolver.Resolver
	timeout time.Duration
}

func newDialer(report func(context.Context, core.Dialed)) *dialer {
	return &dialer{workQueue: newWorkQueue[core.Dial](), report: report, names: resolver.System, timeout: dialTimeout}
}

// run executes dials until ctx is done, and then waits for the dials in progress.
func (d *dialer) run(ctx context.Context) {
	d.each(ctx, func(dial core.Dial) { d.report(ctx, d.dial(ctx, dial)) })
}

// dial connects to all addresses concurrently.
func (d *dialer) dial(ctx context.Context, dial core.Dial) core.Dialed {
	ev := core.Dialed{Broker: dial.Broker, Epoch: dial.Epoch, Number: dial.Number, Answers: make([]core.DialAnswer, len(dial.Addresses))}
	var all sync.WaitGroup
	for i, address := range dial.Addresses {
		all.Go(func() {
			ev.Answers[i] = d.dialAddress(ctx, address, time.Duration(dial.LivenessTimeoutMs)*time.Millisecond)
		})
	}
	all.Wait()
	return ev
}

// dialAddress connects to one address. A host name that resolves to several IP addresses counts as refused only if the first address refuses. The
// core dials host names only to learn which IP address accepts connections, and remembers that address for one broker incarnation. An address
// that package resolver remembers could be older than the incarnation, and its refusal would then be a false proof of a crash.
func (d *dialer) dialAddress(ctx context.Context, address string, livenessTimeout time.Duration) core.DialAnswer {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(livenessTimeout, d.timeout))
	defer cancel()
	conn, err := d.names.DialResolved(ctx, address)
	if err != nil {
		return core.DialAnswer{Refused: errors.Is(err, syscall.ECONNREFUSED)}
	}
	defer conn.Close()
	return core.DialAnswer{Reached: conn.RemoteAddr().String(), Responded: livenessTimeout > 0 && link.Responds(conn.(link.HalfCloser), livenessTimeout)}
}

// ConnectionClosed must be called, with the reason, for every connection that closes on the controller's listeners (listener.Events.Secured).
func (c *Controller) ConnectionClosed(peer listener.Peer, why listener.Reason) {
	if _, ok := c.watched.LoadAndDelete(peer.Conn); !ok {
		return
	}
	select {
	case c.events <- queued{event: core.ConnectionEnded{Connection: uint64(peer.Conn), ByPeer: why.ByPeer()}}:
	case <-c.done:
	}
}
