// Package sentry replaces github.com/getsentry/sentry-go, which github.com/cockroachdb/errors imports to describe errors and, if the program has
// configured it, to report them to Sentry. This package has the types without the HTTP client. kvorum itself replaces cockroachdb/errors entirely;
// this package serves programs whose go.mod still has the replace directives from an earlier docs/get-started/go-tests.md.
package sentry

// EventID is Sentry's identifier for an event.
type EventID string

// Event is an error report.
type Event struct {
	Message    string
	ServerName string
	Exception  []Exception
	Extra      map[string]any
	Tags       map[string]string
}

// Exception is one error of a chain.
type Exception struct {
	Type, Value, Module string
	Stacktrace          *Stacktrace
}

// Stacktrace lists stack frames, oldest call first.
type Stacktrace struct{ Frames []Frame }

// Frame is one stack frame.
type Frame struct {
	Function, Module, Filename, AbsPath string
	Lineno                              int
	InApp                               bool
}

// NewEvent returns an Event with initialized maps.
func NewEvent() *Event { return &Event{Extra: map[string]any{}, Tags: map[string]string{}} }

// CaptureEvent reports nothing and returns nil, as the original does in a program that
// has not configured a client.
func CaptureEvent(*Event) *EventID { return nil }
