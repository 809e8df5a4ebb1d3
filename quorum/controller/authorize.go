package controller

import (
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// The operations and resource types that the controller authorizes, with Kafka's codes (org.apache.kafka.common.acl.AclOperation and
// org.apache.kafka.common.resource.ResourceType).
const (
	opCreate          int8 = 5
	opDelete          int8 = 6
	opAlter           int8 = 7
	opDescribe        int8 = 8
	opClusterAction   int8 = 9
	opDescribeConfigs int8 = 10
	opAlterConfigs    int8 = 11
	opCreateTokens    int8 = 13

	resourceTopic   int8 = 2
	resourceGroup   int8 = 3
	resourceCluster int8 = 4
	resourceUser    int8 = 7
)

// authorized reports whether the caller is authorized to perform operation on a resource.
func (c Caller) authorized(operation, resourceType int8, name string) bool {
	return c.Allowed == nil || c.Allowed(operation, resourceType, name)
}

// authorizeCluster returns CLUSTER_AUTHORIZATION_FAILED unless the caller is authorized to perform operation on the cluster
// (AuthHelper.authorizeClusterOperation). The error has no message, because Apache Kafka's exception carries the code's default message, which is
// omitted from responses.
func (c Caller) authorizeCluster(operation int8) *errcode.Error {
	if c.authorized(operation, resourceCluster, kafka.ClusterResource) {
		return nil
	}
	return codeOnlyError(errcode.ClusterAuthorizationFailed)
}

// MayAlterCluster reports whether the caller has ALTER on the cluster, with which it could grant itself any permission.
func (c Caller) MayAlterCluster() bool { return c.authorizeCluster(opAlter) == nil }
