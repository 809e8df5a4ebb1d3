package balancer

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"kvorum/internal/balance"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/statetable"
	api "kvorum/protocol/balancer"
)

// Status returns the document of a DescribeBalancer response with up to planMoves planned moves. It can visit every partition.
func (v *View) Status(nowMs int64, planMoves int) api.Status {
	s := api.Status{
		Mode: api.Mode(v.settings.Mode), State: v.state(), Controller: int32(v.controller), NowMs: nowMs, Holds: v.holds,
		IntervalMs: v.settings.IntervalMs, LastEvaluationMs: v.evaluatedMs, NextEvaluationMs: v.evaluateAtMs,
		Plan: v.describePlan(planMoves), Recent: v.recent, Throttle: v.throttle, Maintenance: v.maintenance, Counters: v.counters,
	}
	for _, text := range v.settings.ignored {
		s.Warnings = append(s.Warnings, fmt.Sprintf("ignoring the cluster-wide config %.500s", text))
	}
	if v.outdated {
		s.Warnings = append(s.Warnings, "the cluster has changed since the last evaluation; a new plan follows in a few seconds")
	}
	if e := v.evaluation; e != nil {
		holds, warnings := v.describeFailedDirs()
		s.Holds, s.Warnings, s.Brokers = slices.Concat(s.Holds, holds), slices.Concat(s.Warnings, e.warnings, warnings), e.brokers
		findings := v.findings()
		for _, f := range findings[:min(len(findings), api.MaxFindings)] {
			s.Findings = append(s.Findings, api.Finding{Goal: string(f.Goal), Message: f.Message})
		}
		s.OmittedFindings = len(findings) - len(s.Findings)
	}
	if v.plan.obstacle != "" {
		s.Warnings = append(s.Warnings, v.plan.obstacle)
	}
	s.Moving, s.Throttle.OperatorBrokers = v.describeMoving(), v.operatorBrokers()
	s.BytesLeft, s.TimeLeftMs = v.remaining(func(*balancerstate.Move) bool { return true })
	for _, e := range v.stored.decommissions.Entries {
		s.Decommissions = append(s.Decommissions, v.describeDecommission(nowMs, e.Key, e.Value))
	}
	slices.SortFunc(s.Decommissions, func(a, b api.Decommission) int { return cmp.Compare(a.Broker, b.Broker) })
	return s
}

// findings returns the findings of the evaluation. During a restart or maintenance, it omits the findings on load, because an uneven load is expected then.
func (v *View) findings() []balance.Violation {
	if !slices.ContainsFunc(v.holds, func(h api.Hold) bool { return h.Kind == api.HoldRestart || h.Kind == api.HoldMaintenance }) {
		return v.evaluation.findings
	}
	return slices.DeleteFunc(slices.Clone(v.evaluation.findings), func(f balance.Violation) bool { return !isUrgent(f.Goal) })
}

func (v *View) state() api.State {
	switch {
	case v.stored.paused():
		return api.StatePaused
	case len(v.stored.moves.Entries) > 0:
		return api.StateMoving
	case v.settings.off() && len(v.stored.draining) == 0:
		return api.StateOff
	case v.evaluation == nil:
		return api.StateStarting
	case len(v.holds) > 0:
		return api.StateWaiting
	case v.plan.len() == 0 && len(v.evaluation.failed) > 0:
		return api.StateWaiting
	case v.plan.len() == 0 && len(v.stored.draining) == 0:
		return api.StateBalanced
	case !v.acts():
		return api.StateAdvising
	case len(v.plan.waiting)+len(v.plan.rest) > 0:
		return api.StateMoving // between two moves
	}
	return api.StateWaiting
}

func (v *View) acts() bool { return v.settings.auto() || len(v.stored.draining) > 0 }

// planned yields the moves that have not started.
func (v *View) planned() iter.Seq[*plannedMove] {
	return slices.Values(slices.Concat(v.plan.waiting, v.plan.rest, v.plan.deferred))
}

func (v *View) describePlan(limit int) (p api.Plan) {
	for m := range v.planned() {
		if len(p.Moves) < limit {
			p.Moves = append(p.Moves, describeMove(m.key, m.Move))
		}
		i := slices.IndexFunc(p.Goals, func(g api.GoalTotal) bool { return g.Goal == m.Goal })
		if i < 0 {
			i, p.Goals = len(p.Goals), append(p.Goals, api.GoalTotal{Goal: m.Goal})
		}
		p.Goals[i].Moves, p.Goals[i].Bytes = p.Goals[i].Moves+1, sum(p.Goals[i].Bytes, m.Bytes)
		p.TotalMoves, p.TotalBytes = p.TotalMoves+1, sum(p.TotalBytes, m.Bytes)
	}
	return p
}

func describeMove(key statetable.Partition, m balancerstate.Move) api.Move {
	return api.Move{
		Topic: m.Topic, Partition: int32(key.Partition), From: kafka.Int32s(m.From), To: kafka.Int32s(m.To), Goal: m.Goal, Reason: m.Reason, Bytes: m.Bytes,
	}
}

func (v *View) describeMoving() (all []api.Moving) {
	for _, m := range v.stored.moves.Entries {
		p := progressIn(v.progress, m)
		m.Value.Bytes = p.total
		all = append(all, api.Moving{Move: describeMove(m.Key, m.Value), StartedMs: m.Value.StartedMs, CopiedBytes: p.copied})
	}
	slices.SortFunc(all, func(a, b api.Moving) int {
		return cmp.Or(cmp.Compare(a.StartedMs, b.StartedMs), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all
}

// operatorBrokers returns the brokers with moves on which a rate applies that is not the balancer's.
func (v *View) operatorBrokers() (ids []int32) {
	for _, m := range v.stored.moves.Entries {
		for _, id := range slices.Concat(m.Value.From, m.Value.Added()) {
			if hasOperatorRate(v.image, id, balancerstate.LeaderRate) || hasOperatorRate(v.image, id, balancerstate.FollowerRate) {
				ids = append(ids, int32(id))
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// remaining returns the bytes that the selected moves have yet to copy, and the time that the busiest broker needs for its part at the current rate.
func (v *View) remaining(selected func(*balancerstate.Move) bool) (bytes, ms int64) {
	sent, received, most := map[kafka.BrokerID]int64{}, map[kafka.BrokerID]int64{}, int64(0)
	add := func(m *balancerstate.Move, source kafka.BrokerID, left int64) {
		if !selected(m) {
			return
		}
		bytes, sent[source] = sum(bytes, left), sent[source]+left
		added := m.Added()
		for _, id := range added {
			received[id] += left / int64(len(added))
			most = max(most, received[id], sent[source])
		}
	}
	for _, m := range v.stored.moves.Entries {
		if part := v.image.Partition(m.Key.Topic, m.Key.Partition); part != nil {
			add(&m.Value, part.Leader, progressIn(v.progress, m).left())
		}
	}
	if v.acts() {
		for m := range v.planned() {
			add(&m.Move, m.source, m.Bytes)
		}
	}
	if bytes == api.Unknown || len(v.operatorBrokers()) > 0 {
		return bytes, api.Unknown
	}
	return bytes, int64(1000 * float64(most) / float64(v.throttle.BytesPerSecond))
}

func (v *View) describeDecommission(nowMs int64, id kafka.BrokerID, stored balancerstate.Decommission) api.Decommission {
	d := api.Decommission{
		Broker: int32(id), State: api.DecommissionDone, Principal: stored.Principal, StartedMs: stored.StartedMs, FinishedMs: stored.FinishedMs,
		Replicas: stored.Replicas,
	}
	if stored.Finished() {
		return d
	}
	d.State, d.Blocked = api.DecommissionDraining, v.blocked(nowMs, id)
	for topic := range v.image.Topics() {
		for _, part := range topic.Partitions() {
			if slices.Contains(part.Replicas, id) {
				d.ReplicasLeft++
			}
		}
	}
	d.Replicas = max(d.Replicas, d.ReplicasLeft)
	moves := 0
	d.BytesLeft, d.TimeLeftMs = v.remaining(func(m *balancerstate.Move) bool {
		if removes(m, id) {
			moves++
		}
		return removes(m, id)
	})
	if moves < d.ReplicasLeft { // some replicas are not in the plan
		d.BytesLeft, d.TimeLeftMs = api.Unknown, api.Unknown
	}
	return d
}
