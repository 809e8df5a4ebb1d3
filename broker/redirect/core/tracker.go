// Package core decides for which partitions a broker that is isolated or has a stalled disk sends its clients to other brokers. Package redirect feeds it
// the broker's faults and sends its queries. See docs/internals/design/0017-fast-failover.md.
//
//kvorum:pure
package core

import (
	"maps"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

const (
	// PeriodMs is how long one piece of evidence redirects clients. The broker must then serve them again, because it may be the only broker left.
	PeriodMs = 30_000
	// The interval between two queries is a tenth of the age of the fault, within these limits.
	minQueryIntervalMs, maxQueryIntervalMs = 200, 5000
)

// Observation is the state of a broker at one time.
type Observation struct {
	NowMs                     int64
	Image                     *image.Image
	DiskStalled, LeaseExpired bool
	// Unreachable lists the peers that do not respond, and Stopped the peers whose hosts refuse connections. Both are sorted.
	Unreachable, Stopped []kafka.BrokerID
}

// Effects lists what the shell must do after an observation.
type Effects struct {
	// InDoubt is true while the controller may replace this broker without its knowledge. The shell must then call RecordFetch.
	InDoubt bool
	// Unpark is true if the parked fetches of all followers must end, because only their next fetches show whether the followers are still there.
	Unpark bool
	// Query, if it is not nil, must be sent. RecordResponse must follow, even if the query fails.
	Query *Query
	// View is nil if no client is redirected. It is the same pointer until the evidence changes.
	View *View
}

// Query is a Metadata request to another broker.
type Query struct {
	Peer   *image.Broker
	Topics []string
}

// PartitionState is a partition in the response to a Query.
type PartitionState struct {
	PartitionKey
	Leader Leader
	InSync bool // this broker is in the ISR
}

// Tracker collects the evidence that a broker has been replaced. It is not safe for concurrent use.
type Tracker struct {
	Self kafka.BrokerID
	// GraceMs is how long an unreachable peer must send no fetch before it is a suspect. The controller elects new leaders in that time. A client that is
	// redirected earlier gets the old leader from the other brokers, and then backs off for seconds or exhausts its retries.
	GraceMs int64

	doubt    *doubt // nil while the broker is not in doubt
	querying bool
}

// doubt is the state of one fault.
type doubt struct {
	startMs int64
	image   *image.Image // the image at startMs
	// silentSinceMs holds the unreachable peers that may be running, while the lease is expired.
	silentSinceMs map[kafka.BrokerID]int64
	moved         map[PartitionKey]Leader // immutable
	movedUntilMs  int64
	queryAtMs     int64
	peerIndex     int
	view          *View
}

// Observe advances the time. An expired lease alone causes no doubt, because a controller outage or a busy disk lets it expire too.
func (t *Tracker) Observe(o Observation) Effects {
	silent := slices.DeleteFunc(slices.Clone(o.Unreachable), func(id kafka.BrokerID) bool { return !o.LeaseExpired || slices.Contains(o.Stopped, id) })
	if !o.DiskStalled && len(silent) == 0 {
		t.doubt = nil
		return Effects{}
	}
	if t.doubt == nil {
		t.doubt = &doubt{startMs: o.NowMs, image: o.Image, silentSinceMs: map[kafka.BrokerID]int64{}, peerIndex: int(t.Self)}
	}
	since := t.doubt.silentSinceMs
	unpark := len(since) == 0 && len(silent) > 0
	maps.DeleteFunc(since, func(id kafka.BrokerID, _ int64) bool { return !slices.Contains(silent, id) })
	for _, id := range silent {
		if _, ok := since[id]; !ok {
			since[id] = o.NowMs
		}
	}
	return Effects{InDoubt: true, Unpark: unpark, Query: t.nextQuery(o), View: t.updateView(o, silent)}
}

func (t *Tracker) updateView(o Observation, silent []kafka.BrokerID) *View {
	d, v := t.doubt, &View{self: t.Self, gone: slices.Clone(o.Stopped)}
	if o.NowMs < d.movedUntilMs {
		v.moved = d.moved
	}
	for _, id := range silent {
		ageMs := o.NowMs - d.silentSinceMs[id] - t.GraceMs
		if ageMs < 0 {
			continue
		}
		if v.gone = append(v.gone, id); ageMs < PeriodMs {
			v.suspects = append(v.suspects, id)
		}
	}
	switch old := d.view; {
	case len(v.suspects) == 0 && len(v.moved) == 0:
		d.view = nil
	case old == nil || !slices.Equal(old.suspects, v.suspects) || !slices.Equal(old.gone, v.gone) || !maps.Equal(old.moved, v.moved):
		d.view = v
	}
	return d.view
}

// nextQuery returns a query about the topics in which this broker was in sync, if one is due.
func (t *Tracker) nextQuery(o Observation) *Query {
	d := t.doubt
	if t.querying || o.NowMs < d.queryAtMs {
		return nil
	}
	d.queryAtMs = o.NowMs + min(max((o.NowMs-d.startMs)/10, minQueryIntervalMs), maxQueryIntervalMs)
	peers := slices.DeleteFunc(slices.Collect(o.Image.Brokers()), func(b *image.Broker) bool {
		return b.ID == t.Self || !b.Active() || slices.Contains(o.Unreachable, b.ID)
	})
	if len(peers) == 0 {
		return nil
	}
	q := &Query{Peer: peers[d.peerIndex%len(peers)]}
	for topic := range d.image.Topics() {
		for _, p := range topic.Partitions() {
			if slices.Contains(p.ISR, t.Self) {
				q.Topics = append(q.Topics, topic.Name)
				break
			}
		}
	}
	if t.querying = len(q.Topics) > 0; !t.querying {
		return nil
	}
	return q
}

// RecordFetch records a fetch from a follower. A firewall or a DNS outage can make a follower unreachable although it still replicates.
func (t *Tracker) RecordFetch(follower kafka.BrokerID, nowMs int64) {
	if t.doubt == nil {
		return
	}
	if _, silent := t.doubt.silentSinceMs[follower]; silent {
		t.doubt.silentSinceMs[follower] = nowMs
	}
}

// RecordResponse records the result of a query. states is empty if the query failed. A peer that reports no change may be stale itself, so its response
// withdraws nothing, and the next query goes to another peer.
func (t *Tracker) RecordResponse(states []PartitionState, nowMs int64) {
	d := t.doubt
	if t.querying = false; d == nil {
		return
	}
	moved := map[PartitionKey]Leader{}
	for _, s := range states {
		if topic := d.image.Topic(s.Topic); topic != nil && t.lost(topic.Partition(s.Partition), s) {
			moved[s.PartitionKey] = s.Leader
		}
	}
	if len(moved) == 0 {
		d.peerIndex++
		return
	}
	d.moved, d.movedUntilMs = moved, nowMs+PeriodMs
}

// lost reports whether another broker leads a partition in place of this broker, or without it in the ISR.
func (t *Tracker) lost(old *image.Partition, now PartitionState) bool {
	switch {
	case old == nil || now.Leader.ID == t.Self || now.Leader.ID == kafka.NoLeader:
		return false
	case old.Leader == t.Self:
		return now.Leader.Epoch > old.LeaderEpoch
	}
	return now.Leader.Epoch >= old.LeaderEpoch && !now.InSync && slices.Contains(old.ISR, t.Self)
}
