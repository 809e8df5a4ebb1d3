package main

import (
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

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

// javaError formats an error as Java does, prefixed with its exception class.
func javaError(err error, message *string) string {
	var k *kerr.Error
	if !errors.As(err, &k) {
		return serverText(err, nil)
	}
	return javaClass(errcode.Code(k.Code)) + ": " + serverText(err, message)
}

// serverText returns the broker's error message, or the default message for the error code.
func serverText(err error, message *string) string {
	var k *kerr.Error
	switch {
	case message != nil && *message != "":
		return *message
	case errors.As(err, &k):
		return errcode.Code(k.Code).Message()
	}
	return withoutResolvedValues(err.Error())
}

// responseJavaError is like javaError, but takes the broker's message from err if it has one.
func responseJavaError(err error) string {
	var answered *responseError
	if errors.As(err, &answered) {
		return javaError(answered.err, answered.message)
	}
	return javaError(err, nil)
}

// responseError is an error from a broker's response. The tools print its message and log its exception class.
type responseError struct {
	err     error
	message *string
}

func (e *responseError) Error() string { return serverText(e.err, e.message) }
func (e *responseError) Unwrap() error { return e.err }
