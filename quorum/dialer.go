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

// dialTimeout bounds a dial. A refusal takes a round trip; what takes longer is
// silence, and the session ends before long.
const dialTimeout = time.Second

// dialer makes the core's dials. run owns a goroutine for each, which lives for
// at most dialTimeout, and there are at most as many as the core has in flight.
type dialer struct {
	handover[core.Dial]
	report  func(context.Context, core.Dialed)
	timeout time.Duration
	// question is for how long whoever took a connection may say nothing.
	question time.Duration
}

func newDialer(report func(context.Context, core.Dialed)) *dialer {
	return &dialer{handover: newHandover[core.Dial](), report: report, timeout: dialTimeout, question: core.QuestionMs * time.Millisecond}
}

// run makes dials until ctx ends, and waits for those that it has begun.
func (d *dialer) run(ctx context.Context) {
	d.each(ctx, func(dial core.Dial) { d.report(ctx, d.dial(ctx, dial)) })
}

// dial connects to all addresses at once.
func (d *dialer) dial(ctx context.Context, dial core.Dial) core.Dialed {
	ev := core.Dialed{Broker: dial.Broker, Epoch: dial.Epoch, Number: dial.Number, Answers: make([]core.DialAnswer, len(dial.Addresses))}
	var all sync.WaitGroup
	for i, address := range dial.Addresses {
		all.Go(func() { ev.Answers[i] = d.knock(ctx, address, dial.Ask) })
	}
	all.Wait()
	return ev
}

// knock connects to one address. A host name with several addresses counts as
// refusing only if the first one does; the core dials names only to learn the
// address that answers.
func (d *dialer) knock(ctx context.Context, address string, ask bool) core.DialAnswer {
	conn, err := (&net.Dialer{Timeout: d.timeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return core.DialAnswer{Refused: errors.Is(err, syscall.ECONNREFUSED)}
	}
	defer conn.Close()
	return core.DialAnswer{Reached: conn.RemoteAddr().String(), Spoke: ask && speaks(conn, d.question)}
}

// listenings is in how many parts an answer is waited for. A read whose deadline has passed fails even if the answer
// is there: a pause of this process must use up one part, and not all of the other one's time.
const listenings = 5

// speaks asks whoever took a connection for anything that only a process that runs can do. A
// listener that wants TLS answers this question by an alert, or it hangs up.
func speaks(conn net.Conn, within time.Duration) bool {
	q := kmsg.NewPtrApiVersionsRequest() // in version 0, which everybody knows
	// A new connection takes so few bytes at once. One that has ended shows when it is read.
	_, _ = conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, q, 0))
	for range listenings {
		_ = conn.SetReadDeadline(time.Now().Add(within / listenings))
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			return true
		}
	}
	return false
}

// ConnectionClosed is to be told of every connection that ends on the
// controller's listeners, and why (listener.Events.Closed).
func (c *Controller) ConnectionClosed(peer listener.Peer, why listener.Reason) {
	if _, ok := c.watched.LoadAndDelete(peer.Conn); !ok {
		return
	}
	select {
	case c.events <- queued{event: core.ConnectionEnded{Connection: uint64(peer.Conn), ByPeer: why.ByPeer()}}:
	case <-c.done:
	}
}
