package main

import (
	stderrors "errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/protocol/errors"
)

// javaClasses lists the exceptions whose class name cannot be derived from the error code (org.apache.kafka.common.protocol.Errors). Scripts search a
// tool's output for these names.
var javaClasses = map[errors.Code]string{
	errors.UnknownServerError:                 "UnknownServerException",
	errors.CorruptMessage:                     "CorruptRecordException",
	errors.RequestTimedOut:                    "TimeoutException",
	errors.MessageTooLarge:                    "RecordTooLargeException",
	errors.StaleControllerEpoch:               "ControllerMovedException",
	errors.OffsetMetadataTooLarge:             "OffsetMetadataTooLarge",
	errors.NetworkException:                   "NetworkException",
	errors.InvalidTopicException:              "InvalidTopicException",
	errors.RecordListTooLarge:                 "RecordBatchTooLargeException",
	errors.TopicAuthorizationFailed:           "TopicAuthorizationException",
	errors.GroupAuthorizationFailed:           "GroupAuthorizationException",
	errors.ClusterAuthorizationFailed:         "ClusterAuthorizationException",
	errors.TopicAlreadyExists:                 "TopicExistsException",
	errors.InvalidConfig:                      "InvalidConfigurationException",
	errors.OutOfOrderSequenceNumber:           "OutOfOrderSequenceException",
	errors.DuplicateSequenceNumber:            "DuplicateSequenceException",
	errors.InvalidProducerIDMapping:           "InvalidPidMappingException",
	errors.InvalidTransactionTimeout:          "InvalidTxnTimeoutException",
	errors.TransactionalIDAuthorizationFailed: "TransactionalIdAuthorizationException",
	errors.KafkaStorageError:                  "KafkaStorageException",
	errors.SASLAuthenticationFailed:           "SaslAuthenticationException",
	errors.DelegationTokenAuthDisabled:        "DelegationTokenDisabledException",
	errors.DelegationTokenRequestNotAllowed:   "UnsupportedByAuthenticationException",
	errors.DelegationTokenAuthorizationFailed: "DelegationTokenAuthorizationException",
	errors.NonEmptyGroup:                      "GroupNotEmptyException",
	errors.PrincipalDeserializationFailure:    "PrincipalDeserializationException",
	errors.FetchSessionTopicIDError:           "FetchSessionTopicIdException",
	errors.InvalidRegularExpression:           "InvalidRegularExpression",
}

// javaClass returns the exception class that Java clients throw for an error code.
func javaClass(code errors.Code) string {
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
	if !stderrors.As(err, &k) {
		return serverText(err, nil)
	}
	return javaClass(errors.Code(k.Code)) + ": " + serverText(err, message)
}

// serverText returns the broker's error message, or the default message for the error code.
func serverText(err error, message *string) string {
	var k *kerr.Error
	switch {
	case message != nil && *message != "":
		return *message
	case stderrors.As(err, &k):
		return errors.Code(k.Code).Message()
	}
	return withoutResolvedValues(err.Error())
}

// responseJavaError is like javaError, but takes the broker's message from err if it has one.
func responseJavaError(err error) string {
	var answered *responseError
	if stderrors.As(err, &answered) {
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
