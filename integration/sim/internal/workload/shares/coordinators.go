package shares

import (
	sharestate "kvorum/broker/coordinator/share/core"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/integration/sim/internal/cluster"
	"kvorum/integration/sim/internal/coordinator"
	"kvorum/protocol/errcode"
)

// broker is a broker with its in-memory share group state.
type broker struct {
	*cluster.Broker
	*coordinator.Election
	w           *Workload
	coordinator *shareCoordinator // nil unless the broker is the coordinator
	shared      []*sharePartition // the share-partitions that the broker leads
}

// Reset implements cluster.Service.
func (b *broker) Reset() {
	b.Election.Reset()
	b.coordinator, b.shared = nil, nil
}

// shareCoordinator is the in-memory share coordinator of a broker that is, or believes that it is, the leader of __share_group_state.
type shareCoordinator struct {
	b     *broker
	core  *logcore.Core
	log   coordinator.Log
	world sharestate.World
	queue []*logcore.Request
}

// Resign implements coordinator.Host.
func (b *broker) Resign() {
	k := b.coordinator
	b.w.Tracef("broker %d resigns as share coordinator in epoch %d", b.ID, k.log.Epoch)
	b.coordinator = nil
	k.core.Resign()
	for _, r := range k.queue {
		r.From.Respond(nil, errcode.NotCoordinator)
	}
}

// Elect implements coordinator.Host.
func (b *broker) Elect(log coordinator.Log) {
	b.w.Tracef("broker %d becomes share coordinator in epoch %d, unconfirmed=%t", b.ID, log.Epoch, b.Unconfirmed)
	b.w.Event("share coordinator elected")
	k := &shareCoordinator{b: b, log: log, world: sharestate.World{Updates: 3, ColdMs: 3000, PruneMs: 2000}}
	k.core = logcore.New(logcore.Options{
		New: sharestate.New, NoopRecord: sharestate.NoopRecord(), Log: log, Epoch: log.Epoch, Unconfirmed: b.Unconfirmed,
		CommitTimeoutMs: coordinator.CommitTimeoutMs, Notify: func(logcore.Note) {}, Do: func(task any) { k.checkPrune(task.(sharestate.Prune)) },
	})
	b.coordinator = k
}

// turn runs one turn of the core.
func (k *shareCoordinator) turn() {
	queue := k.queue
	k.queue, k.world.Image = nil, k.b.Image()
	k.core.Turn(logcore.Env{NowMs: k.b.w.Now, WallMs: k.b.WallClock(), World: &k.world}, queue)
}

// submitShareOp submits an operation to the broker's share coordinator. answer is called on that broker.
func (b *broker) submitShareOp(q sharestate.Op, respond func(sharestate.Result)) {
	if b.coordinator == nil {
		respond(sharestate.Result{Err: errcode.NotCoordinator.Err()})
		return
	}
	instance := b.Starts
	b.coordinator.queue = append(b.coordinator.queue, &logcore.Request{Event: sharestate.Ops{q}, From: coordinator.Caller(func(a any, code errcode.Code) {
		switch found, _ := a.([]sharestate.Result); {
		case b.Starts != instance:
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
	w, p := k.b.w, k.log.Replica
	live, end := k.core.State(), p.Log.HighWatermark()
	if live == nil || k.log.Deposed() || p.Epoch != k.log.Epoch || live.End() != end || p.Log.LogEnd() != end {
		return
	}
	w.Event("share state pruned")
	left := sharestate.New()
	for at := task.Before; at < end; at = left.End() {
		if err := coordinator.Replay(left, p.Read(at, end, 1<<20)); err != nil {
			w.Failf("LiveMatchesReplay", "failed to replay the share coordinator's log on broker %d: %v", k.b.ID, err)
		}
	}
	for _, name := range sharedNames() {
		if a, b := k.known(live, name), k.known(left, name); a != b {
			w.Failf("LiveMatchesReplay", "share coordinator on broker %d in epoch %d has this state for %s:\n%s\n"+
				"but its log from offset %d yields\n%s",
				k.b.ID, k.log.Epoch, name, a, task.Before, b)
		}
	}
}
