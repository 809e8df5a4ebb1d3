//go:build planted && linux && (amd64 || arm64)

package jump

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	_ "unsafe" // go:linkname
)

// vdsoClockGettime is the function that the runtime calls for the time.
//
//go:linkname vdsoClockGettime runtime.vdsoClockgettimeSym
var vdsoClockGettime uintptr

// size is the length of the file, which holds the offset in seconds as a 64-bit integer.
const size = 8

// The assembly function shifted reads these: the address of the kernel's vDSO function, and a pointer to the offset in seconds.
var (
	kernels uintptr
	seconds *byte //nolint:unused // The linter does not read assembly.
)

// shifted is clock_gettime with C's calling convention.
func shifted() //nolint:unused // The linter does not read assembly.

// shiftedPC returns the address of shifted.
func shiftedPC() uintptr

// Follow shifts this process's wall clock by the offset that Set writes to the file, including later updates, until the process exits. Call it before
// anything else runs.
func Follow(path string) error {
	if vdsoClockGettime == 0 {
		return errors.New("follow wall-clock offset: the kernel has no vDSO with clock_gettime")
	}
	f, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("follow wall-clock offset: %w", err)
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || info.Size() < size {
		return fmt.Errorf("follow wall-clock offset: %s is shorter than %d bytes (%v)", path, size, err)
	}
	mapped, err := syscall.Mmap(int(f.Fd()), 0, size, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		return fmt.Errorf("follow wall-clock offset: mmap %s: %w", path, err)
	}
	seconds = &mapped[0]
	if kernels == 0 {
		kernels = vdsoClockGettime
		vdsoClockGettime = shiftedPC()
	}
	return nil
}
