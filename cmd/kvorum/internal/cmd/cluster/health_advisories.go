package cluster

import (
	"fmt"
	"io"
	"slices"

	"kvorum/admin/balancing"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/problem"
	"kvorum/protocol/balancer"
)

// advisory is information from the balancer in the output of `kvorum cluster health`. It never affects the exit status.
type advisory struct {
	Kind    problem.Kind `json:"kind"`
	Summary string       `json:"summary"`
	Remedy  string       `json:"remedy"`
	Runbook string       `json:"runbook"`
	// Plan holds the totals and the first moves, for problem.BalancerPlan.
	Plan *balancer.Plan `json:"plan,omitempty"`
}

// showStatus is the command with the details of every advisory.
const showStatus = "`kvorum cluster balancer status`"

// advisoriesOf returns what an operator should know about the balancer. s is nil if the status is not available.
func advisoriesOf(s *balancer.Status) (all []advisory) {
	if s == nil {
		return nil
	}
	// During maintenance, the plan would return leadership to the drained broker.
	if s.Mode == balancer.ModeAdvise && s.Plan.TotalMoves > 0 && !balancing.Executes(s) && len(s.Maintenance) == 0 {
		all = append(all, advisory{
			Kind: problem.BalancerPlan, Summary: "the balancer recommends " + planText(&s.Plan), Plan: &s.Plan,
			Remedy: "review the plan with " + showStatus + ", or let the balancer run it with " + enableAuto,
		})
	}
	// Only an operator who relies on the balancer needs to hear what it cannot do. Otherwise a laptop with a mostly full disk would always have an advisory.
	if n := len(s.Findings) + s.OmittedFindings; len(s.Findings) > 0 && balancing.Executes(s) {
		summary := fmt.Sprintf("the balancer cannot meet the %s goal: %s", s.Findings[0].Goal, s.Findings[0].Message)
		if n > 1 {
			summary += fmt.Sprintf(" (and %d more)", n-1)
		}
		all = append(all, advisory{Kind: problem.BalancerCannotFix, Summary: summary, Remedy: "see " + showStatus})
	}
	if i := slices.IndexFunc(s.Holds, func(h balancer.Hold) bool { return h.Kind == balancer.HoldOperator }); i >= 0 {
		all = append(all, advisory{
			Kind: problem.BalancerPaused, Summary: s.Holds[i].Message, Remedy: "end the pause with `kvorum cluster balancer resume`",
		})
	}
	if id, ms, ok := nextHealing(s); ok {
		all = append(all, advisory{
			Kind: problem.BalancerHealing, Summary: fmt.Sprintf("unless broker %d returns within %v, the balancer tries to replace its replicas", id, wholeSeconds(ms)),
			Remedy: fmt.Sprintf("if the broker will not return, run `kvorum cluster decommission %d`", id),
		})
	}
	for _, m := range s.Maintenance {
		if s.Plan.TotalMoves == 0 && !balancing.Executes(s) {
			continue // It holds nothing back.
		}
		since := ""
		if m.SinceMs > 0 {
			since = fmt.Sprintf(" for %v", wholeSeconds(s.NowMs-m.SinceMs))
		}
		all = append(all, advisory{
			Kind:    problem.MaintenanceMark,
			Summary: fmt.Sprintf("broker %d has been in maintenance%s, so the balancer starts no moves", m.Broker, since),
			Remedy:  "when the maintenance is over, run " + endMaintenance(m.Broker),
		})
	}
	for i := range s.Decommissions {
		if d := &s.Decommissions[i]; d.State != balancer.DecommissionDone {
			remedy := fmt.Sprintf("follow the progress with `kvorum cluster decommission %d`", d.Broker)
			if d.Blocked != "" && len(s.Holds) > 0 && s.Holds[0].Command != "" {
				remedy += fmt.Sprintf(", or end the wait with `%s`", s.Holds[0].Command)
			}
			all = append(all, advisory{
				Kind: problem.Decommission, Summary: fmt.Sprintf("broker %d is being decommissioned: %s", d.Broker, decommissionProgress(d)), Remedy: remedy,
			})
		}
	}
	for i := range all {
		all[i].Runbook = all[i].Kind.Runbook()
	}
	return all
}

// nextHealing returns a broker that is down and the time until it counts as lost, if that is all that a balancer in auto mode waits for.
func nextHealing(s *balancer.Status) (id int32, ms int64, ok bool) {
	if s.Mode != balancer.ModeAuto || len(s.Holds) != 1 || s.Holds[0].Kind != balancer.HoldRestart {
		return 0, 0, false
	}
	h := s.Holds[0]
	for _, b := range s.Brokers {
		// The state dates from the last evaluation. The hold of a broker that has returned since then began after that evaluation.
		if slices.Contains(h.Brokers, b.ID) && b.State == balancer.BrokerDown && b.Replicas > 0 && h.SinceMs <= s.LastEvaluationMs {
			return b.ID, h.UntilMs - s.NowMs, true
		}
	}
	return 0, 0, false
}

// maxAdvisoryMoves is the number of planned moves in the text of an advisory.
const maxAdvisoryMoves = 3

func showAdvisories(w io.Writer, advisories []advisory) {
	for _, a := range advisories {
		output.Fprintf(w, "\nadvisory: %s\n  action: %s\n  runbook: %s\n", a.Summary, a.Remedy, a.Runbook)
		if a.Plan == nil {
			continue
		}
		shown := a.Plan.Moves[:min(len(a.Plan.Moves), maxAdvisoryMoves)]
		for _, m := range shown {
			output.Fprintf(w, "  %s: %s -> %s (%s)\n", output.PartitionName(m.Topic, m.Partition), output.IDs(m.From), output.IDs(m.To), m.Reason)
		}
		if omitted := a.Plan.TotalMoves - len(shown); omitted > 0 {
			output.Fprintf(w, "  and %d more\n", omitted)
		}
	}
}
