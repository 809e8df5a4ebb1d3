// Package jump shifts the wall clock of one process without affecting its monotonic clock, as happens when an operator or an NTP client sets the
// system time. A time namespace cannot do this, because it shares the host's wall clock.
//
// The Go runtime reads both clocks through one function in the kernel's vDSO. Follow installs a wrapper that adds an offset, read from a file, to the
// wall-clock result. Every time.Now in the process is therefore shifted, including calls in libraries. File timestamps come from the kernel and are
// not shifted.
//
// Only a server built with the planted tag can use this package; the tests in integration/faults/randomized start such a server. The package imports no
// other kvorum package.
package jump

import (
	"encoding/binary"
	"fmt"
	"os"
	"time"
)

// Set sets the wall-clock offset, in whole seconds, of every process that follows the file. It creates the file if necessary.
func Set(path string, by time.Duration) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return fmt.Errorf("set wall-clock offset: %w", err)
	}
	// Overwrite the bytes with a single write, so that a process that has mapped them never sees a partial value.
	_, err = f.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(int64(by/time.Second))), 0)
	if closed := f.Close(); err == nil {
		err = closed
	}
	if err != nil {
		return fmt.Errorf("set wall-clock offset: %w", err)
	}
	return nil
}
