package quorum

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/listener"
	"kvorum/quorum/core"
)

// dialTimeout limits a connection attempt. A refusal arrives within one round trip. A slower attempt counts as no response, and the broker's session
// expires soon afterward.
const dialTimeout = time.Second

// dialer executes the core's Dial effects. run starts one goroutine per dial, which lives for at most dialTimeout. The number of goroutines is
// limited to the number of dials that the core has in flight.
type dialer struct {
	workQueue[core.Dial]
	report  func(context.Context, core.Dialed)
	timeout time.Duration
	// responseTimeout is how long a peer has to respond after it accepts the connection.
	responseTimeout time.Duration
}

func newDialer(report func(context.Context, core.Dialed)) *dialer {
	return &dialer{workQueue: newWorkQueue[core.Dial](), report: report, timeout: dialTimeout, responseTimeout: core.LivenessTimeoutMs * time.Millisecond}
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
		all.Go(func() { ev.Answers[i] = d.dialAddress(ctx, address, dial.CheckLiveness) })
	}
	all.Wait()
	return ev
}

// dialAddress connects to one address. A host name that resolves to several IP addresses counts as refused only if the first address refuses. The
// core dials host names only to learn which IP address accepts connections.
func (d *dialer) dialAddress(ctx context.Context, address string, send bool) core.DialAnswer {
	conn, err := (&net.Dialer{Timeout: d.timeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return core.DialAnswer{Refused: errors.Is(err, syscall.ECONNREFUSED)}
	}
	defer conn.Close()
	return core.DialAnswer{Reached: conn.RemoteAddr().String(), Responded: send && responds(conn, d.responseTimeout)}
}

// readAttempts is the number of reads that the wait for a response is split into. A read whose deadline has passed fails even if data has arrived.
// With several reads, a pause of this process uses up only one of them instead of all of the peer's time.
const readAttempts = 5

// responds sends a request on conn and reports whether the peer reacts in any way, which only a running process can do. A TLS listener reacts by
// sending an alert or closing the connection.
func responds(conn net.Conn, within time.Duration) bool {
	q := kmsg.NewPtrApiVersionsRequest() // version 0, which every broker supports
	// A write this small does not block on a new connection. If the connection is closed, the read detects it.
	_, _ = conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, q, 0))
	for range readAttempts {
		_ = conn.SetReadDeadline(time.Now().Add(within / readAttempts))
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			return true
		}
	}
	return false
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
