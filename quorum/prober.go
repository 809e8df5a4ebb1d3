package quorum

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/quorum/core"
	"kvorum/security/link"
)

const (
	// probeDialTimeout and probeTimeout limit how long an unresponsive broker ties up a connection and a goroutine. The core separately limits how long
	// replies wait for the broker.
	probeDialTimeout = time.Second
	probeTimeout     = 3 * time.Second
	// maxProbeResponse limits the size of an ApiVersions response. Apache Kafka 4.3.1 sends 700 bytes.
	maxProbeResponse = 64 << 10
	// linkIdle is how long a broker connection stays open without a probe. It is shorter than the broker's own idle timeout (connections.max.idle.ms,
	// ten minutes).
	linkIdle = 5 * time.Minute
)

// prober executes the core's probes. run owns one probeLink per broker and waits for all of them on exit. Each link is a goroutine with one
// connection.
type prober struct {
	workQueue[core.Probe]
	dial link.Dial
	// authenticatedListener is the broker listener that this node can connect to regardless of its security protocol. It is empty if there is none.
	authenticatedListener string
	// end returns the end offset of the committed log. No broker can be ahead of it.
	end    func() kafka.Offset
	report func(context.Context, core.Probed)
	// dialTimeout and timeout default to the constants above. Tests override them.
	dialTimeout, timeout time.Duration
}

func newProber(dial link.Dial, end func() kafka.Offset, report func(context.Context, core.Probed)) *prober {
	return &prober{workQueue: newWorkQueue[core.Probe](), dial: dial, end: end, report: report, dialTimeout: probeDialTimeout,
		timeout: probeTimeout}
}

// run dispatches probes to links until ctx is done, and then waits for the links to stop.
func (p *prober) run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	defer close(p.done)
	links := map[kafka.BrokerID]*probeLink{}
	idle := time.NewTicker(linkIdle / 10)
	defer idle.Stop()
	for {
		select {
		case probes := <-p.steps:
			for _, probe := range probes {
				l := links[probe.Broker]
				if l == nil || l.epoch != probe.Epoch {
					if l != nil {
						l.stop()
					}
					var within context.Context
					l = &probeLink{epoch: probe.Epoch, mailbox: make(chan core.Probe, 1)}
					within, l.stop = context.WithCancel(ctx)
					links[probe.Broker] = l
					running.Go(func() { l.run(within, p) })
				}
				l.put(probe)
			}
		case <-idle.C:
			for id, l := range links {
				if time.Since(l.used) > linkIdle {
					l.stop()
					delete(links, id)
				}
			}
		case <-ctx.Done():
			return
		}
	}
}

// probeLink probes one incarnation of a broker.
type probeLink struct {
	epoch   kafka.BrokerEpoch
	mailbox chan core.Probe // the next probe to send
	used    time.Time       // when the link last received a probe
	stop    context.CancelFunc

	conn *link.Conn // nil if not connected; owned by the link's goroutine
}

// put queues a probe on the link. It replaces a probe that has not started yet, which can only be left over from an earlier epoch of this controller.
func (l *probeLink) put(p core.Probe) {
	l.used = time.Now()
	select {
	case <-l.mailbox:
	default:
	}
	l.mailbox <- p
}

func (l *probeLink) run(ctx context.Context, p *prober) {
	defer l.closeConn()
	for {
		select {
		case probe := <-l.mailbox:
			ev := core.Probed{Broker: probe.Broker, Epoch: probe.Epoch, Leader: probe.Leader}
			applied, err := l.probe(ctx, p, probe.Endpoint)
			if end := p.end(); err == nil && applied >= end {
				err = fmt.Errorf("broker reports applied offset %d, but the log ends at %d", applied, end)
			}
			if err != nil {
				ev.Problem = err.Error()
			} else {
				ev.Applied = applied
			}
			p.report(ctx, ev)
		case <-ctx.Done():
			return
		}
	}
}

func (l *probeLink) closeConn() {
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
}

// probe queries the broker at the given endpoint. The broker may have closed an existing connection. That is not a failure, and probe reconnects.
func (l *probeLink) probe(ctx context.Context, p *prober, at image.Endpoint) (kafka.Offset, error) {
	// A SASL listener serves one ApiVersions request before it requires authentication (SaslServerAuthenticator). That is sufficient if this node has no
	// credentials.
	to, connectTimeout := at.At(), p.dialTimeout
	single := to.Security == kafka.SASLPlaintext && at.Name != p.authenticatedListener
	if single {
		to.Security = kafka.Plaintext
	} else if to.Security != kafka.Plaintext {
		connectTimeout = p.timeout // allow for the TLS handshake and authentication
	}
	if l.conn != nil && l.conn.To() == to {
		applied, err := l.exchange(ctx, p.timeout)
		if err == nil || errors.Is(err, context.DeadlineExceeded) {
			return applied, err
		}
	}
	l.closeConn()
	dialling, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := link.Open(dialling, to,
		link.Options{Dial: p.dial, ClientID: clientID, Peer: peerName(at), MaxResponse: maxProbeResponse, Reuse: true})
	if err != nil {
		return 0, err
	}
	l.conn = conn
	if single {
		defer l.closeConn()
	}
	return l.exchange(ctx, p.timeout)
}

// exchange performs one ApiVersions round trip. It closes the connection on error.
func (l *probeLink) exchange(ctx context.Context, timeout time.Duration) (kafka.Offset, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	resp, err := l.conn.Do(ctx, newProbeRequest())
	if err != nil {
		l.closeConn()
		return 0, err
	}
	return resp.(*probeResponse).applied, nil
}
