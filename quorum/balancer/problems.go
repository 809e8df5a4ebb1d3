package balancer

import (
	"fmt"
	"slices"
	"strings"

	"kvorum/internal/balance"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	api "kvorum/protocol/balancer"
)

// Stuck reports whether the balancer has had work and made no progress for a long time.
func (v *View) Stuck(nowMs int64) bool {
	return v.stalledSinceMs != 0 && nowMs-v.stalledSinceMs >= v.settings.stuckMs()
}

// Problems returns the problems that need an operator's attention. They are warnings, because other checks report the health of the partitions.
func (v *View) Problems(nowMs int64) (all []problem.Problem) {
	if invalid := v.stored.invalid(); len(invalid) > 0 {
		all = append(all, problem.Problem{
			Kind:    problem.BalancerStateInvalid,
			Summary: fmt.Sprintf("the balancer cannot decode %s", invalid[0]),
			Impact:  "the balancer starts no moves",
			Remedy:  "run the release that wrote the entry, or discard the entry with `kvorum cluster balancer resume`",
		})
	}
	if !v.Stuck(nowMs) {
		return all
	}
	for _, id := range v.stored.draining {
		if why := v.blocked(nowMs, id); why != "" {
			all = append(all, problem.Problem{
				Kind: problem.DecommissionStuck, Brokers: []int32{int32(id)},
				Summary: fmt.Sprintf("the decommission of broker %d makes no progress: %s", id, why),
				Impact:  "the broker keeps its remaining replicas and stays registered",
				Remedy:  v.remedy("cancel the decommission"),
			})
		}
	}
	if v.settings.auto() || len(v.stored.draining) == 0 {
		if why := v.obstacle(nowMs); why != "" {
			all = append(all, problem.Problem{
				Kind:    problem.BalancerStuck,
				Summary: "the balancer makes no progress: " + why,
				Impact:  "the cluster stays unbalanced, and the replicas of lost brokers are not restored",
				Remedy:  v.remedy("pause the balancer"),
			})
		}
	}
	return all
}

// remedy names the command that ends a hold, if the holds are all that the balancer waits for and each has one. Otherwise it offers the alternative.
func (v *View) remedy(alternative string) string {
	lacksCommand := func(h api.Hold) bool { return h.Command == "" }
	if len(v.stored.moves.Entries) == 0 && len(v.holds) > 0 && !slices.ContainsFunc(v.holds, lacksCommand) {
		return fmt.Sprintf("to end the wait, run `%s`", v.holds[0].Command)
	}
	return fmt.Sprintf("remove the cause, or %s; `kvorum cluster balancer status` shows the details", alternative)
}

// obstacle explains why no move makes progress, or returns "" if there is no known reason.
func (v *View) obstacle(nowMs int64) string {
	if moves := v.stored.moves.Entries; len(moves) > 0 {
		if !v.Stuck(nowMs) {
			return ""
		}
		why := fmt.Sprintf("no copied data has been reported for %s in progress, such as the move of %s-%d to brokers %v", count(len(moves), "move", "moves"),
			moves[0].Value.Topic, moves[0].Key.Partition, moves[0].Value.To)
		if awaited := v.awaitedReplicas(moves[0]); len(awaited) > 0 {
			why += ", which waits until the partition is in sync on " + brokersText(awaited)
		}
		if ids := v.operatorBrokers(); len(ids) > 0 {
			why += "; an operator's throttle rate applies on " + brokersText(ids)
		}
		return strings.Join(append([]string{why}, v.holdMessages()...), "; ")
	}
	if len(v.holds) > 0 {
		return strings.Join(v.holdMessages(), "; ")
	}
	if len(v.plan.waiting)+len(v.plan.rest) == 0 {
		return v.plan.obstacle
	}
	return ""
}

// awaitedReplicas returns the replicas that a move keeps and that are not in the ISR.
func (v *View) awaitedReplicas(m move) (ids []int32) {
	part := v.image.Partition(m.Key.Topic, m.Key.Partition)
	for _, id := range m.Value.To {
		if part != nil && !adds(&m.Value, id) && !slices.Contains(part.ISR, id) {
			ids = append(ids, int32(id))
		}
	}
	return ids
}

// holdMessages returns the messages of the first few holds, and the number of the others.
func (v *View) holdMessages() (messages []string) {
	listed := min(len(v.holds), 3)
	for _, h := range v.holds[:listed] {
		messages = append(messages, h.Message)
	}
	if others := len(v.holds) - listed; others > 0 {
		messages = append(messages, "and "+count(others, "more reason", "more reasons"))
	}
	return messages
}

// blocked explains why a decommission makes no progress, or returns "".
func (v *View) blocked(nowMs int64, id kafka.BrokerID) string {
	if why := v.obstacle(nowMs); why != "" || v.evaluation == nil {
		return why
	}
	if slices.ContainsFunc(v.stored.moves.Entries, func(m move) bool { return removes(&m.Value, id) }) ||
		slices.ContainsFunc(v.evaluation.moves, func(m *plannedMove) bool { return removes(&m.Move, id) }) {
		return ""
	}
	if i := slices.IndexFunc(v.evaluation.findings, func(f balance.Violation) bool { return f.Broker == int32(id) && f.Goal == balance.Drain }); i >= 0 {
		return v.evaluation.findings[i].Message
	}
	switch held := v.evaluation.heldBack[id]; {
	case held.reassigning > 0: // A reassignment never completes if one of its target brokers is lost.
		return fmt.Sprintf("%s already being reassigned; if that cannot complete, run `kvorum partitions cancel --topics %s`",
			count(held.reassigning, "of its partitions is", "of its partitions are"), held.topic)
	case held.canceled > 0:
		return fmt.Sprintf("%s a move canceled in the last %s; `%s` ends the wait",
			count(held.canceled, "of its partitions has had", "of its partitions have had"), duration(v.settings.pinMs()), resumeNowCommand)
	}
	return ""
}
