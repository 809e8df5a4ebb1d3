package history

import "time"

// The checks of groups, delegation tokens and other metadata.
const (
	LostState    Check = "lost-state"
	OverdueState Check = "overdue-state"
)

// Lifetime says when an object must exist, and when it must not. A zero time requires nothing.
type Lifetime struct{ ExistsUntil, GoneAfter time.Time }

// Lifetimes holds the lifetimes of objects by name.
type Lifetimes map[string]Lifetime

// Check returns the failed check for each object that is wrongly absent or present at a time.
func (ls Lifetimes) Check(present map[string]bool, at time.Time) map[string]Check {
	failed := map[string]Check{}
	for name, l := range ls {
		switch {
		case !present[name] && at.Before(l.ExistsUntil):
			failed[name] = LostState
		case present[name] && !l.GoneAfter.IsZero() && at.After(l.GoneAfter):
			failed[name] = OverdueState
		}
	}
	return failed
}
