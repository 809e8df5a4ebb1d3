// Package sched is the lowest layer of the simulator. It holds what every part of a run shares: the step counter, the clock, the random streams, the
// scheduled actions, the trace and the event counts.
package sched

import (
	"fmt"
	"math/rand/v2"
	"runtime/debug"
)

// epochMs is the default start time of a run, in Unix milliseconds.
const epochMs = 1_700_000_000_000

// maxTrace is the minimum number of trace lines that a run retains. The cause of a violation is usually recent, and a full trace would have about a
// hundred thousand lines.
const maxTrace = 400

// Scheduler orders one run. It must be created with New and is not safe for concurrent use.
type Scheduler struct {
	Seed uint64
	// Rand is the main random stream. Every draw affects the rest of the run.
	Rand *rand.Rand
	Now  int64 // monotonic time in ms; a broker's wall clock may differ by its skew
	Step int
	// Healing is true once all faults have ended. Workloads then finish their outstanding work and start no more.
	Healing bool

	startMs int64
	actions []action
	trace   []string
	counts  map[string]int
}

// action is a function that runs at a later step, usually to end a fault.
type action struct {
	at  int
	run func()
}

// New returns a scheduler at step 0.
func New(seed uint64) *Scheduler {
	s := &Scheduler{Seed: seed, Now: epochMs, startMs: epochMs, counts: map[string]int{}}
	s.Rand = s.Stream(1)
	return s
}

// StartAt sets the clock of a run that has not begun.
func (s *Scheduler) StartAt(nowMs int64) { s.Now, s.startMs = nowMs, nowMs }

// Stream returns a new random stream that depends only on the seed and the ID. Its draws do not shift any other stream.
func (s *Scheduler) Stream(id uint64) *rand.Rand { return rand.New(rand.NewPCG(s.Seed, id)) }

// Chance returns true with probability 1/n.
func (s *Scheduler) Chance(n int) bool { return s.Rand.IntN(n) == 0 }

// After schedules an action to run after a number of steps.
func (s *Scheduler) After(steps int, run func()) {
	s.actions = append(s.actions, action{s.Step + steps, run})
}

// HasScheduled reports whether an action has yet to run.
func (s *Scheduler) HasScheduled() bool { return len(s.actions) > 0 }

// RunDue runs the actions that are due, in the order in which they were scheduled.
func (s *Scheduler) RunDue() {
	for i := 0; i < len(s.actions); i++ {
		if a := s.actions[i]; a.at <= s.Step {
			s.actions = append(s.actions[:i], s.actions[i+1:]...)
			i--
			a.run()
		}
	}
}

// RunAll runs all scheduled actions immediately, and discards any further actions that they schedule.
func (s *Scheduler) RunAll() {
	for _, a := range s.actions {
		a.run()
	}
	s.actions = nil
}

// Violation is the panic value that ends a run when an invariant is violated.
type Violation struct {
	// Invariant is the name of the violated invariant. Shrinking preserves it.
	Invariant string
	Problem   string
}

func (v Violation) Error() string { return v.Invariant + ": " + v.Problem }

// ViolationOf converts a recovered panic.
func ViolationOf(p any) Violation {
	if v, ok := p.(Violation); ok {
		return v
	}
	return Violation{Invariant: "Panic", Problem: fmt.Sprintf("%v\n%s", p, debug.Stack())}
}

// Failf ends the run by panicking with a Violation.
func (s *Scheduler) Failf(invariant, format string, args ...any) {
	panic(Violation{invariant, fmt.Sprintf(format, args...)})
}

// Tracef adds a line to the trace.
func (s *Scheduler) Tracef(format string, args ...any) {
	if len(s.trace) == 2*maxTrace {
		s.trace = append(s.trace[:0], s.trace[maxTrace:]...)
	}
	s.trace = append(s.trace, fmt.Sprintf("%6d %7d  ", s.Step, s.Now-s.startMs)+fmt.Sprintf(format, args...))
}

// Trace returns the retained trace lines, oldest first.
func (s *Scheduler) Trace() []string { return s.trace }

// Event counts one occurrence of an event.
func (s *Scheduler) Event(name string) { s.counts[name]++ }

// Count returns how often an event has occurred.
func (s *Scheduler) Count(name string) int { return s.counts[name] }

// Counts returns the counts of all events by name.
func (s *Scheduler) Counts() map[string]int { return s.counts }
