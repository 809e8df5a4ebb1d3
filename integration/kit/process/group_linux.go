package process

import "syscall"

// ownGroup puts the child in its own process group and makes the kernel kill it when the thread that started it exits.
func ownGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
