// Package exit defines the exit statuses, and the errors that a command returns to make package main select one.
package exit

// Exit statuses, which scripts may rely on.
const (
	OK        = 0
	Failure   = 1
	Unhealthy = 2
)

// UnhealthyError makes the process exit with Unhealthy.
type UnhealthyError string

func (e UnhealthyError) Error() string { return string(e) }

// UsageError is an error in the command's arguments or flags.
type UsageError string

func (e UsageError) Error() string { return string(e) }

// SilentError makes the process exit with Failure, without a message, after a tool has printed its own error.
type SilentError struct{}

func (SilentError) Error() string { return "the tool failed" }
