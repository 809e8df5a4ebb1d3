// Package brokererror builds the errors of admin from a broker's error code and message.
package brokererror

import (
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// brokerError is an error response with the broker's message, which is more specific than the description of the error code. The code remains available
// to errors.Is.
type brokerError struct {
	code     *kerr.Error
	message  string
	cause    error  // the client library's error
	verbatim string // the message in the response, if known
}

func (r *brokerError) Error() string   { return r.message }
func (r *brokerError) Unwrap() []error { return []error{r.code, r.cause} }

// WithMessage combines a Kafka error with the message from the response. It returns err if the message is empty or err is not a Kafka error.
func WithMessage(err error, message string) error {
	var code *kerr.Error
	if message == "" || !errors.As(err, &code) {
		return err
	}
	return &brokerError{code: code, message: strings.TrimSuffix(message, "."), cause: err, verbatim: message}
}

// FromBroker returns an error that prints message and matches both code and cause.
func FromBroker(code *kerr.Error, message string, cause error) error {
	return &brokerError{code: code, message: message, cause: cause, verbatim: BrokerMessage(cause)}
}

// FromCode returns the error for an error code, or nil for 0. The error prints the description of the code, and retains message for BrokerMessage.
func FromCode(code int16, message string) error {
	if err := kerr.TypedErrorForCode(code); err != nil {
		return &brokerError{code: err, message: err.Error(), cause: err, verbatim: message}
	}
	return nil
}

// BrokerMessage returns the broker's unedited message for the first Kafka error code in err, or "" if err has none.
func BrokerMessage(err error) string {
	code, _ := errors.AsType[*kerr.Error](err)
	if found, ok := errors.AsType[*brokerError](err); ok && found.code == code {
		return found.verbatim
	}
	return ""
}
