package catalog

import (
	"testing"

	"kvorum/broker/storage/logdirs"
	"kvorum/broker/storage/sidecar"
)

// By default, the checkpoints are in a log directory, in which the broker renames unassigned partitions to strays at startup.
func TestCheckpointIsNotNamedLikeAPartition(t *testing.T) {
	if p, ok := logdirs.PartitionOf(sidecar.RemoteCatalog.With("16")); ok {
		t.Errorf("the name of a checkpoint parses as partition %s", p)
	}
}
