// Package oserror identifies operating system errors, however deeply they are wrapped.
package oserror

import (
	"errors"
	"io/fs"
)

// These errors are aliases for the errors in package fs.
var (
	ErrInvalid    = fs.ErrInvalid
	ErrPermission = fs.ErrPermission
	ErrExist      = fs.ErrExist
	ErrNotExist   = fs.ErrNotExist
	ErrClosed     = fs.ErrClosed
)

// IsPermission reports whether err means that permission was denied.
func IsPermission(err error) bool { return errors.Is(err, ErrPermission) }

// IsExist reports whether err means that a file already exists.
func IsExist(err error) bool { return errors.Is(err, ErrExist) }

// IsNotExist reports whether err means that a file does not exist.
func IsNotExist(err error) bool { return errors.Is(err, ErrNotExist) }
