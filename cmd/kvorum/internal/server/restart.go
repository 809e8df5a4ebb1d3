package server

import (
	"os"
	"syscall"
)

// Restart replaces this process with a new one that has the same process ID, arguments and environment. It returns only if that fails.
func Restart() error {
	path, err := os.Executable()
	if err != nil {
		return err
	}
	return syscall.Exec(path, os.Args, os.Environ())
}
