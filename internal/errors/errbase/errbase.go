// Package errbase provides the names that Dragonboat's own tests import, so that `go mod tidy` can resolve them.
package errbase

import "errors"

// StackTrace is the stack trace of an error. The errors in this module never have one.
type StackTrace []uintptr

// UnwrapOnce returns the error that err wraps.
func UnwrapOnce(err error) error { return errors.Unwrap(err) }
