// Package coordinator is the simulated counterpart of the shell in broker/coordinator/statelog. The group, transaction and share group workloads use
// it to run a production coordinator on a replica of package cluster.
package coordinator

import (
	"math/rand/v2"

	"kvorum/integration/sim/internal/cluster"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// CommitTimeoutMs is offsets.commit.timeout.ms and its counterparts. It is shorter than the client timeout.
const CommitTimeoutMs = 600

// Host starts and stops one kind of coordinator on one broker.
type Host interface {
	// Elect starts a coordinator on a log.
	Elect(Log)
	// Resign stops the coordinator that Elect started.
	Resign()
}

// Election makes a coordinator follow the leadership of its partition after a random delay. As with real goroutines, a coordinator can therefore
// still run after its broker has become a follower. Election implements cluster.Service.
type Election struct {
	w      *cluster.World
	broker *cluster.Broker
	name   kafka.TopicPartition
	rnd    *rand.Rand
	host   Host

	epoch   kafka.LeaderEpoch // the epoch of the running coordinator, or kafka.NoEpoch
	pending *image.Partition  // the state that the coordinator has yet to react to, or nil
	dueMs   int64
}

// NewElection returns the election of a partition's coordinator on a broker. It draws its delays from rnd.
func NewElection(w *cluster.World, b *cluster.Broker, name kafka.TopicPartition, rnd *rand.Rand, host Host) *Election {
	return &Election{w: w, broker: b, name: name, rnd: rnd, host: host, epoch: kafka.NoEpoch}
}

// Reset forgets the running coordinator without making it resign, because its process has exited.
func (e *Election) Reset() { e.epoch, e.pending = kafka.NoEpoch, nil }

// ScheduleElection schedules the reaction to an image that the broker's replicas have already applied.
func (e *Election) ScheduleElection(im *image.Image) {
	e.dueMs = e.w.Now + e.rnd.Int64N(10)
	if e.rnd.IntN(3) == 0 { // the broker is busy with other partitions
		e.dueMs += e.rnd.Int64N(CommitTimeoutMs)
	}
	if e.broker.Replica(e.name) != nil || e.epoch != kafka.NoEpoch { // a reassignment may have removed the coordinator's replica
		e.pending = cluster.PartitionIn(im, e.name)
	}
}

// DelayElection makes the scheduled reaction due in ms milliseconds.
func (e *Election) DelayElection(ms int64) { e.dueMs = e.w.Now + ms }

// ApplyDueElection calls ApplyElection if the delay has passed.
func (e *Election) ApplyDueElection() {
	if e.w.Now >= e.dueMs {
		e.ApplyElection()
	}
}

// ApplyElection makes the coordinator resign or take over, if the scheduled image requires it.
func (e *Election) ApplyElection() {
	switch state := e.pending; {
	case state == nil:
	case state.Leader != e.broker.ID && e.epoch <= state.LeaderEpoch:
		e.resign()
	case state.Leader == e.broker.ID && e.epoch < state.LeaderEpoch:
		e.resign()
		e.epoch = state.LeaderEpoch
		e.host.Elect(Log{w: e.w, Replica: e.broker.Replica(e.name), Epoch: e.epoch})
	}
	e.pending = nil
}

func (e *Election) resign() {
	if e.epoch != kafka.NoEpoch {
		e.epoch = kafka.NoEpoch
		e.host.Resign()
	}
}
