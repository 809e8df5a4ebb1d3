package admin

import (
	"errors"
	"strings"

	"github.com/segmentio/kafka-go"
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

// refused combines a Kafka error with the message from the response. It returns err if the message is empty or err is not a Kafka error.
func refused(err error, message string) error {
	var code *kerr.Error
	if message == "" || !errors.As(err, &code) {
		return err
	}
	return &brokerError{code, strings.TrimSuffix(message, "."), err}
}

// refusedTopic converts an error for a topic request to a readable message. err may come from kafka-go, which prefixes the broker's message with its
// own description of the code.
func refusedTopic(name string, err error) error {
	var short kafka.Error
	if errors.As(err, &short) {
		code := kerr.TypedErrorForCode(int16(short))
		message, ok := strings.CutPrefix(err.Error(), short.Error()+": ")
		if !ok {
			message = code.Description
		}
		err = &brokerError{code, strings.TrimSuffix(message, "."), err}
	}
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return &advised{&brokerError{kerr.UnknownTopicOrPartition, "topic not found", err}, Advice{Step: ListTopics}}
	case errors.Is(err, kerr.TopicAlreadyExists):
		return &brokerError{kerr.TopicAlreadyExists, "topic already exists", err}
	}
	return err
}
