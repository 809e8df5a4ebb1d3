// Package java formats exceptions, numbers and tables as the Apache Kafka tools do, for the `kvorum compat` tools.
package java

import (
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/kafkatools"
	"kvorum/cmd/kvorum/internal/redact"
	"kvorum/protocol/errcode"
)

// javaClasses lists the exceptions whose class name cannot be derived from the error code (org.apache.kafka.common.protocol.Errors). Scripts search a
// tool's output for these names.
var javaClasses = map[errcode.Code]string{
	errcode.UnknownServerError:                 "UnknownServerException",
	errcode.CorruptMessage:                     "CorruptRecordException",
	errcode.RequestTimedOut:                    "TimeoutException",
	errcode.MessageTooLarge:                    "RecordTooLargeException",
	errcode.StaleControllerEpoch:               "ControllerMovedException",
	errcode.OffsetMetadataTooLarge:             "OffsetMetadataTooLarge",
	errcode.NetworkException:                   "NetworkException",
	errcode.InvalidTopicException:              "InvalidTopicException",
	errcode.RecordListTooLarge:                 "RecordBatchTooLargeException",
	errcode.TopicAuthorizationFailed:           "TopicAuthorizationException",
	errcode.GroupAuthorizationFailed:           "GroupAuthorizationException",
	errcode.ClusterAuthorizationFailed:         "ClusterAuthorizationException",
	errcode.TopicAlreadyExists:                 "TopicExistsException",
	errcode.InvalidConfig:                      "InvalidConfigurationException",
	errcode.OutOfOrderSequenceNumber:           "OutOfOrderSequenceException",
	errcode.DuplicateSequenceNumber:            "DuplicateSequenceException",
	errcode.InvalidProducerIDMapping:           "InvalidPidMappingException",
	errcode.InvalidTransactionTimeout:          "InvalidTxnTimeoutException",
	errcode.TransactionalIDAuthorizationFailed: "TransactionalIdAuthorizationException",
	errcode.KafkaStorageError:                  "KafkaStorageException",
	errcode.SASLAuthenticationFailed:           "SaslAuthenticationException",
	errcode.DelegationTokenAuthDisabled:        "DelegationTokenDisabledException",
	errcode.DelegationTokenRequestNotAllowed:   "UnsupportedByAuthenticationException",
	errcode.DelegationTokenAuthorizationFailed: "DelegationTokenAuthorizationException",
	errcode.NonEmptyGroup:                      "GroupNotEmptyException",
	errcode.PrincipalDeserializationFailure:    "PrincipalDeserializationException",
	errcode.FetchSessionTopicIDError:           "FetchSessionTopicIdException",
	errcode.InvalidRegularExpression:           "InvalidRegularExpression",
}

// javaClass returns the exception class that Java clients throw for an error code.
func javaClass(code errcode.Code) string {
	const in = "org.apache.kafka.common.errors."
	if class, ok := javaClasses[code]; ok {
		return in + class
	}
	var class strings.Builder
	for word := range strings.SplitSeq(code.String(), "_") {
		class.WriteString(word[:1] + strings.ToLower(word[1:]))
	}
	return in + class.String() + "Exception"
}

// Exception formats an error as Java does, prefixed with its exception class.
func Exception(err error, message *string) string {
	var k *kerr.Error
	if !errors.As(err, &k) {
		return Message(err, nil)
	}
	return javaClass(errcode.Code(k.Code)) + ": " + Message(err, message)
}

// Message returns the broker's error message, or the default message for the error code.
func Message(err error, message *string) string {
	var k *kerr.Error
	switch {
	case message != nil && *message != "":
		return *message
	case errors.As(err, &k):
		return errcode.Code(k.Code).Message()
	}
	return redact.Text(err.Error())
}

// ResponseException is like Exception, but takes the broker's message from err if it has one.
func ResponseException(err error) string {
	var answered *ResponseError
	if errors.As(err, &answered) {
		return Exception(answered.Err, answered.Message)
	}
	return Exception(err, new(kafkatools.BrokerMessage(err)))
}

// ResponseError is an error from a broker's response. The tools print its message and log its exception class.
type ResponseError struct {
	Err     error
	Message *string
}

func (e *ResponseError) Error() string { return Message(e.Err, e.Message) }
func (e *ResponseError) Unwrap() error { return e.Err }

// CheckPrincipal rejects a principal without a type, with Apache Kafka's message.
func CheckPrincipal(p string) error {
	if !strings.Contains(p, ":") {
		return IllegalArgument("expected a string in format principalType:principalName but got " + p)
	}
	return nil
}

// IllegalArgument is an invalid argument that the tool detects after option parsing. It is printed as an IllegalArgumentException.
type IllegalArgument string

func (e IllegalArgument) Error() string { return string(e) }
