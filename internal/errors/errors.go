// Package errors is a replacement for github.com/cockroachdb/errors that provides standard Go errors under the names that Dragonboat and Pebble use.
//
// Deprecated: This module drops stack traces. It remains only because released documentation recommended a replace directive that refers to it.
// Remove that directive from your go.mod.
package errors

import (
	"errors"
	"fmt"
)

// New returns an error with the given message.
func New(text string) error { return errors.New(text) }

// Newf returns an error with a formatted message. It supports %w.
func Newf(format string, args ...any) error { return fmt.Errorf(format, args...) }

// Errorf is equivalent to Newf.
func Errorf(format string, args ...any) error { return fmt.Errorf(format, args...) }

// AssertionFailedf is equivalent to Newf. Callers use it for conditions that must never occur.
func AssertionFailedf(format string, args ...any) error { return fmt.Errorf(format, args...) }

// Safe returns its argument. In the original, it marks a value as safe to report.
func Safe(v any) any { return v }

// Wrap prefixes the message of err with text. It returns nil if err is nil.
func Wrap(err error, text string) error {
	if err == nil || text == "" {
		return err
	}
	return fmt.Errorf("%s: %w", text, err)
}

// Wrapf is like Wrap with a formatted prefix.
func Wrapf(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return Wrap(err, fmt.Sprintf(format, args...))
}

// Is calls the standard errors.Is.
func Is(err, target error) bool { return errors.Is(err, target) }

// As calls the standard errors.As.
func As(err error, target any) bool { return errors.As(err, target) }

// Join calls the standard errors.Join.
func Join(errs ...error) error { return errors.Join(errs...) }

// UnwrapAll returns the error at the end of the chain.
func UnwrapAll(err error) error {
	for cause := errors.Unwrap(err); cause != nil; cause = errors.Unwrap(err) {
		err = cause
	}
	return err
}

// Mark wraps err so that Is also matches mark. It returns nil if err is nil.
func Mark(err, mark error) error {
	if err == nil {
		return nil
	}
	return &marked{error: err, mark: mark}
}

type marked struct {
	error
	mark error
}

// Unwrap returns the error without its mark.
func (m *marked) Unwrap() error { return m.error }

// Is reports whether the mark matches target.
func (m *marked) Is(target error) bool { return errors.Is(m.mark, target) }

// CombineErrors returns err if it is not nil, and other otherwise.
func CombineErrors(err, other error) error {
	if err == nil {
		return other
	}
	return err
}

// In the original, the following functions add details to error reports but do not change the error's message.

// WithStack returns err.
func WithStack(err error) error { return err }

// WithDetailf returns err.
func WithDetailf(err error, _ string, _ ...any) error { return err }

// WithHintf returns err.
func WithHintf(err error, _ string, _ ...any) error { return err }

// WithSafeDetails returns err.
func WithSafeDetails(err error, _ string, _ ...any) error { return err }

// WithSecondaryError returns err.
func WithSecondaryError(err, _ error) error { return err }
