package sim

import (
	sharestate "kvorum/broker/coordinator/share/core"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// sharesPartition is the only partition of __share_group_state.
var sharesPartition = kafka.TopicPartition{Topic: kafka.ShareStateTopic}

// sharing is a broker's in-memory share group state.
type sharing struct {
	// shareCoordinator is nil unless the broker is the share coordinator. shareElection is a leadership change that the coordinator has not processed
	// yet.
	shareCoordinator *shareCoordinator
	shareElection    func()
	shareElectionAt  int64
	// shared holds the share-partitions that the broker leads.
	shared []*sharePartition
}

// shareCoordinator is the in-memory share coordinator of a broker that is, or believes that it is, the leader of sharesPartition.
type shareCoordinator struct {
	b     *broker
	core  *logcore.Core
	epoch kafka.LeaderEpoch
	world sharestate.World
	queue []*logcore.Request
}

// coordinateShares schedules the share coordinator's reaction to an image, as coordinate does for groups.
func (b *broker) coordinateShares(im *image.Image) {
	if !b.w.plan.Shares {
		return
	}
	rnd := b.w.shares.rnd
	b.shareElectionAt = b.w.now + rnd.Int64N(10)
	if rnd.IntN(3) == 0 {
		b.shareElectionAt += rnd.Int64N(commitTimeoutMs)
	}
	held := func() kafka.LeaderEpoch {
		if b.shareCoordinator == nil {
			return kafka.NoEpoch
		}
		return b.shareCoordinator.epoch
	}
	b.shareElection = b.electionFunc(im, sharesPartition, held, b.resignShareCoordinator, b.electShareCoordinator)
}

// applyShareElection runs the leadership change that coordinateShares scheduled.
func (b *broker) applyShareElection() {
	if b.shareElection != nil {
		b.shareElection()
		b.shareElection = nil
	}
}

func (b *broker) resignShareCoordinator() {
	k := b.shareCoordinator
	if k == nil {
		return
	}
	b.w.tracef("broker %d resigns as share coordinator in epoch %d", b.id, k.epoch)
	b.shareCoordinator = nil
	k.core.Resign()
	for _, r := range k.queue {
		r.From.Respond(nil, errcode.NotCoordinator)
	}
}

func (b *broker) electShareCoordinator(p *partition, epoch kafka.LeaderEpoch) {
	b.w.tracef("broker %d becomes share coordinator in epoch %d, unconfirmed=%t", b.id, epoch, b.unconfirmed)
	b.w.event("share coordinator elected")
	k := &shareCoordinator{b: b, epoch: epoch, world: sharestate.World{Updates: 3, ColdMs: 3000, PruneMs: 2000}}
	k.core = logcore.New(logcore.Options{
		New: sharestate.New, NoopRecord: sharestate.NoopRecord(), Log: stateLog{p, epoch}, Epoch: epoch, Unconfirmed: b.unconfirmed,
		CommitTimeoutMs: commitTimeoutMs, Notify: func(logcore.Note) {}, Do: func(task any) { k.checkPrune(task.(sharestate.Prune)) },
	})
	b.shareCoordinator = k
}

// turn runs one turn of the core.
func (k *shareCoordinator) turn() {
	queue := k.queue
	k.queue, k.world.Image = nil, k.b.replay.Image()
	k.core.Turn(logcore.Env{NowMs: k.b.w.now, WallMs: k.b.wallClock(), World: &k.world}, queue)
}

// deposed reports whether the controllers have started a later leader epoch.
func (k *shareCoordinator) deposed() bool {
	latest := partitionIn(k.b.w.oracle.latest, sharesPartition)
	return latest != nil && latest.LeaderEpoch > k.epoch
}

// submitShareOp submits an operation to the broker's share coordinator. answer is called on that broker.
func (b *broker) submitShareOp(q sharestate.Op, respond func(sharestate.Result)) {
	if b.shareCoordinator == nil {
		respond(sharestate.Result{Err: errcode.NotCoordinator.Err()})
		return
	}
	instance := b.starts
	b.shareCoordinator.queue = append(b.shareCoordinator.queue, &logcore.Request{Event: sharestate.Ops{q}, From: caller(func(a any, code errcode.Code) {
		switch found, _ := a.([]sharestate.Result); {
		case b.starts != instance:
		case code != errcode.None:
			respond(sharestate.Result{Err: code.Err()})
		default:
			respond(found[0])
		}
	})})
}

// checkPrune checks that the state of the share-partitions does not depend on the records that would be pruned. The records are not actually deleted,
// because the simulator compares logs from their beginning.
func (k *shareCoordinator) checkPrune(task sharestate.Prune) {
	w, p := k.b.w, k.b.partition(sharesPartition)
	live, end := k.core.State(), p.log.HighWatermark()
	if live == nil || k.deposed() || p.epoch != k.epoch || live.End() != end || p.log.LogEnd() != end {
		return
	}
	w.event("share state pruned")
	left := sharestate.New()
	for at := task.Before; at < end; at = left.End() {
		if err := replayAll(left, p.read(at, end, 1<<20)); err != nil {
			w.fail("LiveMatchesReplay", "failed to replay the share coordinator's log on broker %d: %v", k.b.id, err)
		}
	}
	for _, name := range sharedNames() {
		if a, b := k.known(live, name), k.known(left, name); a != b {
			w.fail("LiveMatchesReplay", "share coordinator on broker %d in epoch %d has this state for %s:\n%s\n"+
				"but its log from offset %d yields\n%s",
				k.b.id, k.epoch, name, a, task.Before, b)
		}
	}
}
