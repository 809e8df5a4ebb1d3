//go:build race

package listener

import (
	"runtime"
	"syscall"
	"unsafe"
)

// The race detector does not observe raw system calls. The functions in this file report to it what syscall.Read and syscall.Write would report, so
// that race builds run the same socket code as release builds.
//
// Package syscall orders every read after all earlier writes through a private variable. Only its own Read and Write reach that variable, so these
// functions call them without data.

// raceBeforeWrite reports that the kernel is about to read p, and that the write happens before the peer's read.
func raceBeforeWrite(p []byte) {
	runtime.RaceReadRange(unsafe.Pointer(unsafe.SliceData(p)), len(p))
	_, _ = syscall.Write(-1, nil) // Write reports the ordering even though the descriptor is invalid.
}

// raceAfterRead reports that the kernel has filled p, and that the read happened after the peer's write.
func raceAfterRead(fd uintptr, p []byte) {
	if len(p) > 0 {
		runtime.RaceWriteRange(unsafe.Pointer(unsafe.SliceData(p)), len(p))
	}
	_, _ = syscall.Read(int(fd), nil) // Read reports the ordering only on success, and an empty read of a socket always succeeds.
}
