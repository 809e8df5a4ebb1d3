package replica

import (
	"errors"
	"testing"

	"kvorum/broker/storage/logdirs"
	"kvorum/internal/kafka"
)

// The balancer can move a replica off a failed directory and back to its broker within a second, and a lagging broker applies both in one image.
func TestReplicaThatIsAddedAgainLeavesItsOfflineDirectory(t *testing.T) {
	w := newMultiDirWorld(t, logdirs.Directory{Path: "/failed", Err: errors.New("input/output error")})
	failed := partition("orders", 0, other, self)
	failed.ISR, failed.Directories[1] = []kafka.BrokerID{other}, kafka.DirectoryID{9}
	w.publish(topic("orders"), failed)
	if w.ps.LogIfOpen(tp("orders", 0)) != nil {
		t.Fatal("the broker has created a log that is in its offline directory")
	}

	added := partition("orders", 0, other, self, third)
	added.ISR, added.AddingReplicas, added.RemovingReplicas = []kafka.BrokerID{other, third}, []kafka.BrokerID{self}, []kafka.BrokerID{third}
	added.PartitionEpoch = 3
	w.publish(partition("orders", 0, other, third), added)
	if w.ps.LogIfOpen(tp("orders", 0)) == nil || w.ps.Counts().Offline != 0 {
		t.Errorf("the new replica is offline: %+v", w.ps.Counts())
	}
}
