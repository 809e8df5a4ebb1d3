package mirrored

import (
	"kvorum/integration/sim/internal/sched"
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

const (
	// mirrorSteps is the number of steps with faults while the partition is mirrored, and promotedSteps the number after its promotion.
	mirrorSteps   = 300
	promotedSteps = 120
	// settleSteps is how many steps the cluster may take to reach a state.
	settleSteps = 2000
	// sealingMs is when the sealing begins. No record has this timestamp.
	sealingMs = 1 << 40
)

// plan holds the choices that apply to a whole seed.
type plan struct {
	// unclean lets the source lose records. Otherwise the destination compacts its logs while it mirrors. With both, the first record of a diverged range
	// could be gone on each side, which is a limit of the design.
	unclean bool
	// compacts and deletes enable compaction and retention at the source.
	compacts, deletes bool
	// noEpochs makes the source ignore the last fetched epoch, as an old broker does.
	noEpochs bool
	// failover seals the partition without waiting for the source.
	failover bool
	// barrier seals the partition as in a cluster with nodes of release 0.9.0.
	barrier bool
}

// world is one run.
type world struct {
	*sched.Scheduler
	plan     plan
	source   *source
	replicas [3]*replica
	// The remaining fields are the destination's metadata.
	leader *replica
	epoch  kafka.LeaderEpoch
	phase  mirror.Phase
	stored mirror.Partition
	reset  kafka.ProducerReset
	// sequences holds the next sequence number of each producer of the destination. They have the same IDs as the source's producers.
	sequences [producerCount]int32
}

// Run runs one seed.
func Run(seed uint64) sched.Result {
	w := &world{Scheduler: sched.New(seed), phase: mirror.Mirroring, epoch: kafka.NoEpoch}
	return w.Outcome(w.run)
}

func (w *world) run() {
	w.plan = plan{unclean: w.Chance(2), compacts: w.Chance(2), deletes: w.Chance(2), noEpochs: w.Chance(3), failover: w.Chance(2), barrier: w.Chance(3)}
	w.source = newSource(w)
	for id := range w.replicas {
		w.replicas[id] = newReplica(w, id)
		w.replicas[id].inSync = true
	}
	w.elect(w.replicas[0])
	for range mirrorSteps {
		w.source.step()
		w.step()
	}
	if !w.plan.failover {
		w.source.commitAll()
		w.settle("CatchesUp", func() bool {
			return w.leader.mirror.Following() && w.leader.log.HighWatermark() == w.source.log.LogEnd() && w.leader.verifiedIn == w.source.epoch
		})
		w.checkCopy(w.leader)
	}
	w.phase = mirror.Sealing
	w.settle("Promotes", func() bool { return w.phase == mirror.Promoted })
	for range promotedSteps {
		w.step()
	}
	w.Healing = true
	w.settle("Replicates", w.replicated)
}

func (w *world) step() {
	w.Step++
	w.Now += 10
	if !w.Healing {
		w.injectFault()
	}
	w.operate()
	for _, r := range w.replicas {
		r.step()
	}
}

// settle runs until a condition holds.
func (w *world) settle(invariant string, done func() bool) {
	for range settleSteps {
		if done() {
			return
		}
		w.step()
	}
	stop, _ := w.leader.mirror.Stopped()
	w.Failf(invariant, "the leader has offsets %d to %d with high watermark %d, and the source ends at %d; stop: %+v",
		w.leader.log.LogStart(), w.leader.log.LogEnd(), w.leader.log.HighWatermark(), w.source.log.LogEnd(), stop)
}

// elect starts a new leader epoch.
func (w *world) elect(leader *replica) {
	w.leader = leader
	w.epoch++
	w.Tracef("replica %d leads epoch %d from offset %d", leader.id, w.epoch, leader.log.LogEnd())
	for _, r := range w.replicas {
		r.assumeRole()
	}
}

func (w *world) injectFault() {
	r := w.replicas[w.Rand.IntN(len(w.replicas))]
	switch {
	case w.Chance(25) && r.inSync:
		w.Event("election while " + string(w.phase))
		w.elect(r)
	case w.Chance(40):
		w.Event("replica restarted")
		if r.open(); r == w.leader {
			w.elect(r)
		}
	case w.Chance(40) && r != w.leader:
		w.Event("replica replaced")
		*r = *newReplica(w, r.id)
		r.assumeRole()
	case w.Chance(20) && (!w.plan.unclean || w.phase == mirror.Promoted):
		w.Event("destination compacted")
		w.compact(r.log)
	case w.Chance(60) && w.phase == mirror.Mirroring:
		w.Event("source unreachable")
		w.source.downUntil = w.Step + w.Rand.IntN(40)
	}
}

// operate resumes a stopped partition, as an operator would.
func (w *world) operate() {
	stop, stopped := w.leader.mirror.Stopped()
	if !stopped || w.phase != mirror.Mirroring || !w.Chance(10) {
		return
	}
	w.Tracef("the operator sees: %s", stop.Reason)
	switch stop.State {
	case mirror.StateGap:
		w.Event("gap accepted")
		w.stored.AcceptGapAt = new(w.leader.log.LogEnd())
		w.leader.startMirroring()
	case mirror.StateDiverged:
		if !w.source.lostRecords {
			w.Failf("NoFalseDivergence", "%s", stop.Reason)
		}
		w.Event("divergence truncated")
		w.stored = mirror.Partition{Truncate: &mirror.Truncation{Offset: stop.DivergedAt, LeaderEpoch: w.epoch + 1}}
		w.elect(w.leader)
	default:
		w.Failf("NoInvalidBatch", "%s", stop.Reason)
	}
}

// must ends the run on an error from a log, because no simulated fault causes one.
func (w *world) must(err error) {
	if err != nil {
		w.Failf("NoStorageError", "%v", err)
	}
}
