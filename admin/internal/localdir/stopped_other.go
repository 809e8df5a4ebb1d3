//go:build !unix

package localdir

// CheckStopped cannot detect a running node on this platform.
func CheckStopped(string) error { return nil }
