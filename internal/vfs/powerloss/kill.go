//go:build linux

package powerloss

import (
	"errors"
	"sync/atomic"
)

// ErrKilled is the error of every change after a simulated kill.
var ErrKilled = errors.New("the process was killed")

// killSwitch simulates the death of the process, for tests that use an FS in their own process.
type killSwitch struct {
	armed, killed atomic.Bool
	calls         atomic.Int64 // remaining calls, if armed
}

// KillAfter lets the given number of writes, truncations, fsyncs and directory changes succeed. All later ones fail with ErrKilled and have no effect.
func (k *killSwitch) KillAfter(calls int) {
	k.calls.Store(int64(calls))
	k.armed.Store(true)
}

// Killed reports whether a call has failed with ErrKilled.
func (k *killSwitch) Killed() bool { return k.killed.Load() }

// countCall returns ErrKilled if the process must not make another change.
func (k *killSwitch) countCall() error {
	if !k.armed.Load() || k.calls.Add(-1) >= 0 {
		return nil
	}
	k.killed.Store(true)
	return ErrKilled
}

// Close ends the use of the journal, so that the same process can call Lose or New. The files must have been closed.
func (s *FS) Close() error { return s.names.Close() }
