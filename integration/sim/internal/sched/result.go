package sched

import (
	"fmt"
	"runtime/debug"
)

// Result is the outcome of a run.
type Result struct {
	Steps int
	// Events counts the events by name.
	Events map[string]int
	// Violation has no invariant if all invariants held. Trace lists the last events, oldest first.
	Violation
	Trace []string
}

// Outcome calls run, and returns the result.
func (s *Scheduler) Outcome(run func()) (r Result) {
	defer func() {
		r = Result{Steps: s.Step, Events: s.Counts(), Trace: s.Trace()}
		if p := recover(); p != nil {
			r.Violation = ViolationOf(p)
		}
	}()
	run()
	return r
}

// ViolationOf converts a recovered panic.
func ViolationOf(p any) Violation {
	if v, ok := p.(Violation); ok {
		return v
	}
	return Violation{Invariant: "Panic", Problem: fmt.Sprintf("%v\n%s", p, debug.Stack())}
}
