// Package timeline records what happens in a run of the torture test, as text for a person, and collects the violations that the checks report.
package timeline

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/integration/kit/history"
)

// Check names a property of the system. Shrinking retains a schedule only if it fails the same check.
type Check = history.Check

// Violation is a failed check.
type Violation struct {
	Check Check
	Round int // counted from 1; 0 is the setup
	After time.Duration
	Text  string
}

// String describes the violation in one paragraph.
func (v Violation) String() string {
	return fmt.Sprintf("%s, in round %d after %v: %s", v.Check, v.Round, v.After.Round(time.Second), v.Text)
}

// maxRepeats limits the violations of one check in one round, because one fault can affect thousands of records.
const maxRepeats = 4

// Timeline is safe for concurrent use.
type Timeline struct {
	began time.Time

	mu         sync.Mutex
	out        io.Writer
	round      int
	repeats    map[Check]int
	violations []Violation
}

// New returns a timeline that starts now.
func New(out io.Writer) *Timeline {
	return &Timeline{began: time.Now(), out: out, repeats: map[Check]int{}}
}

// Elapsed returns the age of the run.
func (t *Timeline) Elapsed() time.Duration { return time.Since(t.began) }

// NextRound starts a section.
func (t *Timeline) NextRound() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.round++
	clear(t.repeats)
	fmt.Fprintf(t.out, "\nRound %d\n", t.round)
}

// Note records an event. The source is the node, step or workload that it concerns.
func (t *Timeline) Note(source, format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.write(source, fmt.Sprintf(format, args...))
}

// Fail records a violation. The run continues.
func (t *Timeline) Fail(check Check, format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	v := Violation{check, t.round, t.Elapsed(), fmt.Sprintf(format, args...)}
	if t.repeats[check] == maxRepeats || slices.ContainsFunc(t.violations, func(old Violation) bool { return old.Text == v.Text }) {
		return
	}
	t.repeats[check]++
	t.violations = append(t.violations, v)
	t.write("VIOLATION", string(check)+": "+v.Text)
}

// Violations returns the violations so far, in order.
func (t *Timeline) Violations() []Violation {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.violations)
}

func (t *Timeline) write(source, text string) {
	fmt.Fprintf(t.out, "%s %5.0fs %-12s %s\n", Clock(time.Now()), t.Elapsed().Seconds(), source, strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n\t"))
}

// Clock formats a time of day, so that it can be found in the logs of the nodes.
func Clock(t time.Time) string { return t.Format("15:04:05.000") }
