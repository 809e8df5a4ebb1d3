package failure

import (
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// brokerError is an error response with the broker's message, which is more specific than the description of the error code. The code remains available
// to errors.Is.
type brokerError struct {
	code    *kerr.Error
	message string
	cause   error // the client library's error
}

func (r *brokerError) Error() string   { return r.message }
func (r *brokerError) Unwrap() []error { return []error{r.code, r.cause} }

// WithMessage combines a Kafka error with the message from the response. It returns err if the message is empty or err is not a Kafka error.
func WithMessage(err error, message string) error {
	var code *kerr.Error
	if message == "" || !errors.As(err, &code) {
		return err
	}
	return FromBroker(code, strings.TrimSuffix(message, "."), err)
}

// FromBroker returns an error that prints message and matches both code and cause.
func FromBroker(code *kerr.Error, message string, cause error) error {
	return &brokerError{code, message, cause}
}
