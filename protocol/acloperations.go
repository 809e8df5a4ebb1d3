package protocol

import "github.com/twmb/franz-go/pkg/kmsg"

// ACLOperations returns the operations that a resource type supports (AclEntry.supportedOperations). The caller must not modify the slice.
func ACLOperations(of kmsg.ACLResourceType) []kmsg.ACLOperation { return aclOperations[of] }

// AuthorizedOperations returns the authorized operations bitfield of a response (KIP-430). It sets the bit for each operation of the resource type
// for which allowed returns true.
func AuthorizedOperations(of kmsg.ACLResourceType, allowed func(kmsg.ACLOperation) bool) (bits int32) {
	for _, o := range aclOperations[of] {
		if allowed(o) {
			bits |= 1 << o
		}
	}
	return bits
}

var aclOperations = map[kmsg.ACLResourceType][]kmsg.ACLOperation{
	kmsg.ACLResourceTypeTopic: {
		kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationCreate, kmsg.ACLOperationDelete, kmsg.ACLOperationAlter,
		kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs,
	},
	kmsg.ACLResourceTypeGroup: {
		kmsg.ACLOperationRead, kmsg.ACLOperationDelete, kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs,
	},
	kmsg.ACLResourceTypeCluster: {
		kmsg.ACLOperationCreate, kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe, kmsg.ACLOperationClusterAction,
		kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs, kmsg.ACLOperationIdempotentWrite,
	},
	kmsg.ACLResourceTypeTransactionalId: {kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe},
	kmsg.ACLResourceTypeDelegationToken: {kmsg.ACLOperationDescribe},
	kmsg.ACLResourceTypeUser:            {kmsg.ACLOperationCreateTokens, kmsg.ACLOperationDescribeTokens},
}
