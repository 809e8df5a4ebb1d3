package cluster

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	faults "kvorum/broker/faults/core"
	"kvorum/broker/replica/core"
	"kvorum/integration/sim/internal/fault"
	"kvorum/integration/sim/internal/network"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/batch"
	quorum "kvorum/quorum/core"
)

// This file is the simulated counterpart of package broker/faults and of the broker's lease (docs/internals/design/0017-fast-failover.md).

const (
	unreachableMs  = 1200 // kvorum.broker.unreachable.timeout.ms and kvorum.broker.hang.timeout.ms
	fetchWaitMs    = 500  // replica.fetch.wait.max.ms
	slowFollowerMs = 100  // kvorum.replica.slow.follower.ms
)

// faultMonitor is the in-memory failover state of a broker process.
type faultMonitor struct {
	detector *faults.Detector
	lease    core.Lease
	image    *image.Image
	// probeResults delivers the results of the probes in flight.
	probeResults []func()
	// probeFailed and probeRefused record for the oracle whether a probe of each broker has failed or been refused since its last response.
	probeFailed, probeRefused  [fault.MaxBrokers]bool
	tickAt, reportAt, steadyAt int64
	reporting                  bool
}

// machineFaults counts the active faults that outlast a broker's process.
type machineFaults struct {
	stalledDisk, lowDisk int
	// slowFetches makes the broker a slow follower.
	slowFetches int
	// falseAccusations makes the broker report healthy brokers as unreachable.
	falseAccusations [fault.MaxBrokers]int
}

// during increments a fault counter until the returned function is called.
func (w *World) during(b *Broker, counter *int, event string) (end func()) {
	w.Tracef("broker %d: %s", b.ID, event)
	w.Event(event)
	*counter++
	return func() { *counter-- }
}

// injectPartial starts a fault that leaves the broker in contact with the controllers.
func (w *World) injectPartial(b *Broker, f fault.Fault) (end func()) {
	count := network.Node(len(w.Brokers))
	next, last := (b.Node()+1)%count, (b.Node()+count-1)%count
	switch f.Kind {
	case fault.CutBrokerLink:
		return together(w.Net.Cut(b.Node(), next), w.Net.Cut(next, b.Node()))
	case fault.CutOffFromBrokers:
		var ends []func()
		for other := next; other != b.Node(); other = (other + 1) % count {
			ends = append(ends, w.Net.Cut(b.Node(), other))
		}
		return together(ends...)
	case fault.StallDisk:
		return w.during(b, &b.stalledDisk, "disk stalled")
	case fault.FillDisk:
		return w.during(b, &b.lowDisk, "disk low on space")
	case fault.SlowFollower:
		return w.during(b, &b.slowFetches, "follower slowed down")
	default:
		return w.during(b, &b.falseAccusations[[]network.Node{next, last}[f.B%2]], "false accusation")
	}
}

// fastFailover reports whether the broker runs a release with fast failover.
func (b *Broker) fastFailover() bool { return b.w.Plan.FastFailover && !b.earlierRelease() }

// earlierRelease reports whether the broker runs a release that reports neither faults nor its load.
func (b *Broker) earlierRelease() bool { return b.w.Plan.OldBroker && b.ID == 0 }

func newFaultMonitor(id kafka.BrokerID) faultMonitor {
	return faultMonitor{
		detector: faults.New(faults.Config{Self: id, TimeoutMs: unreachableMs, FetchWaitMs: fetchWaitMs}),
		lease:    core.Lease{DurationMs: unreachableMs}, image: image.Empty(),
	}
}

// publish passes a new image to the detector and the lease.
func (m *faultMonitor) publish(im *image.Image, end kafka.Offset) {
	m.detector.Apply(image.Diff(m.image, im))
	m.image = im
	m.lease.RecordApplied(end)
}

// monitorFaults runs the detector and sends the fault report. The tick precedes the probe results, as it can in a process that resumes after a pause.
func (b *Broker) monitorFaults() {
	m, now := &b.monitor, b.w.Now
	results := m.probeResults
	if m.probeResults = nil; now >= m.tickAt {
		out := m.detector.Tick(now)
		m.tickAt = out.WakeAtMs
		b.checkAccusations()
		for _, id := range out.Probe {
			m.probeResults = append(m.probeResults, b.probe(b.w.Brokers[id]))
		}
	}
	for _, deliver := range results {
		deliver()
	}
	if now >= m.reportAt {
		m.reportAt = now + protocol.FaultReportIntervalMs
		b.reportFaults()
	}
}

// probe connects to a peer and returns the function that delivers the result.
func (b *Broker) probe(peer *Broker) func() {
	m, a := &b.monitor, b.w.connect(b.Node(), peer)
	if a.Responded {
		return func() { m.recordResponse(peer.ID, b.w.Now) }
	}
	return func() {
		m.probeFailed[peer.ID], m.probeRefused[peer.ID] = true, m.probeRefused[peer.ID] || a.Refused
		m.detector.RecordFailedProbe(peer.ID, a.Refused)
	}
}

func (m *faultMonitor) recordResponse(peer kafka.BrokerID, now int64) {
	m.probeFailed[peer], m.probeRefused[peer] = false, false
	m.detector.RecordResponse(peer, now)
}

func (b *Broker) reportFaults() {
	m := &b.monitor
	r := protocol.FaultReport{Broker: b.ID, Epoch: b.epoch, Unreachable: m.detector.Unreachable(b.w.Now), Disks: protocol.DiskFaults{Stalled: b.stalledDisk > 0}}
	if r.Disks.Stalled {
		r.Disks.StalledDirs = []kafka.DirectoryID{b.directory()}
	}
	if b.lowDisk > 0 {
		r.Disks.Low = []kafka.DirectoryID{b.directory()}
	}
	for _, peer := range b.w.Brokers {
		if b.falseAccusations[peer.ID] > 0 {
			r.Unreachable = append(r.Unreachable, protocol.UnreachablePeer{Broker: peer.ID, Epoch: peer.epoch, SilentMs: 10 * sessionMs})
		}
	}
	if r.Empty() && !m.reporting {
		return
	}
	m.reporting = !r.Empty()
	for _, c := range b.w.controllers {
		if c.active() && !c.paused { // a standby would only reject the report, and a paused controller blocks its connection
			b.w.callController(b.Node(), c, r.Request(), func(kmsg.Response) {})
		}
	}
}

// serveSteadyFetch tells the controller about a broker's metadata fetch, at the rate of long polls. It returns the function that renews the broker's lease
// when the response arrives. A deposed controller renews no lease, because the simulated Raft does not make it resign in time.
func (c *controllerNode) serveSteadyFetch(b *Broker, sentAt int64, from kafka.Offset, data []byte) (renew func()) {
	w, end := c.w, from
	if w.Plan.FastFailover && w.Now >= b.monitor.steadyAt {
		b.monitor.steadyAt = w.Now + fetchWaitMs
		c.inbox = append(c.inbox, quorum.Fetched{Replica: kafka.NodeID(b.ID), Directory: b.metadataDirectory(), Offset: from, Steady: true})
	}
	for v := range batch.All(data) {
		end = v.EndOffset()
	}
	current := w.Latest() != nil && end > w.Latest().At().Offset
	return func() {
		if current {
			b.monitor.lease.RecordContact(sentAt, w.Now, end)
		}
	}
}

// acknowledgesAlone reports whether the leader would acknowledge the records below upTo now if they had been sent with acks=1.
func (p *Replica) acknowledgesAlone(upTo kafka.Offset) bool {
	m := &p.Broker.monitor
	return p.w.Now < m.lease.UntilMs() || p.Leader.Replicated(upTo, m.detector.Stopped())
}

// evaluateSample looks for a slow follower.
func (p *Replica) evaluateSample() {
	e := p.Leader.Step(core.EvaluateSample{NowMs: p.w.Now})
	if e.Propose != nil {
		p.w.Event("slow follower removed")
	}
	p.applyEffects(e)
}
