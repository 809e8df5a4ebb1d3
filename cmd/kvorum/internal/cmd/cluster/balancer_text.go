package cluster

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/balancing"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/protocol/balancer"
)

// enableAuto is the command that makes the balancer run its plans.
const enableAuto = "`kvorum cluster config set kvorum.balancer.mode=auto`"

// showBalancer prints a status as text. withFlags adds the connection flags to the commands in a text.
func showBalancer(w io.Writer, s *balancer.Status, withFlags func(string) string) error {
	output.Fprintf(w, "balancer in %s mode: %s\n", s.Mode, balancerSummary(s))
	for _, line := range balancerDetails(s) {
		output.Fprintf(w, "%s\n", line)
	}
	for _, rows := range [][][]string{movingRows(s.Moving), plannedRows(&s.Plan), unfinishedRows(s), loadRows(s)} {
		if len(rows) < 2 {
			continue
		}
		output.Fprintln(w)
		if err := output.WriteTable(w, rows); err != nil {
			return err
		}
	}
	steps := balancerSteps(s)
	if len(steps) > 0 {
		output.Fprintln(w)
	}
	for _, step := range steps {
		output.Fprintf(w, "%s\n", withFlags(step))
	}
	return nil
}

// balancerSummary describes the state in a phrase.
func balancerSummary(s *balancer.Status) string {
	var parts []string
	switch s.State {
	case balancer.StateOff:
		return "not evaluating the cluster"
	case balancer.StateStarting:
		return "the first evaluation has not completed"
	case balancer.StateBalanced:
		return "nothing to move"
	case balancer.StateMoving, balancer.StateAdvising: // The counts below describe these states.
	default:
		parts = append(parts, string(s.State))
	}
	if len(s.Moving) > 0 {
		parts = append(parts, "moving "+output.PartitionCount(len(s.Moving)))
	}
	if s.Plan.TotalMoves > 0 {
		parts = append(parts, output.Count(s.Plan.TotalMoves, "move")+" planned")
	}
	if len(s.Moving) > 0 {
		parts = append(parts, remainingText(s.BytesLeft, s.TimeLeftMs))
	}
	return strings.Join(parts, ", ")
}

// remainingText describes the data that is left to copy and the time that it takes.
func remainingText(bytes, ms int64) string {
	if bytes < 0 {
		return "time left unknown"
	}
	if ms < 0 {
		return output.Bytes(bytes) + " to copy, time left unknown"
	}
	return fmt.Sprintf("%s to copy, about %v left", output.Bytes(bytes), max(wholeSeconds(ms), time.Second))
}

func wholeSeconds(ms int64) time.Duration {
	return (time.Duration(max(ms, 0)) * time.Millisecond).Round(time.Second)
}

// balancerDetails returns the labeled lines below the summary.
func balancerDetails(s *balancer.Status) (lines []string) {
	var evaluations []string
	if s.LastEvaluationMs > 0 {
		evaluations = append(evaluations, fmt.Sprintf("last %v ago", wholeSeconds(s.NowMs-s.LastEvaluationMs)))
	}
	if s.NextEvaluationMs > 0 {
		evaluations = append(evaluations, fmt.Sprintf("next in %v", wholeSeconds(s.NextEvaluationMs-s.NowMs)))
	}
	if len(evaluations) > 0 {
		lines = append(lines, fmt.Sprintf("evaluation: %s, on controller %d", strings.Join(evaluations, ", "), s.Controller))
	}
	if s.Plan.TotalMoves > 0 {
		lines = append(lines, "plan: "+planText(&s.Plan))
	}
	if len(s.Moving) > 0 || s.Throttle.BackOff != "" {
		lines = append(lines, "throttle: "+throttleText(&s.Throttle))
	}
	for i := range s.Decommissions {
		if d := &s.Decommissions[i]; d.State != balancer.DecommissionDone {
			lines = append(lines, fmt.Sprintf("decommission of broker %d: %s", d.Broker, decommissionProgress(d)))
		}
	}
	for _, h := range s.Holds {
		lines = append(lines, holdText(h, s.NowMs))
	}
	for _, f := range s.Findings {
		lines = append(lines, fmt.Sprintf("cannot fix (%s): %s", f.Goal, f.Message))
	}
	if s.OmittedFindings > 0 {
		lines = append(lines, fmt.Sprintf("cannot fix: %d more", s.OmittedFindings))
	}
	for _, warning := range s.Warnings {
		lines = append(lines, "warning: "+warning)
	}
	return lines
}

// holdText describes a hold and the time until it ends by itself.
func holdText(h balancer.Hold, nowMs int64) string {
	if h.UntilMs > nowMs {
		return fmt.Sprintf("waiting: %s (%v left)", h.Message, max(wholeSeconds(h.UntilMs-nowMs), time.Second))
	}
	return "waiting: " + h.Message
}

// planText sums up a plan, such as "5 moves (replica-count 3, leader-count 2), 1.0 GiB to copy".
func planText(p *balancer.Plan) string {
	goals := make([]string, len(p.Goals))
	for i, g := range p.Goals {
		goals[i] = fmt.Sprintf("%s %d", g.Goal, g.Moves)
	}
	return fmt.Sprintf("%s (%s), %s", output.Count(p.TotalMoves, "move"), strings.Join(goals, ", "), copyText(p.TotalBytes))
}

func copyText(bytes int64) string {
	if bytes < 0 {
		return "size unknown"
	}
	return output.Bytes(bytes) + " to copy"
}

func throttleText(t *balancer.Throttle) string {
	text := output.Bytes(t.BytesPerSecond) + "/s per broker"
	if t.BackOff != "" {
		text += fmt.Sprintf(", reduced from %s/s: %s", output.Bytes(t.ConfiguredBytesPerSecond), t.BackOff)
	}
	if len(t.OperatorBrokers) > 0 {
		text += "; an operator's throttle rate applies on broker " + output.IDs(t.OperatorBrokers)
	}
	return text
}

// decommissionProgress describes a decommission that is in progress.
func decommissionProgress(d *balancer.Decommission) string {
	total := max(d.Replicas, d.ReplicasLeft)
	text := fmt.Sprintf("%d of %s moved", total-d.ReplicasLeft, output.Count(total, "replica"))
	if d.Blocked != "" {
		return text + ", waiting: " + d.Blocked
	}
	return text + ", " + remainingText(d.BytesLeft, d.TimeLeftMs)
}

func movingRows(moving []balancer.Moving) [][]string {
	rows := [][]string{{"MOVING", "FROM", "TO", "COPIED", "SIZE", "GOAL", "REASON"}}
	for _, m := range moving {
		rows = append(rows, []string{output.PartitionName(m.Topic, m.Partition), output.IDs(m.From), output.IDs(m.To), output.Bytes(m.CopiedBytes),
			output.Bytes(m.Bytes), m.Goal, m.Reason})
	}
	return rows
}

func plannedRows(p *balancer.Plan) [][]string {
	rows := [][]string{{"PLANNED", "FROM", "TO", "SIZE", "GOAL", "REASON"}}
	for _, m := range p.Moves {
		rows = append(rows, []string{output.PartitionName(m.Topic, m.Partition), output.IDs(m.From), output.IDs(m.To), output.Bytes(m.Bytes), m.Goal, m.Reason})
	}
	return rows
}

// maxUnfinishedRows limits the table of recent moves that did not complete. JSON output has all recent moves.
const maxUnfinishedRows = 5

func unfinishedRows(s *balancer.Status) [][]string {
	rows := [][]string{{"NOT COMPLETED", "FROM", "TO", "ENDED", "OUTCOME", "CAUSE"}}
	for _, m := range s.Recent {
		if m.Outcome != balancer.OutcomeCompleted && len(rows) <= maxUnfinishedRows {
			rows = append(rows, []string{output.PartitionName(m.Topic, m.Partition), output.IDs(m.From), output.IDs(m.To),
				wholeSeconds(s.NowMs-m.EndedMs).String() + " ago", string(m.Outcome), output.OrDash(m.Cause)})
		}
	}
	return rows
}

func loadRows(s *balancer.Status) [][]string {
	rate := func(bytes int64) string {
		if bytes < 0 {
			return "-"
		}
		return output.Bytes(bytes) + "/s"
	}
	rows := [][]string{{"BROKER", "RACK", "STATE", "REPLICAS", "LEADERS", "SIZE", "DISK USED", "BYTES IN", "BYTES OUT"}}
	for _, b := range s.Brokers {
		disk := "-"
		if b.DiskUsedBytes >= 0 && b.DiskTotalBytes > 0 {
			disk = fmt.Sprintf("%.0f%%", 100*float64(b.DiskUsedBytes)/float64(b.DiskTotalBytes))
		}
		rows = append(rows, []string{strconv.Itoa(int(b.ID)), output.OrDash(b.Rack), annotate(b.ID, s).describe(string(b.State)), strconv.Itoa(b.Replicas),
			strconv.Itoa(b.Leaders), output.Bytes(b.ReplicaBytes), disk, rate(b.BytesInPerSecond), rate(b.BytesOutPerSecond)})
	}
	return rows
}

// brokerMarks is what the balancer's status adds to the state of a broker.
type brokerMarks struct {
	Decommissioning bool `json:"decommissioning,omitempty"`
	MaintenanceMark bool `json:"maintenance_mark,omitempty"`
}

// annotate returns the marks of a broker. s may be nil. A maintenance mark counts only while it holds moves back.
func annotate(broker int32, s *balancer.Status) brokerMarks {
	return brokerMarks{Decommissioning: balancing.Draining(s, broker), MaintenanceMark: balancing.Executes(s) && balancing.Marked(s, broker)}
}

// describe appends the marks to a broker's state.
func (m brokerMarks) describe(state string) string {
	if m.Decommissioning {
		state += ", decommissioning"
	}
	if m.MaintenanceMark {
		state += ", in maintenance"
	}
	return state
}

// balancerSteps returns the commands that an operator may want next.
func balancerSteps(s *balancer.Status) (steps []string) {
	if omitted := s.Plan.TotalMoves - len(s.Plan.Moves); omitted > 0 {
		steps = append(steps, fmt.Sprintf("%s not listed: list more with --moves", output.CountWithVerb(omitted, "planned move")))
	}
	if s.State == balancer.StatePaused {
		steps = append(steps, "to end the pause: `kvorum cluster balancer resume`")
	}
	timed := func(h balancer.Hold) bool { return h.UntilMs > s.NowMs && h.Command != "" }
	if i := slices.IndexFunc(s.Holds, timed); i >= 0 && balancing.Executes(s) {
		steps = append(steps, fmt.Sprintf("to stop waiting for the time to pass: `%s`", s.Holds[i].Command))
	}
	for _, m := range s.Maintenance {
		steps = append(steps, fmt.Sprintf("to end the maintenance of broker %d: %s", m.Broker, endMaintenance(m.Broker)))
	}
	switch {
	case s.Mode == balancer.ModeOff:
		steps = append(steps, "to see a plan without running it: `kvorum cluster config set kvorum.balancer.mode=advise`")
	case s.Mode == balancer.ModeAdvise && s.Plan.TotalMoves > 0 && len(s.Holds) == 0 && !balancing.Executes(s):
		steps = append(steps, "to run this plan once: save it with --write-plan FILE, then run `kvorum partitions move --file FILE --throttle 50MB`")
		fallthrough
	case s.Mode == balancer.ModeAdvise:
		steps = append(steps, "to balance automatically: "+enableAuto)
	}
	return steps
}

func endMaintenance(broker int32) string {
	return fmt.Sprintf("`kvorum cluster maintenance stop --broker %d`", broker)
}
