//go:build planted

package planted

// on is the enabled bug. A test sets it before anything runs.
var on Bug

// Is reports whether a bug is enabled.
func Is(b Bug) bool { return b == on }

// Set enables b and disables any other bug.
func Set(b Bug) { on = b }
