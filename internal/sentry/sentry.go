// Package sentry stands in for github.com/getsentry/sentry-go, which github.com/cockroachdb/errors
// imports, to describe errors in its terms and to report them to a service where a program has
// configured one. Here are the terms, without the HTTP client behind them. kvorum replaces
// cockroachdb/errors itself; programs whose go.mod has the lines of an earlier docs/get-started/go-tests.md
// replace sentry-go by this.
package sentry

// EventID is what the service calls an event.
type EventID string

// Event is the report of an error.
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

// Stacktrace has the oldest call first.
type Stacktrace struct{ Frames []Frame }

// Frame is one call.
type Frame struct {
	Function, Module, Filename, AbsPath string
	Lineno                              int
	InApp                               bool
}

// NewEvent returns an Event whose maps can be written to.
func NewEvent() *Event { return &Event{Extra: map[string]any{}, Tags: map[string]string{}} }

// CaptureEvent reports nothing and returns nil, as the original does in a program that
// has not configured a client.
func CaptureEvent(*Event) *EventID { return nil }
