package process

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// ownGroup puts the child in its own process group and makes the kernel kill it when the thread that started it exits.
func ownGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// awaitStopped waits until every thread of a child has stopped, or the child has exited. WNOWAIT leaves the exit status for exec.Cmd.Wait.
func awaitStopped(pid int) {
	for {
		if err := unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT, nil); !errors.Is(err, unix.EINTR) {
			return
		}
	}
}
