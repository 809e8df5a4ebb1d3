package balancer

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/balance"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	api "kvorum/protocol/balancer"
	"kvorum/quorum/controller"
)

// ending is how and why a move ends.
type ending struct {
	outcome api.Outcome
	cause   string
	// pinned keeps the partition out of the next plans, which would otherwise repeat the move.
	pinned bool
}

var completed = ending{outcome: api.OutcomeCompleted}

// endMoves cleans up after the moves that have ended, and cancels those that must not continue. It compares each entry with its partition, so it gives
// the same result on a new active controller.
func (b *Balancer) endMoves() {
	for _, m := range b.stored.moves.Entries {
		if !b.mayWrite() {
			return
		}
		switch part := b.partition(m.Key); {
		case part == nil:
			b.end(m, ending{outcome: api.OutcomeAbandoned, cause: "the topic was deleted"}, nil)
		case !hasTarget(part, m.Value.To):
			b.end(m, ending{outcome: api.OutcomeAbandoned, cause: "an operator canceled or replaced the reassignment", pinned: true}, nil)
		case !part.Reassigning():
			b.end(m, completed, b.electionAfter(m))
		default:
			b.cancelIfNeeded(m, part)
		}
	}
}

// hasTarget reports whether a partition has the given replicas once its reassignment, if any, is complete.
func hasTarget(part *image.Partition, target []kafka.BrokerID) bool {
	return len(part.Replicas) == len(target)+len(part.Removing) && slices.Equal(part.Replicas[:len(target)], target)
}

// electionAfter returns the records that make the new preferred replica of a completed move the leader.
func (b *Balancer) electionAfter(m move) []record.Message {
	first := m.Value.To[0]
	if first == m.Value.From[0] || b.stored.isDraining(first) || balancerstate.Maintenances.Has(b.in.Image, first) {
		return nil
	}
	return controller.Reorder(b.in, controller.PartitionKey(m.Key), m.Value.To, true)
}

// cancelIfNeeded ends a reassignment that must not continue or cannot complete. If controller.SettleMove finds that unsafe, the reassignment
// continues, and a later step tries again.
func (b *Balancer) cancelIfNeeded(m move, part *image.Partition) {
	sinceMs := cmp.Or(b.cancelingMs[m.Key], b.in.NowMs)
	delete(b.cancelingMs, m.Key)
	e := b.reasonToCancel(m, part)
	if e.cause == "" {
		return
	}
	replicas := b.replicasAfterCanceling(&m.Value, part)
	records, settlement := controller.SettleMove(b.in, controller.PartitionKey(m.Key), replicas, sinceMs)
	if settlement == controller.SettlementUnconfirmed {
		b.cancelingMs[m.Key] = sinceMs
	}
	if settlement != controller.Settled {
		return
	}
	if e.outcome = api.OutcomeCanceled; !slices.ContainsFunc(replicas, func(id kafka.BrokerID) bool { return removes(&m.Value, id) }) {
		e = completed
	}
	b.end(m, e, records)
}

func (b *Balancer) reasonToCancel(m move, part *image.Partition) ending {
	if !b.stored.drains(&m.Value) {
		if balance.Goal(m.Value.Goal) == balance.Drain {
			return ending{cause: "the decommission was canceled"}
		}
		if !b.settings.auto() {
			return ending{cause: "kvorum.balancer.mode is " + b.settings.Mode}
		}
	}
	if p := b.progress[m.Key]; p.usage > b.settings.cancelLimit() && !slices.Contains(part.ISR, p.fullest) {
		return ending{cause: fmt.Sprintf("a disk of broker %d would be %.0f%% full", p.fullest, 100*p.usage), pinned: true}
	}
	var awaited []kafka.BrokerID
	for _, id := range m.Value.To {
		switch isNew := adds(&m.Value, id); {
		case isNew && b.stored.isDraining(id):
			return ending{cause: fmt.Sprintf("broker %d is being decommissioned", id)}
		case slices.Contains(part.ISR, id):
		case isNew && b.isLost(id):
			return ending{cause: fmt.Sprintf("broker %d is lost", id)}
		case isNew && b.in.Faults.Disks[id].OutOfSpace():
			return ending{cause: fmt.Sprintf("broker %d is out of disk space", id), pinned: true}
		case b.isOffline(part, id) && (isNew || !b.lostWithDir(part, id)):
			return ending{cause: fmt.Sprintf("the replica's log directory on broker %d is offline", id), pinned: true}
		default:
			awaited = append(awaited, id)
		}
	}
	// A reassignment completes only when all of its target is in sync, including the replicas that stay.
	if len(awaited) > 0 && !slices.ContainsFunc(awaited, func(id kafka.BrokerID) bool { return !b.isGone(part, id) }) {
		if b.lostWithDir(part, awaited[0]) {
			return ending{cause: fmt.Sprintf("a log directory of broker %d has failed", awaited[0])}
		}
		return ending{cause: fmt.Sprintf("broker %d is lost", awaited[0])}
	}
	// If an election has put the target in sync, the reassignment completes when an old replica rejoins the ISR.
	mayRejoin := func(id kafka.BrokerID) bool { return !b.isLost(id) && !b.isOffline(part, id) }
	if len(awaited) == 0 && !slices.ContainsFunc(m.Value.Removed(), mayRejoin) {
		return ending{cause: "the old replicas are lost"}
	}
	return ending{}
}

// isOffline reports whether a registered broker no longer has the log directory of its replica.
func (b *Balancer) isOffline(part *image.Partition, id kafka.BrokerID) bool {
	broker := b.in.Image.Broker(id)
	return broker != nil && !broker.HasDirectory(part.Directory(id))
}

// replicasAfterCanceling returns the original replicas of a move, except that new replicas that are in sync replace those that will not return.
// If there is a choice, it takes the new replica in the emptiest rack.
func (b *Balancer) replicasAfterCanceling(m *balancerstate.Move, part *image.Partition) []kafka.BrokerID {
	replicas := slices.Clone(m.From)
	rack := func(id kafka.BrokerID) string { return rackOf(b.in.Image.Broker(id)) }
	spare := slices.DeleteFunc(m.Added(), func(id kafka.BrokerID) bool { return !slices.Contains(part.ISR, id) })
	for _, id := range slices.Concat(m.Removed(), m.From) {
		i := slices.Index(replicas, id)
		if i < 0 || len(spare) == 0 || slices.Contains(part.ISR, id) {
			continue
		}
		if b.isGone(part, id) || b.isOffline(part, id) {
			others := slices.DeleteFunc(slices.Clone(replicas), func(other kafka.BrokerID) bool { return other == id || b.isGone(part, other) })
			replicas[i] = slices.MinFunc(spare, func(x, y kafka.BrokerID) int {
				return balance.RackPeers(others, x, rack) - balance.RackPeers(others, y, rack)
			})
			spare = slices.DeleteFunc(spare, func(other kafka.BrokerID) bool { return other == replicas[i] })
		}
	}
	return replicas
}

// end removes a move's entry and throttles, atomically with the given changes to its partition.
func (b *Balancer) end(m move, e ending, changes []record.Message) {
	others := slices.DeleteFunc(slices.Clone(b.stored.moves.Entries), func(other move) bool { return other.Key == m.Key })
	throttles, _ := b.throttleChanges(others, &m.Value)
	if !b.write(m.Value.Goal, kmsg.AlterPartitionAssignments, append(slices.Concat(changes, throttles), balancerstate.Moves.Delete(m.Key))) {
		return
	}
	if total := progressIn(b.progress, m).total; total != api.Unknown {
		m.Value.Bytes = total
	}
	delete(b.progress, m.Key)
	delete(b.cancelingMs, m.Key)
	b.recordEnd(m, e)
	if e.pinned {
		b.pins.add(pin{partitions: []statetable.Partition{m.Key}, atMs: b.in.NowMs, frozen: true}, b.settings.pinMs())
	}
	if e.outcome != api.OutcomeCompleted {
		b.invalidatePlan(b.settings.replanMs()) // the plan counted on the move
	}
	b.startSoon()
	b.replanIfDone()
}

// recordEnd counts, logs and remembers a move that has ended.
func (b *Balancer) recordEnd(m move, e ending) {
	v := m.Value
	ended := api.Ended{Move: describeMove(m.Key, v), StartedMs: v.StartedMs, EndedMs: b.in.WallMs(), Outcome: e.outcome, Cause: e.cause}
	b.recent, b.view = append([]api.Ended{ended}, b.recent[:min(len(b.recent), api.MaxRecent-1)]...), nil
	switch e.outcome {
	case api.OutcomeCompleted:
		b.counters.MovesCompleted++
		b.counters.BytesMoved += max(v.Bytes, 0)
		b.advancedMs = b.in.NowMs
		if copies(&v) {
			b.history.recordDeparture(b.in.NowMs, v.Removed())
			b.departures.add(pin{partitions: []statetable.Partition{m.Key}, atMs: b.in.NowMs, brokers: v.Removed()}, b.settings.pinMs())
		}
		b.logMove("balancer: move completed", m)
	case api.OutcomeCanceled:
		b.counters.MovesCanceled++
		b.logMove("balancer: move canceled", m, "reason", e.cause)
	default:
		b.counters.MovesAbandoned++
		b.logMove("balancer: move abandoned", m, "reason", e.cause)
	}
}

// logMove logs an event of a move. The node rate limits its log for each value of the attribute "partition", so a large plan loses no lines.
func (b *Balancer) logMove(message string, m move, attrs ...any) {
	name := kafka.TopicPartition{Topic: m.Value.Topic, Partition: m.Key.Partition}
	b.loop.Info(message, append([]any{"partition", name.String(), "from", m.Value.From, "to", m.Value.To, "goal", m.Value.Goal}, attrs...)...)
}
