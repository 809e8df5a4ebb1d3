package controller

import (
	"strings"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// The operations and resource types that the controller authorizes, with Kafka's codes (org.apache.kafka.common.acl.AclOperation and
// org.apache.kafka.common.resource.ResourceType).
const (
	opWrite           int8 = 4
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

// authorizeDeadLetters requires WRITE on a share group's dead-letter topic for a change that makes the brokers write to it, or write more to it. The
// brokers write with their own privileges.
func (c Caller) authorizeDeadLetters(r image.Resource, proposed, current map[string]string) *errcode.Error {
	const nameKey, copyKey = "errors.deadletterqueue.topic.name", "errors.deadletterqueue.copy.record.enable"
	topic := strings.TrimSpace(proposed[nameKey])
	unchanged := proposed[nameKey] == current[nameKey] && proposed[copyKey] == current[copyKey]
	if r.Type != image.ResourceGroup || topic == "" || unchanged || c.authorized(opWrite, resourceTopic, topic) {
		return nil
	}
	return errcode.New(errcode.TopicAuthorizationFailed, "Setting the dead-letter queue of group %s requires WRITE on topic %s.", r.Name, topic)
}

// MayAlterCluster reports whether the caller has ALTER on the cluster, with which it could grant itself any permission.
func (c Caller) MayAlterCluster() bool { return c.authorizeCluster(opAlter) == nil }
