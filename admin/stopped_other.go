//go:build !unix

package admin

// checkStopped cannot detect a running node on this platform.
func checkStopped(string) error { return nil }
