// Package faults observes a broker's peers and disks, and reports their faults to the controllers, which then move leadership or shrink ISRs. It does not
// wait for a disk or for a metadata update, so it keeps working while the rest of the broker is blocked. See docs/internals/design/0017-fast-failover.md.
package faults

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"kvorum/broker/faults/core"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/internal/resolver"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/security/link"
)

// probeTimeout limits the connection attempt of a probe, and then its wait for the peer. A late response still counts, so a congested link is reported only
// briefly. The timeout limits the probes in flight to 16 per peer.
const probeTimeout = 2 * time.Second

// Config configures a Monitor. None of its functions may block.
type Config struct {
	core.Config
	// Listener is the name of the inter-broker listener.
	Listener    string
	BrokerEpoch func() kafka.BrokerEpoch
	MinISR      func() int
	Disks       func() protocol.DiskFaults
	// Controllers returns the endpoints to report to, and Link holds the options for those connections.
	Controllers func(context.Context) []kafka.Endpoint
	Link        link.Options
	Logger      *slog.Logger
}

// Observer receives the monitor's conclusions. Its methods must not block.
type Observer interface {
	// SetStoppedPeers receives the peers whose hosts refuse connections.
	SetStoppedPeers([]kafka.BrokerID)
	// Reconnect is called when a peer is no longer unreachable. Connections to the peer may still be waiting for a TCP retransmission.
	Reconnect(kafka.BrokerID)
	// Unpark is called when MayPark has become false for a link. It must end the link's parked fetches.
	Unpark(core.Link)
}

// Monitor is the shell around a core.Detector. It is safe for concurrent use.
type Monitor struct {
	cfg         Config
	names       *resolver.Resolver
	steady      clock.Steady
	diskStalled atomic.Bool

	mu       sync.Mutex // never held during I/O
	detector *core.Detector
	image    *image.Image
	// registeredAt is when the monitor learned of each broker's current incarnation.
	registeredAt map[kafka.BrokerID]time.Time

	// unreachable and stopped are the peers that the observer last received. Run owns them.
	unreachable, stopped []kafka.BrokerID
}

// New returns a monitor that has no peers until the first Publish.
func New(cfg Config) *Monitor {
	return &Monitor{
		cfg: cfg, names: resolver.System, steady: clock.SteadyFrom(time.Now()), detector: core.New(cfg.Config), image: image.Empty(),
		registeredAt: map[kafka.BrokerID]time.Time{},
	}
}

func (m *Monitor) nowMs() int64 { return m.steady.Ms(time.Now()) }

// Publish applies a metadata change.
func (m *Monitor) Publish(c *image.Changes) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.image = c.New
	m.detector.Apply(c)
	for b := range c.Brokers() {
		if b.New == nil {
			delete(m.registeredAt, b.Old.ID)
		} else if b.Old == nil || b.Old.Epoch != b.New.Epoch {
			m.registeredAt[b.New.ID] = time.Now()
		}
	}
}

// RecordFetch records a fetch from a follower, and reports whether this broker can reach that follower too.
func (m *Monitor) RecordFetch(follower kafka.BrokerID) (reachable bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.detector.RecordFetch(follower, m.nowMs())
}

// RecordResponse records a response from another broker.
func (m *Monitor) RecordResponse(peer kafka.BrokerID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.detector.RecordResponse(peer, m.nowMs())
}

// MayPark reports whether the replica fetches of a link may be parked.
func (m *Monitor) MayPark(l core.Link) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.detector.MayPark(l)
}

// Park records that one of a link's fetchers causes no traffic for up to maxWait. The caller must call unpark when traffic is expected again. Further calls
// of unpark do nothing.
func (m *Monitor) Park(l core.Link, fetchers int, maxWait time.Duration) (unpark func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.detector.Park(l, fetchers, m.nowMs()+maxWait.Milliseconds())
	return sync.OnceFunc(func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.detector.Unpark(l, m.nowMs())
	})
}

// ParkedPeers returns the number of leaders and followers with which all replica fetches are parked.
func (m *Monitor) ParkedPeers() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.detector.ParkedPeers(m.nowMs())
}

// DiskStalled reports whether one of the broker's disks was stalled at the last tick.
func (m *Monitor) DiskStalled() bool { return m.diskStalled.Load() }

// Run probes silent peers and reports faults until ctx is done.
func (m *Monitor) Run(ctx context.Context, observer Observer) {
	var work sync.WaitGroup
	defer work.Wait()
	reporters := reporters{options: m.cfg.Link, logger: m.cfg.Logger, current: m.report, work: &work}
	for {
		m.mu.Lock()
		out, im, stopped := m.detector.Tick(m.nowMs()), m.image, m.detector.Stopped()
		m.mu.Unlock()
		for _, l := range out.Unpark {
			observer.Unpark(l)
		}
		for _, id := range out.Probe {
			work.Go(func() { m.probe(ctx, im.Broker(id)) })
		}
		report := m.report()
		m.diskStalled.Store(report.Disks.Stalled)
		if !report.Empty() {
			reporters.start(ctx, m.cfg.Controllers(ctx))
		}
		m.notify(observer, im, brokerIDs(report.Unreachable), stopped)
		if !clock.Sleep(ctx, time.Duration(out.WakeAtMs-m.nowMs())*time.Millisecond) {
			return
		}
	}
}

// report returns the current faults.
func (m *Monitor) report() protocol.FaultReport {
	return protocol.FaultReport{Broker: m.cfg.Self, Epoch: m.cfg.BrokerEpoch(), Unreachable: m.Unreachable(), Disks: m.cfg.Disks(), MinISR: m.cfg.MinISR()}
}

// Unreachable returns the leaders and followers that do not respond to this broker.
func (m *Monitor) Unreachable() []protocol.UnreachablePeer {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.detector.Unreachable(m.nowMs())
}

func brokerIDs(peers []protocol.UnreachablePeer) (ids []kafka.BrokerID) {
	for _, p := range peers {
		ids = append(ids, p.Broker)
	}
	return ids
}

// notify logs the changes since the last tick and passes them to the observer.
func (m *Monitor) notify(observer Observer, im *image.Image, unreachable, stopped []kafka.BrokerID) {
	if slices.Equal(unreachable, m.unreachable) && slices.Equal(stopped, m.stopped) {
		return
	}
	observer.SetStoppedPeers(stopped)
	for _, id := range unreachable {
		if !slices.Contains(m.unreachable, id) {
			to, _ := im.Broker(id).Endpoint(m.cfg.Listener)
			m.cfg.Logger.Warn("broker is unreachable", "broker", id, "address", to.String())
		}
	}
	for _, id := range m.unreachable {
		if slices.Contains(unreachable, id) {
			continue
		}
		if observer.Reconnect(id); im.Broker(id).Active() {
			m.cfg.Logger.Info("broker is reachable again", "broker", id)
		}
	}
	m.unreachable, m.stopped = unreachable, stopped
}

// probe checks on a new connection whether a peer is running.
func (m *Monitor) probe(ctx context.Context, peer *image.Broker) {
	to, ok := peer.Endpoint(m.cfg.Listener)
	if !ok {
		return
	}
	located := m.located(peer.ID, to.Host)
	conn, remembered, err := m.names.Dial(ctx, net.Dialer{Timeout: probeTimeout}, to.String())
	if err == nil {
		defer conn.Close()
		if remembered && !located {
			return
		}
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		if link.Responds(conn.(link.HalfCloser), probeTimeout) {
			m.RecordResponse(peer.ID)
			return
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.detector.RecordFailedProbe(peer.ID, errors.Is(err, syscall.ECONNREFUSED))
}

// located reports whether the address of a peer's current incarnation is known. A process keeps its address, so silence at that address is evidence
// even while DNS fails. Otherwise the probe is discounted now, because a lookup that hangs would outlast the detector's timeout.
func (m *Monitor) located(id kafka.BrokerID, host string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !resolver.IsName(host) || m.names.Status(host).ConfirmedAt.After(m.registeredAt[id]) {
		return true
	}
	m.detector.RecordUnsentProbe(id)
	return false
}

// Problems returns one health problem for each unreachable peer.
func (m *Monitor) Problems() (all []problem.Problem) {
	for _, p := range m.Unreachable() {
		all = append(all, problem.Problem{
			Kind:    problem.BrokerUnreachable,
			Summary: fmt.Sprintf("broker %d cannot reach broker %d on listener %s", m.cfg.Self, p.Broker, m.cfg.Listener),
			Impact: "the two brokers cannot replicate each other's partitions; if no controller is active, acks=all and acks=1 writes to those partitions " +
				"time out (see kvorum.serve.without.quorum.acks.one)",
			Remedy:  fmt.Sprintf("check that broker %d is running, and check the network and firewalls between the two brokers", p.Broker),
			Brokers: []int32{int32(p.Broker)},
		})
	}
	return all
}
