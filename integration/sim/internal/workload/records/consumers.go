package records

import (
	"kvorum/broker/replica/core"
	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/history"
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
	for _, name := range cluster.DataPartitions() {
		c.perPartition = append(c.perPartition, &fetchState{name: name, last: kafka.NoEpoch, leader: kafka.NoLeader, epoch: kafka.NoEpoch, validated: kafka.NoEpoch})
	}
	return c
}

// act refreshes metadata or sends one request to the known leader.
func (c *consumer) act(w *Workload) {
	r := c.perPartition[w.rnd.IntN(len(c.perPartition))]
	if r.leader == kafka.NoLeader || w.rnd.IntN(4) == 0 {
		leader, epoch := w.Brokers[w.rnd.IntN(len(w.Brokers))].LeaderOf(r.name)
		if leader != kafka.NoLeader && (epoch >= r.epoch || w.EpochLost(r.name, r.epoch)) {
			r.leader, r.epoch = leader, epoch
		}
		return
	}
	b := w.Brokers[r.leader]
	if w.rnd.IntN(8) == 0 {
		b = w.Brokers[w.rnd.IntN(len(w.Brokers))] // a former leader is still reachable at its address
	}
	p := b.Replica(r.name)
	if !b.Running() || p == nil || p.OnAbandonedBranch() {
		return
	}
	switch {
	case r.validated != r.epoch:
		r.validate(w, p)
	case w.rnd.IntN(4) == 0:
		r.seekEnd(w, p)
	default:
		r.fetch(w, p)
	}
}

// validate requests the end offset of the last record's epoch from a new leader (OffsetForLeaderEpoch). Committed records must never be truncated.
func (r *fetchState) validate(w *Workload, p *cluster.Replica) {
	if code := w.admits(p, r.epoch); code != errcode.None {
		return
	}
	w.Event("consumer followed a leader")
	if r.last != kafka.NoEpoch {
		if epoch, end := p.Log.Epochs().End(r.last); epoch != r.last || end < r.position {
			w.Failf("NoConsumerGoesBack",
				"consumer read %s up to offset %d in epoch %d, but broker %d (leader epoch %d) reports that epoch %d ends at offset %d",
				r.name, r.position, r.last, p.Broker.ID, r.epoch, epoch, end)
		}
	}
	r.validated = r.epoch
}

// seekEnd requests the end offset of the partition (ListOffsets).
func (r *fetchState) seekEnd(w *Workload, p *cluster.Replica) {
	if code := w.admits(p, r.epoch); code != errcode.None {
		return
	}
	end := p.Log.HighWatermark()
	if !core.EndKnown(p.Leader.EpochStart(), end) {
		w.Event("end offset not available yet")
		return
	}
	w.Event("consumer listed the end offset")
	if end < max(r.maxEnd, r.position) {
		w.Failf("NoConsumerGoesBack",
			"consumer of %s read up to offset %d and received end offset %d, but broker %d (leader epoch %d) now reports %d",
			r.name, r.position, r.maxEnd, p.Broker.ID, r.epoch, end)
	}
	r.maxEnd = end
}

// fetch reads the next records and checks that they are committed.
func (r *fetchState) fetch(w *Workload, p *cluster.Replica) {
	if code := w.admits(p, r.epoch); code != errcode.None {
		return
	}
	hw, end := p.Log.HighWatermark(), p.Log.LogEnd()
	if !core.InLog(r.position, p.Log.LogStart(), end, hw) {
		w.Failf("NoConsumerGoesBack",
			"consumer read %s up to offset %d, but broker %d (leader epoch %d) reports it out of range: log spans %d to %d, high watermark %d",
			r.name, r.position, p.Broker.ID, r.epoch, p.Log.LogStart(), end, hw)
	}
	upTo := core.ReadableTo(hw, end)
	if r.position >= upTo {
		return
	}
	known := w.Committed(r.name)
	for v, err := range batch.All(p.Read(r.position, upTo, 1+w.rnd.IntN(4<<10))) {
		if err != nil {
			w.Failf("ConsistentRead", "broker %d returned a corrupt batch of %s at offset %d to a consumer: %v", p.Broker.ID, r.name, r.position, err)
		}
		if e := history.BatchOf(v); !known.Has(e) {
			w.Failf("ConsistentRead", "broker %d returned an uncommitted batch of %s to a consumer: %v", p.Broker.ID, r.name, e)
		}
		r.position, r.last = v.EndOffset(), v.Epoch()
		w.Event("consumer read")
	}
}

// admits returns the error for a consumer request with the given leader epoch, or NONE if the request is served.
func (w *Workload) admits(p *cluster.Replica, epoch kafka.LeaderEpoch) errcode.Code {
	code := core.CheckEpoch(p.Epoch, epoch)
	if code == errcode.UnknownLeaderEpoch {
		w.Event("consumer reached a stale leader")
	}
	if code == errcode.None && p.Leader == nil {
		code = errcode.NotLeaderOrFollower
	}
	return code
}
