package replica

import (
	"slices"
	"strings"
	"testing"

	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
)

// dropUnconfirmed makes the leader delete all but its last segment, as it would on a nearly full disk without a controller.
func (w *pair) dropUnconfirmed(t *testing.T) {
	t.Helper()
	l := w.leader.led("orders").Log()
	config, now := l.Config(), w.leader.ps.clock.Now().UnixMilli()
	config.RetentionBytes = 1
	l.SetConfig(config)
	x, _, err := l.SelectExpired(now)
	if err == nil {
		_, err = l.Expire(x, deletion.Permit{NowMs: now})
	}
	if err != nil || l.LogStart() == 0 {
		t.Fatalf("the leader starts at offset %d: %v", l.LogStart(), err)
	}
	w.sync(t)
}

func TestReassignedReplicaKeepsRecordsThatTheLeaderWronglyLacks(t *testing.T) {
	for name, lacks := range map[string]bool{"complete leader": false, "incomplete leader": true} {
		t.Run(name, func(t *testing.T) {
			w := newPair(t)
			if lacks {
				w.dropUnconfirmed(t)
			}
			l := w.replica(t).Log()
			if l.LogStart() != 0 {
				t.Fatalf("the follower has adopted offset %d", l.LogStart())
			}
			change := isr("orders", 0, other, third).(*record.PartitionChangeRecord)
			change.Replicas, change.Directories = []kafka.BrokerID{other, third}, []kafka.DirectoryID{directoryOf(other), directoryOf(third)}
			w.publish(change)
			names, err := w.follower.fs.List(w.follower.fs.PathDir(l.Dir()))
			if kept := slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, "-stray") }); kept != lacks || err != nil {
				t.Errorf("the log directory has %v: %v", names, err)
			}
		})
	}
}
