//go:build !linux

package listener

import (
	"syscall"
	"time"
)

func sinceLastReceive(syscall.Conn) time.Duration { return 0 }
