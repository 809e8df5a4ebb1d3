package sim

import (
	"cmp"
	"slices"

	"kvorum/broker/replica/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

const consumerCount = 2

// consumer reads all partitions from the beginning, following KIP-320, and occasionally requests the end offset. It calls brokers directly and
// bypasses the simulated network, because a broker that is partitioned from the controllers still has clients.
type consumer struct{ perPartition []*fetchState }

// fetchState is a consumer's state for one partition.
type fetchState struct {
	name     kafka.TopicPartition
	position kafka.Offset
	// last is the leader epoch of the record before position.
	last kafka.LeaderEpoch
	// maxEnd is the highest end offset that the consumer has received.
	maxEnd kafka.Offset
	// leader and epoch are the latest that the consumer has seen. It never returns to an older epoch.
	leader kafka.BrokerID
	epoch  kafka.LeaderEpoch
	// validated is the leader epoch in which position was validated.
	validated kafka.LeaderEpoch
}

func newConsumer() *consumer {
	c := &consumer{}
	for _, name := range names() {
		c.perPartition = append(c.perPartition, &fetchState{name: name, last: kafka.NoEpoch, leader: kafka.NoLeader, epoch: kafka.NoEpoch, validated: kafka.NoEpoch})
	}
	return c
}

// act refreshes metadata or sends one request to the known leader.
func (c *consumer) act(w *World) {
	r := c.perPartition[w.read.IntN(len(c.perPartition))]
	if r.leader == kafka.NoLeader || w.read.IntN(4) == 0 {
		if leader, epoch := w.leaderBy(w.brokers[w.read.IntN(brokerCount)], r.name); leader != kafka.NoLeader && epoch >= r.epoch {
			r.leader, r.epoch = leader, epoch
		}
		return
	}
	b := w.brokers[r.leader]
	if w.read.IntN(8) == 0 {
		b = w.brokers[w.read.IntN(brokerCount)] // a former leader is still reachable at its address
	}
	p := b.partition(r.name)
	if !b.up || b.paused || p == nil || p.onAbandonedBranch() {
		return
	}
	switch {
	case r.validated != r.epoch:
		r.validate(w, p)
	case w.read.IntN(4) == 0:
		r.seekEnd(w, p)
	default:
		r.fetch(w, p)
	}
}

// validate requests the end offset of the last record's epoch from a new leader (OffsetForLeaderEpoch). Committed records must never be truncated.
func (r *fetchState) validate(w *World, p *partition) {
	if code := p.admits(r.epoch); code != errcode.None {
		return
	}
	w.event("consumer followed a leader")
	if r.last != kafka.NoEpoch {
		if epoch, end := p.log.EpochEnd(r.last); epoch != r.last || end < r.position {
			w.fail("NoConsumerGoesBack",
				"consumer read %s up to offset %d in epoch %d, but broker %d (leader epoch %d) reports that epoch %d ends at offset %d",
				r.name, r.position, r.last, p.b.id, r.epoch, epoch, end)
		}
	}
	r.validated = r.epoch
}

// seekEnd requests the end offset of the partition (ListOffsets).
func (r *fetchState) seekEnd(w *World, p *partition) {
	if code := p.admits(r.epoch); code != errcode.None {
		return
	}
	end := p.log.HighWatermark()
	if !core.EndKnown(p.leader.EpochStart(), end) {
		w.event("end offset not available yet")
		return
	}
	w.event("consumer listed the end offset")
	if end < max(r.maxEnd, r.position) {
		w.fail("NoConsumerGoesBack",
			"consumer of %s read up to offset %d and received end offset %d, but broker %d (leader epoch %d) now reports %d",
			r.name, r.position, r.maxEnd, p.b.id, r.epoch, end)
	}
	r.maxEnd = end
}

// fetch reads the next records and checks that they are committed.
func (r *fetchState) fetch(w *World, p *partition) {
	if code := p.admits(r.epoch); code != errcode.None {
		return
	}
	hw, end := p.log.HighWatermark(), p.log.LogEnd()
	if !core.InLog(r.position, p.log.LogStart(), end, hw) {
		w.fail("NoConsumerGoesBack",
			"consumer read %s up to offset %d, but broker %d (leader epoch %d) reports it out of range: log spans %d to %d, high watermark %d",
			r.name, r.position, p.b.id, r.epoch, p.log.LogStart(), end, hw)
	}
	upTo := core.ReadableTo(hw, end)
	if r.position >= upTo {
		return
	}
	known := w.oracle.logs[r.name]
	for v, err := range batch.All(p.read(r.position, upTo, 1+w.read.IntN(4<<10))) {
		if err != nil {
			w.fail("ConsistentRead", "broker %d returned a corrupt batch of %s at offset %d to a consumer: %v", p.b.id, r.name, r.position, err)
		}
		if e := entryOf(v); !known.has(e) {
			w.fail("ConsistentRead", "broker %d returned an uncommitted batch of %s to a consumer: %v", p.b.id, r.name, e)
		}
		r.position, r.last = v.EndOffset(), v.Epoch()
		w.event("consumer read")
	}
}

// admits returns the error for a consumer request with the given leader epoch, or NONE if the request is served.
func (p *partition) admits(epoch kafka.LeaderEpoch) errcode.Code {
	code := core.CheckEpoch(p.epoch, epoch)
	if code == errcode.UnknownLeaderEpoch {
		p.b.w.event("consumer reached a stale leader")
	}
	if code == errcode.None && p.leader == nil {
		code = errcode.NotLeaderOrFollower
	}
	return code
}

// has reports whether a batch is committed.
func (l *committedLog) has(e entry) bool {
	i, found := slices.BinarySearchFunc(l.batches, e.base, func(b entry, base kafka.Offset) int { return cmp.Compare(b.base, base) })
	return found && l.batches[i] == e
}

// allConsumed reports whether every consumer has read all records.
func (w *World) allConsumed() bool {
	for _, c := range w.consumers {
		for _, r := range c.perPartition {
			if r.position != w.oracle.logs[r.name].end {
				return false
			}
		}
	}
	return true
}
