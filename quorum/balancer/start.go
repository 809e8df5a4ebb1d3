package balancer

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/balance"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/image"
	"kvorum/quorum/controller"
)

const (
	// lookahead is the number of planned moves among which a step looks for moves whose brokers are not busy.
	lookahead = 2048
	// maxChecksPerStep limits the planned moves that a step compares with the image.
	maxChecksPerStep = 128
)

// plan holds the planned moves that have not started. The elements of its slices are never overwritten, so a copy can be read off the loop.
type plan struct {
	// waiting and rest hold the moves in order. waiting holds those that were skipped because their brokers were busy.
	waiting, rest []*plannedMove
	// deferred holds the moves that were unsafe to start. The next evaluation plans them again. obstacle explains the first of them.
	deferred []*plannedMove
	obstacle string
	// startAtMs is when to look for moves that can start, or 0 if nothing has changed since the last attempt. startedMs is when a move last started.
	startAtMs, startedMs int64
}

// startSoon schedules an attempt to start moves.
func (b *Balancer) startSoon() {
	if p := &b.plan; len(p.waiting)+len(p.rest) > 0 {
		p.startAtMs = max(b.in.NowMs, p.startedMs+b.startPauseMs())
	}
}

// outranks reports whether a plan that has begun should continue rather than give way to a later one. The planner aims well inside its tolerance, so a
// later plan would stop at the edge, and would see half of an exchange as an imbalance. Only another urgent goal takes over.
func (p *plan) outranks(later []*plannedMove) bool {
	next := p.waiting
	if len(next) == 0 {
		next = p.rest
	}
	if p.startedMs == 0 || len(next) == 0 {
		return false
	}
	return len(later) == 0 || later[0].Goal == next[0].Goal || !isUrgent(balance.Goal(later[0].Goal))
}

// isUrgent reports whether a goal protects data or drains a broker. The other goals distribute load.
func isUrgent(g balance.Goal) bool {
	return g == balance.ReplicationFactor || g == balance.RackPlacement || g == balance.Drain || g == balance.DiskUsage
}

func (p *plan) len() int { return len(p.waiting) + len(p.rest) + len(p.deferred) }

// startMoves starts the planned moves that the limits allow.
func (b *Balancer) startMoves() {
	p := &b.plan
	if p.startAtMs == 0 || b.in.NowMs < p.startAtMs {
		return
	}
	p.startAtMs = 0
	// A plan that is being computed would not know of moves that start now. Its result triggers the next attempt.
	if t := b.schedule.running; t != nil && t.planning != nil || !b.acts() || !b.evaluationIsCurrent() || len(b.assessment.holds) > 0 {
		return
	}
	more := min(max(lookahead-len(p.waiting), 0), len(p.rest))
	candidates := slices.Concat(p.waiting, p.rest[:more])
	p.waiting, p.rest, b.view = make([]*plannedMove, 0, len(candidates)), p.rest[more:], nil
	used, checks, starts := b.usedSlots(), 0, 0
	for _, m := range candidates {
		if checks >= maxChecksPerStep || starts >= b.startsPerStep() || b.writes >= maxWritesPerStep || !b.hasSlot(m, &used) {
			p.waiting = append(p.waiting, m)
			continue
		}
		checks++
		if obstacle := b.start(m); obstacle != "" {
			p.postpone(m, obstacle)
			continue
		}
		if starts++; copies(&m.Move) {
			used.occupy(&m.Move, m.source, false)
		}
	}
	if checks > 0 || b.writes >= maxWritesPerStep {
		p.startedMs = b.in.NowMs
		b.startSoon()
	}
	if checks > 0 && len(p.deferred) == 0 {
		b.replanIfDone()
	}
}

func (p *plan) postpone(m *plannedMove, obstacle string) {
	if p.deferred = append(p.deferred, m); p.obstacle == "" {
		p.obstacle = fmt.Sprintf("%s-%d cannot move yet: %s", m.Topic, m.key.Partition, obstacle)
	}
}

// replanIfDone schedules an evaluation once the plan has run, so that a decommission or the next stage of a plan does not wait for the interval.
func (b *Balancer) replanIfDone() {
	if len(b.plan.waiting)+len(b.plan.rest)+len(b.stored.moves.Entries) == 0 {
		b.evaluateWithin(b.settings.replanMs())
	}
}

// copies reports whether a move creates a replica. Otherwise it only changes the preferred leader.
func copies(m *balancerstate.Move) bool {
	return slices.ContainsFunc(m.To, func(id kafka.BrokerID) bool { return adds(m, id) })
}

// start starts a move, or explains why it cannot. The entry, the throttles and the reassignment are one atomic write.
func (b *Balancer) start(m *plannedMove) (obstacle string) {
	if obstacle := b.obstacleTo(m); obstacle != "" {
		return obstacle
	}
	const writeFailed = "the metadata records could not be written"
	started := move{Key: m.key, Value: m.Move}
	started.Value.StartedMs = b.in.WallMs()
	if !copies(&m.Move) {
		if !b.write(m.Goal, kmsg.AlterPartitionAssignments, controller.Reorder(b.in, controller.PartitionKey(m.key), m.To, true)) {
			return writeFailed
		}
		b.noteStart()
		b.recordEnd(started, completed)
		return ""
	}
	b.progress[m.key] = newProgress(started.Value, m.produceRate)
	throttles, fits := b.throttleChanges(append(slices.Clip(b.stored.moves.Entries), started), &m.Move)
	records := slices.Concat(throttles, controller.BeginMove(b.in, controller.PartitionKey(m.key), m.To))
	if !fits || !b.write(m.Goal, kmsg.AlterPartitionAssignments, append(records, balancerstate.Moves.Put(m.key, started.Value))) {
		delete(b.progress, m.key)
		if !fits {
			return "the topic's lists of throttled replicas are too long"
		}
		return writeFailed
	}
	b.noteStart()
	b.logMove("balancer: move started", started, "reason", m.Reason)
	return ""
}

// obstacleTo checks a planned move against the current image and the latest loads. It returns "" if the move may start.
func (b *Balancer) obstacleTo(m *plannedMove) string {
	part := b.partition(m.key)
	switch {
	case part == nil || part.Reassigning() || !slices.Equal(part.Replicas, m.From) || balancerstate.Moves.Has(b.in.Image, m.key):
		return "its replicas have changed since the evaluation"
	case part.Leader == kafka.NoLeader || part.Recovery != image.Recovered:
		return "it has no leader that is ready to serve"
	}
	impaired := b.impairedBrokers()
	for i, id := range m.To {
		broker := b.in.Image.Broker(id)
		switch {
		case adds(&m.Move, id):
			if !broker.Active() || !controller.AcceptsReplicas(b.in.Image, broker) || slices.Contains(impaired, id) || isSilent(b.loads, id) ||
				risksDuplicates(b.loads[id]) {
				return fmt.Sprintf("broker %d cannot receive replicas", id)
			}
			if !b.hasRoom(id, m) {
				return fmt.Sprintf("broker %d has too little disk space", id)
			}
		case slices.Contains(part.ISR, id), planted.Is(planted.DropLastInSyncReplica) && copies(&m.Move):
		case copies(&m.Move) && b.isGone(part, id), !copies(&m.Move) && i > 0:
			// Such a replica does not keep the move from ending.
		default:
			return fmt.Sprintf("its replica on broker %d is not in sync", id)
		}
	}
	return ""
}

// isGone reports whether the replica on a broker is offline and not expected to return.
func (b *Balancer) isGone(part *image.Partition, id kafka.BrokerID) bool {
	return b.isLost(id) || b.lostWithDir(part, id) || b.stored.isDraining(id) && !b.in.Image.Broker(id).Active()
}

// impairedBrokers returns the brokers that have a confirmed fault.
func (b *Balancer) impairedBrokers() []kafka.BrokerID {
	return slices.AppendSeq(slices.Collect(maps.Keys(b.in.Faults.Disks)), maps.Keys(b.in.Faults.Isolated))
}

// hasRoom reports whether a replica fits on a broker together with the replicas that are on their way there. The broker chooses the log directory, so
// the replica must fit into each one.
func (b *Balancer) hasRoom(id kafka.BrokerID, planned *plannedMove) bool {
	bytes, limit := planned.replicaBytes, b.settings.threshold()
	gone := func(removed kafka.BrokerID) bool { return b.isGone(b.partition(planned.key), removed) }
	if b.stored.drains(&planned.Move) || slices.ContainsFunc(planned.Removed(), gone) {
		limit = b.settings.fillLimit()
	}
	for _, m := range b.stored.moves.Entries {
		if adds(&m.Value, id) {
			bytes += max(progressIn(b.progress, m).left(), 0) / int64(len(m.Value.Added()))
		}
	}
	for _, d := range b.loads[id].Dirs {
		if !d.Cordoned && usageWith(d, bytes) > limit {
			return false
		}
	}
	return true
}
