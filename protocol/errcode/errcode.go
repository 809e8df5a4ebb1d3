// Package errcode defines the error codes of the Kafka protocol. Every error code that kvorum puts in a response comes from this package, which is a
// leaf package. The controller (quorum/controller) and the request handlers return an *Error, and the code that builds the response converts it to a
// code and a message with From.
//
// Operational errors, such as a full disk or a closed connection, remain ordinary wrapped errors. Like Apache Kafka, From reports them to clients as
// UNKNOWN_SERVER_ERROR without their text.
//
//kvorum:pure
package errcode

import (
	"errors"
	"fmt"
	"strconv"
)

// Code is a Kafka error code, from -1 to 136. 0 is NONE.
type Code int16

// Known reports whether c is in the table.
func (c Code) Known() bool { return c >= firstCode && c <= lastCode }

// String returns Kafka's name for the code, for example NOT_CONTROLLER.
func (c Code) String() string {
	if !c.Known() {
		return "ERROR_CODE_" + strconv.Itoa(int(c))
	}
	return table[c-firstCode].name
}

// Message returns Apache Kafka's default message for the code.
func (c Code) Message() string {
	if !c.Known() {
		return table[0].message
	}
	return table[c-firstCode].message
}

// Retriable reports whether the same request may succeed if it is retried (RetriableException in the Java client).
func (c Code) Retriable() bool { return c.Known() && table[c-firstCode].retriable }

// Err returns an error with code c and its default message, or nil for NONE.
func (c Code) Err() error {
	if c == None {
		return nil
	}
	return &Error{Code: c, Message: c.Message()}
}

// Error is a Kafka protocol error, as reported to a client.
type Error struct {
	Code    Code
	Message string // sent to the client; must not contain secrets
}

// New returns an Error with a custom message, shortened to MaxMessageBytes. It panics if code is NONE, which is not an error.
func New(code Code, format string, args ...any) *Error {
	if code == None {
		panic(fmt.Sprintf("protocol/errcode: New(NONE, %q)", format))
	}
	return &Error{Code: code, Message: formatMessage(format, args...)}
}

// Error returns "NAME: message".
func (e *Error) Error() string {
	if e.Message == "" {
		return e.Code.String()
	}
	return e.Code.String() + ": " + e.Message
}

// Is makes errors.Is match protocol errors by code only.
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	return ok && t.Code == e.Code
}

// CodeOf returns the code of the *Error that err is or wraps. It returns NONE for nil and UNKNOWN_SERVER_ERROR for any other error.
func CodeOf(err error) Code {
	if err == nil {
		return None
	}
	var e *Error
	if errors.As(err, &e) {
		return e.Code
	}
	return UnknownServerError
}

// From returns the error code and the nullable ErrorMessage that a response reports for err. The message is nil if it would only repeat the code's
// default or could leak server internals. As in ApiError.fromThrowable, UNKNOWN_SERVER_ERROR never has a message.
func From(err error) (Code, *string) {
	if err == nil {
		return None, nil
	}
	var e *Error
	if !errors.As(err, &e) || e.Code == UnknownServerError {
		return UnknownServerError, nil
	}
	if e.Message == "" || e.Message == e.Code.Message() {
		return e.Code, nil
	}
	if len(e.Message) > MaxMessageBytes { // The error was not created by New.
		return e.Code, new(shorten(e.Message))
	}
	return e.Code, &e.Message
}
