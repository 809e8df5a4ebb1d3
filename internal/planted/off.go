//go:build !planted

package planted

// Is reports whether a bug is enabled. In this build it always returns false.
func Is(Bug) bool { return false }
