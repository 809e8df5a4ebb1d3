package console

import (
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/protocol/errcode"
)

// These phrases tell a user which ACL to ask for.
const (
	describeCluster = "the DESCRIBE permission on the cluster"
	alterCluster    = "the ALTER permission on the cluster"
	readMetadataLog = "the CLUSTER_ACTION and DESCRIBE permissions on the cluster"
	describeTopic   = "the DESCRIBE permission on the topic"
	readTopic       = "the READ permission on the topic"
	describeGroup   = "the DESCRIBE permission on the group"
)

// kafkaErrorOf returns the error code with which the cluster rejected a request, or nil if err has none.
func kafkaErrorOf(err error) (rejected *kerr.Error) {
	if own := (*errcode.Error)(nil); errors.As(err, &own) && errors.As(kerr.ErrorForCode(int16(own.Code)), &rejected) {
		return rejected
	}
	errors.As(err, &rejected)
	return rejected
}

// isDenied reports whether a request failed because the user lacks an ACL.
func isDenied(err error) bool {
	rejected := kafkaErrorOf(err)
	return rejected != nil && strings.HasSuffix(rejected.Message, "AUTHORIZATION_FAILED")
}
