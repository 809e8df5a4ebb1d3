//go:build !linux

package process

import "syscall"

// ownGroup puts the child in its own process group. Only Linux can also kill the child when its parent exits.
func ownGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// awaitStopped does not wait, because package unix provides waitid only on Linux.
func awaitStopped(int) {}
