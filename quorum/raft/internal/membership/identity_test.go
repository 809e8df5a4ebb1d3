package membership

import (
	"fmt"
	"testing"

	"kvorum/internal/kafka"
)

func testDirectory(node int) (u kafka.UUID) {
	copy(u[:], fmt.Sprintf("directory %06d", node))
	return u
}

var sampleReplica = Replica{NodeID: 3, DirectoryID: testDirectory(3), Instance: 0xfedc}

// The replica ID depends on the instance and the directory ID, but not on the node ID.
func TestReplicaID(t *testing.T) {
	id := sampleReplica.ID()
	if id != 0x83046e7002908124 { // stored in every directory, so it must never change
		t.Errorf("id %x", uint64(id))
	}
	node, dir, instance := sampleReplica, sampleReplica, sampleReplica
	node.NodeID++
	dir.DirectoryID[3]++
	instance.Instance++
	if node.ID() != id || dir.ID() == id || instance.ID() == id {
		t.Errorf("ids %x, node %x, directory %x, instance %x", uint64(id), uint64(node.ID()), uint64(dir.ID()), uint64(instance.ID()))
	}
	r, err := ParseAddress(sampleReplica.Address())
	if err != nil || r != sampleReplica {
		t.Errorf("address %q was parsed as %v, %v", sampleReplica.Address(), r, err)
	}
	for _, bad := range []string{"", "host:1", "kvorum/3/00/1", sampleReplica.Address() + "0", "kvorum/-1" + sampleReplica.Address()[8:]} {
		if _, err := ParseAddress(bad); err == nil {
			t.Errorf("invalid address %q was accepted", bad)
		}
	}
}
