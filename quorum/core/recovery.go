package core

import (
	"maps"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errors"
	"kvorum/quorum/controller"
)

// Unclean recovery (docs/internals/design/0009-unclean-recovery.md): partitions that no decision
// could give a leader are looked at in rounds. A round asks every broker that has one of
// their replicas, once, and ends when all have answered or failed to; then
// controller.RecoverLeaders elects by what was told in this round, and by nothing older.

const (
	// maxRecoveries bounds the partitions of a round.
	maxRecoveries = 1000
	// minRecoveryPauseMs and maxRecoveryPauseMs bound the time until a partition is looked
	// at again for which a round was not enough: a quarter of what it has waited. The first
	// of them is what a broker takes to learn that the partition has no leader.
	minRecoveryPauseMs, maxRecoveryPauseMs = 100, 30_000
)

// recoveries is owned by the core. The zero value has none.
type recoveries struct {
	// waiting are looked at when they are due, dueMs is when the first is, 0 if there is
	// none; known are they and those of the round.
	waiting []waitingRecovery
	dueMs   int64
	known   map[controller.PartitionKey]struct{}
	// held are requests that cannot be decided before a round has asked for wanted.
	held   []Request
	wanted []controller.PartitionKey
	// heldDueMs is when the round for the held requests begins.
	heldDueMs int64

	// The round: its number, which no later one has, what it is for, and who has not
	// answered. logs is nil between rounds.
	number  uint64
	round   []controller.Recovery
	asked   []Request
	awaited map[kafka.BrokerID]struct{}
	logs    controller.LogEnds
	// silent are the brokers whose reports were missing in the last round. The slice is published and never modified.
	silent []kafka.BrokerID
	// mute are the brokers of which the log says that they do not answer.
	mute map[kafka.BrokerID]struct{}
}

type waitingRecovery struct {
	controller.Recovery
	dueMs int64
}

// begin takes partitions in that a decision has named.
func (r *recoveries) begin(nowMs int64, keys []controller.PartitionKey) {
	for _, key := range keys {
		if _, known := r.known[key]; known {
			continue
		}
		if r.known == nil {
			r.known = map[controller.PartitionKey]struct{}{}
		}
		r.known[key] = struct{}{}
		r.wait(controller.Recovery{PartitionKey: key, SinceMs: nowMs}, nowMs)
	}
}

func (r *recoveries) wait(w controller.Recovery, dueMs int64) {
	r.waiting = append(r.waiting, waitingRecovery{w, dueMs})
	if r.dueMs == 0 || dueMs < r.dueMs {
		r.dueMs = dueMs
	}
}

// hold keeps a request until the next round, which begins at dueMs at the latest, has asked for keys.
func (r *recoveries) hold(ev Request, keys []controller.PartitionKey, dueMs int64) {
	if len(r.held) == 0 || dueMs < r.heldDueMs {
		r.heldDueMs = dueMs
	}
	r.held, r.wanted = append(r.held, ev), append(r.wanted, keys...)
}

// requests counts those that are kept.
func (r *recoveries) requests() int { return len(r.held) + len(r.asked) }

// due takes out what is due, and what else is to be asked for.
func (r *recoveries) due(nowMs int64) (keys []controller.PartitionKey) {
	r.asked, r.held, keys, r.wanted = r.held, nil, r.wanted, nil
	rest := r.waiting[:0]
	r.dueMs = 0
	for _, w := range r.waiting {
		if w.dueMs <= nowMs && len(r.round) < maxRecoveries {
			r.round, keys = append(r.round, w.Recovery), append(keys, w.PartitionKey)
			continue
		}
		rest = append(rest, w)
		if r.dueMs == 0 || w.dueMs < r.dueMs {
			r.dueMs = w.dueMs
		}
	}
	r.waiting = rest
	return keys
}

// nextMs is when there is a round to begin, 0 if only an event can tell.
func (r *recoveries) nextMs() int64 {
	if r.logs != nil {
		return 0
	}
	if len(r.held) > 0 && (r.dueMs == 0 || r.heldDueMs < r.dueMs) {
		return r.heldDueMs
	}
	return r.dueMs
}

// recover ends a round that has all answers, and begins the next one.
func (c *Core) recover() {
	r := &c.recoveries
	if c.role != active || c.transaction != nil || c.bytes > c.limits.pendingBytes || len(r.awaited) > 0 {
		return
	}
	if r.logs != nil {
		c.endRound()
	}
	if due := r.nextMs(); due == 0 || c.now < due {
		return
	}
	r.number++
	r.logs, r.awaited = controller.LogEnds{}, map[kafka.BrokerID]struct{}{}
	ask := controller.ReplicasToAsk(c.input(controller.Caller{}), r.due(c.now))
	for _, id := range slices.Sorted(maps.Keys(ask)) { // the same events, the same effects
		r.awaited[id] = struct{}{}
		c.out.LogQueries = append(c.out.LogQueries, LogQuery{
			Broker: id, Round: r.number, Endpoints: c.openEndpoints(id), Partitions: ask[id],
		})
	}
	if len(ask) == 0 {
		c.endRound()
	}
}

// openEndpoints are those of a broker that take requests of this node: without TLS or a
// login, or at the inter-broker listener, which is the first.
func (c *Core) openEndpoints(id kafka.BrokerID) []image.Endpoint {
	all := probeEndpoints(c.pending.Broker(id).Endpoints, c.cfg.InterBrokerListener, c.cfg.EntersInterBroker)
	return slices.DeleteFunc(all, func(e image.Endpoint) bool {
		return e.At().Security != kafka.Plaintext && !(c.cfg.EntersInterBroker && e.Name == c.cfg.InterBrokerListener)
	})
}

// endRound decides the requests that have waited for what was told, and elects by it.
func (c *Core) endRound() {
	r := &c.recoveries
	round, asked, logs := r.round, r.asked, r.logs
	r.round, r.asked, r.logs = nil, nil, nil
	for _, ev := range asked {
		in := c.input(ev.Caller)
		keys := controller.LogsWanted(in, ev.Body)
		// A broker that has just started may need a moment to report, and it may hold the best log.
		if in.Logs = logs; c.now < ev.reportsDueMs && controller.ReportsMissing(in, keys) {
			r.hold(ev, keys, c.now+minRecoveryPauseMs)
			continue
		}
		ev.logs = logs
		c.stepRequest(ev)
	}
	in := c.input(controller.Caller{})
	in.Logs = logs
	d, again := controller.RecoverLeaders(in, round)
	for _, w := range round {
		delete(r.known, w.PartitionKey)
	}
	var silent []kafka.BrokerID
	for _, w := range again {
		silent = append(silent, w.Silent...)
		r.known[w.PartitionKey] = struct{}{}
		r.wait(w, c.now+min(max((c.now-w.SinceMs)/4, minRecoveryPauseMs), maxRecoveryPauseMs))
	}
	slices.Sort(silent)
	if silent = slices.Compact(silent); len(round) > 0 && !slices.Equal(silent, r.silent) {
		r.silent, c.changed = silent, true
	}
	if err := c.apply(d); err != nil {
		c.note(true, "unclean recovery: %v", err)
	} else if n := len(d.Records); n > 0 {
		c.note(true, "unclean recovery: elected the replica with the best log for %d partitions that had no eligible replica", n)
	}
	if len(r.known) == 0 {
		r.mute = nil
	}
}

func (c *Core) stepLogsTold(ev LogsTold) {
	r := &c.recoveries
	if _, awaited := r.awaited[ev.Broker]; !awaited || ev.Round != r.number {
		return // of a round that is over, or of another time as the active controller
	}
	delete(r.awaited, ev.Broker)
	for key, end := range ev.Logs {
		if r.logs[key] == nil {
			r.logs[key] = map[kafka.BrokerID]controller.LogEnd{}
		}
		r.logs[key][ev.Broker] = end
	}
	if _, noted := r.mute[ev.Broker]; ev.Problem == "" || noted {
		return
	}
	if r.mute == nil {
		r.mute = map[kafka.BrokerID]struct{}{}
	}
	r.mute[ev.Broker] = struct{}{}
	c.note(true, "unclean recovery: broker %d did not report its logs: %s", ev.Broker, ev.Problem)
}

// dropRecoveries is for a controller that is no longer active. The next one finds the
// partitions by itself.
func (c *Core) dropRecoveries() {
	for _, ev := range slices.Concat(c.recoveries.asked, c.recoveries.held) {
		c.out.Replies = append(c.out.Replies, Reply{ID: ev.ID, Err: errors.New(errors.NotController, "%s", errors.NotController.Message())})
	}
	c.recoveries = recoveries{number: c.recoveries.number} // an answer to an earlier round stays one
}
