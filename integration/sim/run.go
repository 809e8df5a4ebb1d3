package sim

import (
	"fmt"
	"strings"

	"kvorum/integration/sim/internal/fault"
	"kvorum/integration/sim/internal/mirrored"
	"kvorum/integration/sim/internal/sched"
	"kvorum/integration/sim/internal/tiered"
)

// Result is the outcome of a run.
type Result struct {
	Seed         uint64
	Steps        int
	Faults       int
	Acknowledged int
	Coverage     Coverage
	// Violated is the name of the violated invariant, or empty if all invariants held. Problem describes the violation, and Trace lists the events that
	// led to it, oldest first.
	Violated, Problem string
	Trace             []string
}

// Run runs a plan with a seed.
func Run(seed uint64, plan fault.Plan) (r Result) {
	s, faults := sched.New(seed), fault.Queue(plan.Faults)
	defer func() {
		r = Result{Seed: seed, Steps: s.Step, Faults: len(plan.Faults) - len(faults), Acknowledged: s.Count("acknowledged"), Coverage: s.Counts(), Trace: s.Trace()}
		if p := recover(); p != nil {
			v := sched.ViolationOf(p)
			r.Violated, r.Problem = v.Invariant, v.Problem
		}
	}()
	switch {
	case plan.Tiering.Enabled:
		tiered.Run(s, plan, &faults)
	case plan.Mirroring.Enabled:
		mirrored.Run(s, plan, &faults)
	default:
		newSimulation(s, plan).run(&faults)
	}
	return r
}

// Shrink removes faults and trailing steps from a plan for as long as the run still violates the same invariant. For a plan with n faults, it takes
// about n + n log n runs.
func Shrink(seed uint64, plan fault.Plan, broken string) fault.Plan {
	breaks := func(p fault.Plan) bool { return Run(seed, p).Violated == broken }
	for i, f := range plan.Faults {
		cut := plan
		cut.Steps, cut.Limit, cut.Faults = min(plan.Steps, f.At), f.At, plan.Faults[:i]
		if breaks(cut) {
			plan = cut
			break
		}
	}
	for size := max(1, len(plan.Faults)/2); ; size /= 2 {
		for at := 0; at < len(plan.Faults); {
			less := plan
			less.Faults = append(append([]fault.Fault(nil), plan.Faults[:at]...), plan.Faults[min(at+size, len(plan.Faults)):]...)
			if breaks(less) {
				plan = less
			} else {
				at += size
			}
		}
		if size <= 1 {
			return plan
		}
	}
}

// Report formats a failure for a developer. It includes the seed, the plan and the end of the trace.
func (r Result) Report(plan fault.Plan, lines int) string {
	var out strings.Builder
	fmt.Fprintf(&out, "seed %d violates %s after %d steps: %s\n", r.Seed, r.Violated, r.Steps, r.Problem)
	for _, f := range plan.Faults {
		fmt.Fprintf(&out, "  fault %v\n", f)
	}
	for _, line := range r.Trace[max(0, len(r.Trace)-lines):] {
		out.WriteString(line + "\n")
	}
	return out.String()
}
