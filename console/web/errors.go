package web

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/advice"
	"kvorum/console/browse"
	"kvorum/protocol/errcode"
)

// badRequestError is an error caused by invalid request parameters.
type badRequestError struct{ error }

// BadRequest marks an error as caused by invalid request parameters.
func BadRequest(err error) error { return badRequestError{err} }

// InvalidParameter returns the error that BadRequest has marked, or nil if there is none.
func InvalidParameter(err error) error {
	bad, _ := errors.AsType[badRequestError](err)
	return bad.error
}

// notFoundError reports that the resource in a request does not exist.
type notFoundError struct{ error }

// NotFound marks an error as caused by a resource that does not exist.
func NotFound(err error) error { return notFoundError{err} }

// StatusOf returns the HTTP status for the error of a page or an action.
func StatusOf(err error) int {
	// Advice to list the topics, groups or brokers means that the named one does not exist.
	if a := advice.Advising(nil); errors.As(err, &a) && slices.Contains([]advice.Step{advice.ListTopics, advice.ListGroups, advice.ListBrokers}, a.Advice().Step) {
		return http.StatusNotFound
	}
	if errors.As(err, new(notFoundError)) {
		return http.StatusNotFound
	}
	if errors.Is(err, browse.ErrNoRecord) {
		return http.StatusNotFound
	}
	if InvalidParameter(err) != nil {
		return http.StatusBadRequest
	}
	if rejected := KafkaErrorOf(err); rejected != nil {
		switch {
		case IsDenied(err), strings.HasSuffix(rejected.Message, "AUTHENTICATION_FAILED"):
			return http.StatusForbidden
		case !rejected.Retriable:
			return http.StatusBadRequest
		}
	}
	return http.StatusBadGateway
}

// KafkaErrorOf returns the error code with which the cluster rejected a request, or nil if err has none.
func KafkaErrorOf(err error) (rejected *kerr.Error) {
	if own := (*errcode.Error)(nil); errors.As(err, &own) && errors.As(kerr.ErrorForCode(int16(own.Code)), &rejected) {
		return rejected
	}
	errors.As(err, &rejected)
	return rejected
}

// IsDenied reports whether a request failed because the user lacks an ACL.
func IsDenied(err error) bool {
	rejected := KafkaErrorOf(err)
	return rejected != nil && strings.HasSuffix(rejected.Message, "AUTHORIZATION_FAILED")
}

// These phrases tell a user which ACL to ask for.
const (
	DescribeCluster        = "the DESCRIBE permission on the cluster"
	DescribeClusterConfigs = "the DESCRIBE_CONFIGS permission on the cluster"
	AlterCluster           = "the ALTER permission on the cluster"
	AlterClusterConfigs    = "the ALTER_CONFIGS permission on the cluster"
	ReadMetadataLog        = "the CLUSTER_ACTION and DESCRIBE permissions on the cluster"
	DescribeTopic          = "the DESCRIBE permission on the topic"
	ReadTopic              = "the READ permission on the topic"
	DescribeGroup          = "the DESCRIBE permission on the group"
)
