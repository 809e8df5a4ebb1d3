package zkmode

import (
	"encoding/json"
	"fmt"
	"strconv"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// maxBytes is the most that the entries of a znode may take. The rest of ZooKeeper's default request limit is for the path, the fixed fields and the
// other operations of the transaction.
const maxBytes = 1_000_000

// CheckGrowth rejects a change that takes a znode over ZooKeeper's default size limit. A znode that was already larger than that limit when it was
// copied may keep growing, because the operator has raised the limit.
func CheckGrowth(before, after int) error {
	if after <= max(before, maxBytes) || before > 1<<20 {
		return nil
	}
	return fmt.Errorf("the znode would have about %d bytes, and ZooKeeper's default jute.maxbuffer allows about %d", after, maxBytes)
}

// PartitionBytes returns the size of a partition's entry in the topic znode.
func PartitionBytes(id kafka.PartitionID, replicas []kafka.BrokerID) int {
	size := len(strconv.Itoa(int(id))) + len(`"":[]`)
	for _, broker := range replicas {
		size += len(strconv.Itoa(int(broker))) + len(",")
	}
	return size
}

// ACLBytes returns the size of an ACL's entry in the znode of its resource, or 0 if the ACL cannot be stored.
func ACLBytes(a *image.ACL) int {
	if CheckACL(a) != nil {
		return 0
	}
	return len(`{"principal":,"permissionType":"","host":,"operation":""},`) + quotedBytes(a.Principal) + quotedBytes(a.Host) +
		len(PermissionNames[a.PermissionType]) + len(OperationNames[a.Operation])
}

// ConfigBytes returns an upper bound of the size of the entries in a config znode.
func ConfigBytes(values map[string]string) (size int) {
	const encryptionParameters = 640
	for name, value := range values {
		size += quotedBytes(name) + quotedBytes(value) + len(":,")
		if IsPassword(name) {
			size += len(value)/3 + encryptionParameters
		}
	}
	return size
}

func quotedBytes(text string) int {
	quoted, _ := json.Marshal(text) // A string always encodes.
	return len(quoted)
}
