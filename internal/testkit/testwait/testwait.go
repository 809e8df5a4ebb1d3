// Package testwait lets a unit test wait for a state that no event announces.
package testwait

import (
	"testing"
	"time"
)

// Until polls until done returns true, and fails the test after a minute.
func Until(t testing.TB, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}
