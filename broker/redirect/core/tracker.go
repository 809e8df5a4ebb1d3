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
	// staleAfterMs is how long a broker without a lease must have applied no metadata before it queries its peers. A busy disk delays metadata for less.
	staleAfterMs = 5000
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
	ISR    []kafka.BrokerID
}

func (s PartitionState) equal(other PartitionState) bool {
	return s.Leader == other.Leader && slices.Equal(s.ISR, other.ISR)
}

// Tracker collects the evidence that a broker has been replaced. It is not safe for concurrent use.
type Tracker struct {
	Self kafka.BrokerID
	// GraceMs is how long an unreachable peer must send no fetch before it is a suspect. The controller elects new leaders in that time. A client that is
	// redirected earlier gets the old leader from the other brokers, and then backs off for seconds or exhausts its retries.
	GraceMs int64

	doubt    *doubt // nil while the broker is not in doubt
	querying bool
	// image is the latest image, and currentMs the last time at which it changed or the lease was valid.
	image     *image.Image
	currentMs int64
}

// doubt is the state of one fault.
type doubt struct {
	startMs int64
	image   *image.Image // the image at startMs
	// silentSinceMs holds the unreachable peers that may be running, while the lease is expired.
	silentSinceMs map[kafka.BrokerID]int64
	// fetchesUntilMs holds the time at which the latest fetch of each follower ends.
	fetchesUntilMs map[kafka.BrokerID]int64
	diskStalled    bool
	moved          map[PartitionKey]PartitionState // immutable
	movedUntilMs   int64
	queryAtMs      int64
	peerIndex      int
	view           *View
}

// Observe advances the time. An expired lease alone redirects nothing, because a controller outage or a busy disk lets it expire too.
func (t *Tracker) Observe(o Observation) Effects {
	silent := slices.DeleteFunc(slices.Clone(o.Unreachable), func(id kafka.BrokerID) bool { return !o.LeaseExpired || slices.Contains(o.Stopped, id) })
	if !o.LeaseExpired || o.Image != t.image {
		t.image, t.currentMs = o.Image, o.NowMs
	}
	if !o.DiskStalled && len(silent) == 0 && o.NowMs-t.currentMs < staleAfterMs {
		t.doubt = nil
		return Effects{}
	}
	if t.doubt == nil {
		t.doubt = &doubt{
			startMs: o.NowMs, image: o.Image, peerIndex: int(t.Self), silentSinceMs: map[kafka.BrokerID]int64{}, fetchesUntilMs: map[kafka.BrokerID]int64{},
		}
	}
	t.doubt.diskStalled = o.DiskStalled
	since, unpark := t.doubt.silentSinceMs, false
	maps.DeleteFunc(since, func(id kafka.BrokerID, _ int64) bool { return !slices.Contains(silent, id) })
	for _, id := range silent {
		if _, ok := since[id]; !ok {
			since[id], unpark = o.NowMs, true
		}
	}
	if unpark { // The parked fetches end now, and a follower that still replicates sends another one.
		for id, untilMs := range t.doubt.fetchesUntilMs {
			t.doubt.fetchesUntilMs[id] = min(untilMs, o.NowMs)
		}
	}
	return Effects{InDoubt: true, Unpark: unpark, Query: t.nextQuery(o), View: t.updateView(o, silent)}
}

func (t *Tracker) updateView(o Observation, silent []kafka.BrokerID) *View {
	d, v := t.doubt, &View{self: t.Self}
	v.gone = slices.DeleteFunc(slices.Clone(o.Stopped), func(id kafka.BrokerID) bool { return o.NowMs < d.fetchesUntilMs[id]+t.GraceMs })
	if o.NowMs < d.movedUntilMs {
		v.moved, v.behind = d.moved, t.behind(o.Image)
	}
	for _, id := range silent {
		ageMs := o.NowMs - max(d.silentSinceMs[id], d.fetchesUntilMs[id]) - t.GraceMs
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
	case old == nil || old.behind != v.behind || !slices.Equal(old.suspects, v.suspects) || !slices.Equal(old.gone, v.gone),
		!maps.EqualFunc(old.moved, v.moved, PartitionState.equal):
		d.view = v
	}
	return d.view
}

// behind reports whether an image lacks a change that another broker has reported.
func (t *Tracker) behind(im *image.Image) bool {
	for key, reported := range t.doubt.moved {
		if topic := im.Topic(key.Topic); topic != nil && t.lost(topic.Partition(key.Partition), PartitionState{Leader: reported.Leader}) {
			return true
		}
	}
	return false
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
	d.peerIndex++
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

// RecordFetch records a follower's fetch that may wait until untilMs. A firewall can make a follower look unreachable or stopped although it replicates.
func (t *Tracker) RecordFetch(follower kafka.BrokerID, untilMs int64) {
	if d := t.doubt; d != nil && t.image.Broker(follower) != nil {
		d.fetchesUntilMs[follower] = max(d.fetchesUntilMs[follower], untilMs)
	}
}

// RecordResponse records the result of a query. states is empty if the query failed. A peer that reports no change may be stale itself, so its response
// withdraws nothing.
func (t *Tracker) RecordResponse(states []PartitionState, nowMs int64) {
	d := t.doubt
	if t.querying = false; d == nil {
		return
	}
	moved, confirmed := map[PartitionKey]PartitionState{}, false
	if nowMs < d.movedUntilMs {
		maps.Copy(moved, d.moved)
	}
	for _, s := range states {
		switch topic := d.image.Topic(s.Topic); {
		case topic == nil || s.Leader.Epoch < moved[s.PartitionKey].Leader.Epoch: // Another peer has reported a later state.
		case t.lost(topic.Partition(s.Partition), s):
			moved[s.PartitionKey], confirmed = s, true
		case s.Leader.Epoch > moved[s.PartitionKey].Leader.Epoch: // Within an epoch, this peer may have missed an ISR change.
			delete(moved, s.PartitionKey)
		}
	}
	if confirmed {
		d.moved, d.movedUntilMs = moved, nowMs+PeriodMs
	}
}

// lost reports whether another broker leads a partition in place of this broker, or without it in the ISR.
func (t *Tracker) lost(old *image.Partition, now PartitionState) bool {
	switch {
	case old == nil || now.Leader.ID == t.Self || now.Leader.ID == kafka.NoLeader:
		return false
	case old.Leader == t.Self:
		return now.Leader.Epoch > old.LeaderEpoch
	}
	// Within a leader epoch, the peer's ISR may be the older one. It is credible only if a stall explains the removal.
	newer := now.Leader.Epoch > old.LeaderEpoch || now.Leader.Epoch == old.LeaderEpoch && t.doubt.diskStalled
	return newer && !slices.Contains(now.ISR, t.Self) && slices.Contains(old.ISR, t.Self)
}
