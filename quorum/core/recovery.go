package core

import (
	"maps"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
)

// Unclean recovery (docs/internals/design/0009-unclean-recovery.md) handles, in rounds, the partitions for which no decision could elect a leader. A
// round sends one query to every broker that hosts one of their replicas, and ends when all queries have succeeded or failed.
// controller.RecoverLeaders then elects leaders using only the results of that round, never older ones.

const (
	// maxRecoveries limits the number of partitions per round.
	maxRecoveries = 1000
	// minRecoveryPauseMs and maxRecoveryPauseMs bound the delay before retrying a partition that a round did not recover. The delay is a quarter of the
	// time that the partition has waited. The minimum is the time that a broker needs to learn that the partition has no leader.
	minRecoveryPauseMs, maxRecoveryPauseMs = 100, 30_000
)

// recoveries is the unclean recovery state, owned by the core. The zero value has no recoveries.
type recoveries struct {
	// waiting holds the partitions scheduled for a later round. dueMs is when the first of them is due, or 0 if there are none. known is the set of
	// partitions that are waiting or in the current round.
	waiting []waitingRecovery
	dueMs   int64
	known   map[controller.PartitionKey]struct{}
	// held holds the requests that cannot be decided until a round has queried the partitions in wanted, and those whose decision was deferred.
	held   []Request
	wanted []controller.PartitionKey
	// heldDueMs is when the round for the held requests begins.
	heldDueMs int64

	// State of the current round: its unique number, its partitions and requests, and the brokers that have not responded yet. logs is nil between
	// rounds.
	number  uint64
	round   []controller.Recovery
	inRound []Request
	awaited map[kafka.BrokerID]struct{}
	logs    controller.LogEnds
	// silent are the brokers whose reports were missing in the last round. The slice is published and never modified.
	silent []kafka.BrokerID
	// failureLogged is the set of brokers whose query failure has already been logged.
	failureLogged map[kafka.BrokerID]struct{}
}

type waitingRecovery struct {
	controller.Recovery
	dueMs int64
}

// begin schedules recovery for the partitions that a decision listed.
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

// hold defers a request until the next round has queried keys. That round starts no later than dueMs.
func (r *recoveries) hold(ev Request, keys []controller.PartitionKey, dueMs int64) {
	if len(r.held) == 0 || dueMs < r.heldDueMs {
		r.heldDueMs = dueMs
	}
	r.held, r.wanted = append(r.held, ev), append(r.wanted, keys...)
}

// cancel drops a held request whose caller is no longer waiting, so that it cannot take effect after the caller's next request.
func (r *recoveries) cancel(id uint64) {
	matches := func(ev Request) bool { return ev.ID == id }
	r.held, r.inRound = slices.DeleteFunc(r.held, matches), slices.DeleteFunc(r.inRound, matches)
}

// requests returns the number of deferred requests.
func (r *recoveries) requests() int { return len(r.held) + len(r.inRound) }

// due moves the due partitions and the held requests into the current round, and returns all partitions to query.
func (r *recoveries) due(nowMs int64) (keys []controller.PartitionKey) {
	r.inRound, r.held, keys, r.wanted = r.held, nil, r.wanted, nil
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

// nextMs returns the time at which the next round starts, or 0 if none is scheduled.
func (r *recoveries) nextMs() int64 {
	if r.logs != nil {
		return 0
	}
	if len(r.held) > 0 && (r.dueMs == 0 || r.heldDueMs < r.dueMs) {
		return r.heldDueMs
	}
	return r.dueMs
}

// recover finishes the current round if all results have arrived, and starts the next round if it is due.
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
	queries := controller.ReplicasToQuery(c.input(controller.Caller{}), r.due(c.now))
	for _, id := range slices.Sorted(maps.Keys(queries)) { // sorted for determinism
		r.awaited[id] = struct{}{}
		c.out.LogQueries = append(c.out.LogQueries, LogQuery{
			Broker: id, Round: r.number, Endpoints: c.cfg.UsableEndpoints(c.pending.Broker(id)), Partitions: queries[id],
		})
	}
	if len(queries) == 0 {
		c.endRound()
	}
}

// UsableEndpoints returns the broker endpoints that accept requests from this node: listeners without TLS or SASL, and the inter-broker listener,
// which comes first.
func (c *Config) UsableEndpoints(b *image.Broker) []image.Endpoint {
	all := probeEndpoints(b.Endpoints, c.InterBrokerListener, c.CanUseInterBroker)
	return slices.DeleteFunc(all, func(e image.Endpoint) bool {
		return e.At().Security != kafka.Plaintext && !(c.CanUseInterBroker && e.Name == c.InterBrokerListener)
	})
}

// endRound decides the requests that waited for this round, and elects leaders from its results.
func (c *Core) endRound() {
	r := &c.recoveries
	round, inRound, logs := r.round, r.inRound, r.logs
	r.round, r.inRound, r.logs = nil, nil, nil
	for _, ev := range inRound {
		in := c.input(ev.Caller)
		keys := controller.ReportsNeeded(in, ev.Body)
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
		silent = append(silent, w.Unreported...)
		r.known[w.PartitionKey] = struct{}{}
		r.wait(w, c.now+min(max((c.now-w.SinceMs)/4, minRecoveryPauseMs), maxRecoveryPauseMs))
	}
	slices.Sort(silent)
	if silent = slices.Compact(silent); len(round) > 0 && !slices.Equal(silent, r.silent) {
		r.silent, c.changed = silent, true
	}
	if err := c.apply(d); err != nil {
		c.note(true, "unclean recovery: %v", err)
	} else if n := len(slices.DeleteFunc(slices.Clone(d.Records), isConfig)); n > 0 {
		c.note(true, "unclean recovery: elected the replica with the best log for %d partitions that had no eligible replica", n)
	} else if len(d.Records) > 0 {
		c.note(true, "unclean recovery: %d partitions stay offline because their best log has lost records; see `kvorum cluster losses list`", len(d.Records))
	}
	if len(r.known) == 0 {
		r.failureLogged = nil
	}
}

func isConfig(m record.Message) bool {
	_, ok := m.Record.(*record.ConfigRecord)
	return ok
}

func (c *Core) stepLogsReported(ev LogsReported) {
	r := &c.recoveries
	if _, awaited := r.awaited[ev.Broker]; !awaited || ev.Round != r.number {
		return // stale result from an earlier round or an earlier leader epoch
	}
	delete(r.awaited, ev.Broker)
	for key, end := range ev.Logs {
		if r.logs[key] == nil {
			r.logs[key] = map[kafka.BrokerID]controller.LogEnd{}
		}
		r.logs[key][ev.Broker] = end
	}
	if _, noted := r.failureLogged[ev.Broker]; ev.Problem == "" || noted {
		return
	}
	if r.failureLogged == nil {
		r.failureLogged = map[kafka.BrokerID]struct{}{}
	}
	r.failureLogged[ev.Broker] = struct{}{}
	c.note(true, "unclean recovery: broker %d did not report its logs: %s", ev.Broker, ev.Problem)
}

// dropRecoveries discards all recoveries when this controller resigns. The next active controller rediscovers the partitions.
func (c *Core) dropRecoveries() {
	for _, ev := range slices.Concat(c.recoveries.inRound, c.recoveries.held) {
		c.out.Replies = append(c.out.Replies, Reply{ID: ev.ID, Err: errcode.New(errcode.NotController, "%s", errcode.NotController.Message())})
	}
	c.recoveries = recoveries{number: c.recoveries.number} // keep the counter so that results of earlier rounds stay stale
}
