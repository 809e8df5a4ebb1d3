//go:build !linux

package process

import "syscall"

// ownGroup puts the child in its own process group. Only Linux can also kill the child when its parent exits.
func ownGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
