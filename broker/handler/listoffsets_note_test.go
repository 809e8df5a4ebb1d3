package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica"
	replicacore "kvorum/broker/replica/core"
)

func TestListOffsetsReportsRetentionDefaultsOnlyToAReplica(t *testing.T) {
	w := newFixture(t)
	w.publish(topic("a"), partition("a", 0, self))
	for id, want := range map[int32]bool{replica.DebuggingReplicaID: true, int32(replica.Consumer): false} {
		req := listOf("a", replica.EarliestLocal)
		req.ReplicaID = id
		note := replicacore.NoteIn(&send[*kmsg.ListOffsetsResponse](w, 11, req).Topics[0].Partitions[0].UnknownTags)
		if want != (note != nil) || want && !note.Defaults.Delete {
			t.Errorf("replica ID %d: got the note %+v", id, note)
		}
	}
}
