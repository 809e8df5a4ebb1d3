// Package invariant asserts conditions that must hold regardless of what a peer, a disk or an operator does. A violation is a bug, and continuing
// would propagate it into the log, so the checks are always enabled and panic with the relevant state. Bad input and disk failures are errors, never
// invariant violations. The package imports no other kvorum package.
//
//kvorum:pure
package invariant

import "fmt"

// Check panics unless ok is true. The message should state what was expected and show the offending state. The arguments are evaluated and boxed on
// every call, so a hot path should test first: if !ok { invariant.Broken(...) }.
func Check(ok bool, format string, args ...any) {
	if !ok {
		Broken(format, args...)
	}
}

// Broken panics to report that the program has reached an impossible state.
func Broken(format string, args ...any) {
	panic("broken invariant: " + fmt.Sprintf(format, args...))
}
