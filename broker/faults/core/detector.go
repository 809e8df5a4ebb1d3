// Package core decides which of a broker's leaders and followers are unreachable. Package faults feeds it the replication traffic, sends its probes, and
// reports the result to the controllers. See docs/internals/design/0017-fast-failover.md.
//
//kvorum:pure
package core

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
)

const (
	// probeIntervalMs is the interval between the probes of a silent peer. Probes overlap, because TCP repeats a lost SYN only after a second.
	probeIntervalMs = 250
	// maxProbesPerInterval limits the probes of all peers together. In an overloaded cluster, every broker would otherwise probe every other broker, and
	// the probes would keep the cluster overloaded.
	maxProbesPerInterval = 4
	// minProbes is the number of probes that must get no response for probeIntervalMs before a peer is unreachable.
	minProbes = 2
	// fetchSlackMs is how much later than its maximum wait a fetch may complete before the peer is probed.
	fetchSlackMs = 200
	// maxTickMs is the longest interval between two ticks.
	maxTickMs = 500
)

// Config configures a Detector.
type Config struct {
	Self kafka.BrokerID
	// TimeoutMs is kvorum.broker.unreachable.timeout.ms, and FetchWaitMs is replica.fetch.wait.max.ms.
	TimeoutMs, FetchWaitMs int64
}

// Detector tracks the peers of one broker: the active brokers that lead its replicas or follow it. Replica fetches prove that a peer is reachable, so a
// healthy cluster needs no probes. A Detector is not safe for concurrent use.
type Detector struct {
	cfg Config
	// leaders counts the partitions that each broker leads and this broker follows. followers counts the reverse.
	leaders, followers map[kafka.BrokerID]int
	image              *image.Image
	peers              map[kafka.BrokerID]*peer // at most one per registered broker
	parked             map[Link]parkedFetches   // only links with a parked fetch
	witnesses          []Link                   // the links that are never parked
	// outdated is true if the peers and the witnesses must be derived again. Most ticks skip that work.
	outdated bool
	// probesLeft is how many more peers may be probed before intervalEndMs.
	probesLeft    int
	intervalEndMs int64
	wakeAtMs      int64
}

// peer is the state of one broker incarnation.
type peer struct {
	epoch       kafka.BrokerEpoch
	contactMs   int64
	probeAtMs   int64
	probes      int  // probes since the last contact
	refused     bool // the peer's host refused the last probe
	unreachable bool
}

// Effects lists what the shell must do after a tick.
type Effects struct {
	// Probe lists the peers to probe on a new connection.
	Probe []kafka.BrokerID
	// Unpark lists the links whose parked fetches must end, because their peers have become witnesses.
	Unpark []Link
	// WakeAtMs is when the next tick is due.
	WakeAtMs int64
}

// New returns a detector without peers.
func New(cfg Config) *Detector {
	return &Detector{
		cfg: cfg, leaders: map[kafka.BrokerID]int{}, followers: map[kafka.BrokerID]int{}, image: image.Empty(), peers: map[kafka.BrokerID]*peer{},
		parked: map[Link]parkedFetches{},
	}
}

// Apply applies a metadata change. It must be called with every change, in order.
func (d *Detector) Apply(c *image.Changes) {
	d.outdated = d.outdated || !d.image.SameBrokers(c.New)
	d.image = c.New
	for t := range c.Topics() {
		d.outdated = true
		for p := range t.Partitions() {
			d.count(p.Old, -1)
			d.count(p.New, 1)
		}
	}
}

func (d *Detector) count(p *image.Partition, delta int) {
	switch {
	case p == nil:
	case p.Leader == d.cfg.Self:
		for _, id := range p.Replicas {
			d.followers[id] += delta
		}
	case slices.Contains(p.Replicas, d.cfg.Self):
		d.leaders[p.Leader] += delta
	}
}

// RecordResponse records that a peer responded to a fetch or a probe.
func (d *Detector) RecordResponse(id kafka.BrokerID, nowMs int64) {
	if p := d.peers[id]; p != nil {
		d.outdated = d.outdated || p.unreachable
		*p = d.newPeer(p.epoch, nowMs)
	}
}

// RecordFetch records a fetch from a follower. A firewall can block connections in one direction, so the fetch does not count if this broker also expects
// responses from that peer, or has already failed to reach it.
func (d *Detector) RecordFetch(id kafka.BrokerID, nowMs int64) (reachable bool) {
	p := d.peers[id]
	if reachable = p == nil || !p.unreachable; reachable && d.quiet(Link{id, Outbound}, nowMs) {
		d.RecordResponse(id, nowMs)
	}
	return reachable
}

// RecordFailedProbe records a probe that the peer's host refused, or that timed out.
func (d *Detector) RecordFailedProbe(id kafka.BrokerID, refused bool) {
	if p := d.peers[id]; p != nil && p.probes > 0 {
		p.refused = refused
	}
}

// RecordUnsentProbe records that a probe had no address to go to. That is no evidence about the peer, so the probes start over.
func (d *Detector) RecordUnsentProbe(id kafka.BrokerID) {
	if p := d.peers[id]; p != nil {
		p.probes, p.refused = 0, false
	}
}

func (d *Detector) newPeer(epoch kafka.BrokerEpoch, nowMs int64) peer {
	return peer{epoch: epoch, contactMs: nowMs, probeAtMs: nowMs + d.cfg.FetchWaitMs + fetchSlackMs}
}

// Tick advances the time.
func (d *Detector) Tick(nowMs int64) Effects {
	out := Effects{WakeAtMs: nowMs + maxTickMs}
	if d.outdated {
		d.updatePeers(nowMs)
		out.Unpark, d.outdated = d.chooseWitnesses(), false
	}
	paused := nowMs-d.wakeAtMs >= probeIntervalMs
	var due []kafka.BrokerID
	for id, p := range d.peers {
		d.excuseSilence(id, p, nowMs)
		if paused && !p.unreachable {
			p.probes = 0 // this process was paused, so the responses may be waiting in its sockets
		}
		if nowMs >= p.probeAtMs {
			probed := p.probes >= minProbes || planted.Is(planted.AccuseWithoutProbing)
			p.unreachable = probed && nowMs-p.contactMs >= d.cfg.TimeoutMs
			d.outdated = d.outdated || p.unreachable
			due = append(due, id)
		} else {
			out.WakeAtMs = min(out.WakeAtMs, p.probeAtMs)
		}
	}
	if len(due) > 0 {
		out.Probe = d.startProbes(due, nowMs)
		out.WakeAtMs = min(out.WakeAtMs, nowMs+probeIntervalMs)
	}
	if len(out.Probe) < len(due) {
		out.WakeAtMs = min(out.WakeAtMs, d.intervalEndMs)
	}
	d.wakeAtMs = out.WakeAtMs
	return out
}

// startProbes returns as many of the due peers as the limit allows. Peers whose probes have started but not concluded come first, and then the peers that
// have waited longest. The hash makes different brokers start with different peers.
func (d *Detector) startProbes(due []kafka.BrokerID, nowMs int64) []kafka.BrokerID {
	if nowMs >= d.intervalEndMs {
		d.probesLeft, d.intervalEndMs = maxProbesPerInterval, nowMs+probeIntervalMs
	}
	waitingSince := func(id kafka.BrokerID) int64 {
		if p := d.peers[id]; p.probes == 0 || p.unreachable {
			return p.probeAtMs
		}
		return math.MinInt64
	}
	slices.SortFunc(due, func(a, b kafka.BrokerID) int {
		return cmp.Or(cmp.Compare(waitingSince(a), waitingSince(b)), cmp.Compare(pairHash(d.cfg.Self, a), pairHash(d.cfg.Self, b)), cmp.Compare(a, b))
	})
	due = due[:min(len(due), d.probesLeft)]
	d.probesLeft -= len(due)
	for _, id := range due {
		p := d.peers[id]
		p.probes, p.probeAtMs = p.probes+1, nowMs+probeIntervalMs
	}
	slices.Sort(due)
	return due
}

// updatePeers aligns the peers with the image. An unreachable peer remains one after the controller has moved the shared partitions, because the controller
// would otherwise conclude that the link works and move them back.
func (d *Detector) updatePeers(nowMs int64) {
	shares := func(id kafka.BrokerID) bool { return id != d.cfg.Self && d.leaders[id]+d.followers[id] > 0 }
	maps.DeleteFunc(d.peers, func(id kafka.BrokerID, p *peer) bool {
		b := d.image.Broker(id)
		return !b.Active() || b.Epoch != p.epoch || !shares(id) && !p.unreachable
	})
	for b := range d.image.Brokers() {
		if d.peers[b.ID] == nil && b.Active() && shares(b.ID) {
			d.peers[b.ID] = new(d.newPeer(b.Epoch, nowMs))
		}
	}
}

// Unreachable returns the unreachable peers, sorted by ID.
func (d *Detector) Unreachable(nowMs int64) (all []protocol.UnreachablePeer) {
	for id, p := range d.peers {
		if p.unreachable {
			all = append(all, protocol.UnreachablePeer{Broker: id, Epoch: p.epoch, SilentMs: nowMs - p.contactMs})
		}
	}
	slices.SortFunc(all, func(a, b protocol.UnreachablePeer) int { return cmp.Compare(a.Broker, b.Broker) })
	return all
}

// Stopped returns the peers whose hosts refuse connections, sorted by ID. A refusal shows that the network works and that the peer is not running.
func (d *Detector) Stopped() (all []kafka.BrokerID) {
	for id, p := range d.peers {
		if p.refused {
			all = append(all, id)
		}
	}
	slices.Sort(all)
	return all
}
