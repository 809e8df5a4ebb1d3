package main_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/cmd/kvorum/internal/compat/java"
)

// TestJavaErrors checks the Java exception names by which scripts recognize errors.
func TestJavaErrors(t *testing.T) {
	message := "Topic 'a' already exists."
	for _, c := range []struct {
		err     error
		message *string
		want    string
	}{
		{kerr.TopicAlreadyExists, &message, "TopicExistsException: Topic 'a' already exists."},
		{kerr.NonEmptyGroup, nil, "GroupNotEmptyException: The group is not empty."},
		{kerr.TopicAuthorizationFailed, nil, "TopicAuthorizationException: Topic authorization failed."},
		{kerr.GroupIDNotFound, nil, "GroupIdNotFoundException: The group id does not exist."},
		{kerr.UnknownServerError, nil, "UnknownServerException: The server experienced an unexpected error when processing the request."},
	} {
		if got := java.Exception(c.err, c.message); got != "org.apache.kafka.common.errors."+c.want {
			t.Errorf("%v is printed as %s", c.err, got)
		}
	}
}
