package coordinator

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/sharestate"
	"kvorum/broker/statelog/memlog"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
	"kvorum/protocol/errors"
)

const restoreWindow = time.Minute

var restoredID = kafka.TopicID{1}

// restoring is a group coordinator and a share coordinator's core, with a share group that is at offset 5 of a deleted topic.
type restoring struct {
	*Groups
	t      *testing.T
	log    *memlog.Log
	world  sharestate.World
	states *memlog.Driver
}

// newRestoring deletes the topic. shareWindow is the restore window of the share coordinator.
func newRestoring(t *testing.T, shareWindow time.Duration) *restoring {
	r := &restoring{t: t, log: memlog.New(t), world: sharestate.Defaults}
	r.world.RestoreWindowMs = shareWindow.Milliseconds()
	r.states = memlog.NewDriver(t, memlog.New(t), sharestate.New, &r.world, batch.None.Default())
	r.Groups = newGroups(t, r.log, func(c *Config) {
		c.Persister, c.Group.Share.RestoreWindowMs = shareCore{r.states}, restoreWindow.Milliseconds()
	})
	r.create("orders")
	r.AlterShareGroupOffsets(t.Context(), me, &kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: "orders", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 5}}},
	}})
	r.apply(&record.RemoveTopicRecord{TopicID: restoredID})
	r.states.Turn(sharestate.TopicsDeleted{restoredID: true})
	r.TopicsDeleted(map[string]kafka.TopicID{"orders": restoredID}, restoreWindow)
	synctest.Wait()
	return r
}

// shareCore is a Persister on the core of a share coordinator.
type shareCore struct{ *memlog.Driver }

func (s shareCore) Ask(_ context.Context, questions []sharestate.Question) []sharestate.Answer {
	return s.Turn(sharestate.Asked(questions))[0].Response.([]sharestate.Answer)
}

func (r *restoring) apply(records ...record.Record) {
	d, at := image.NewDelta(r.world.Image), r.world.Image.At().Offset+1
	for _, rec := range records {
		if err := d.ReplayAt(at, rec); err != nil {
			r.t.Fatal(err)
		}
	}
	r.world.Image = d.Apply(image.Position{Offset: at})
	r.Follow(d.Changes(r.world.Image))
	synctest.Wait()
}

func (r *restoring) create(name string) {
	p := record.NewPartitionRecord()
	p.TopicID, p.PartitionID, p.Replicas, p.ISR, p.Leader = restoredID, 0, []kafka.BrokerID{1}, []kafka.BrokerID{1}, 1
	r.apply(&record.TopicRecord{Name: name, TopicID: restoredID}, p)
}

// restore restores the topic, lets a member subscribe to it, and returns what the partition's leader then reads.
func (r *restoring) restore(name string) sharestate.Answer {
	r.create(name)
	r.TopicsRestored(map[kafka.TopicID]string{restoredID: name})
	synctest.Wait()
	q := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "g", MemberID: "m", SubscribedTopicNames: []string{name}}
	r.ShareGroupHeartbeat(r.t.Context(), me, q) // initializes the partition if the group has no position in it
	synctest.Wait()
	if a := r.ShareGroupHeartbeat(r.t.Context(), me, q); a.ErrorCode != 0 || len(a.Assignment.TopicPartitions) != 1 {
		r.t.Errorf("the member is not assigned the restored topic: %+v", a)
	}
	return shareCore{r.states}.Ask(r.t.Context(), []sharestate.Question{{Verb: sharestate.Read, Part: sharestate.Part{Group: "g", Topic: restoredID}}})[0]
}

func TestShareGroupPositionAfterTopicRestore(t *testing.T) {
	failOver := func(r *restoring) { r.elect(r.log); synctest.Wait() }
	deleteGroup := func(r *restoring) {
		if a := r.DeleteGroups(r.t.Context(), me, &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}); a.Groups[0].ErrorCode != 0 {
			r.t.Errorf("delete the group: %v", errors.Code(a.Groups[0].ErrorCode))
		}
	}
	const byConfig = -1 // the group starts according to share.auto.offset.reset
	for name, c := range map[string]struct {
		shareWindow time.Duration
		meanwhile   func(*restoring)
		as          string
		want        kafka.Offset
	}{
		"restored":                    {restoreWindow, func(*restoring) {}, "orders", 5},
		"under another name":          {restoreWindow, func(*restoring) {}, "old", 5},
		"after a failover":            {restoreWindow, failOver, "orders", 5},
		"after the window":            {restoreWindow, func(r *restoring) { failOver(r); time.Sleep(2 * restoreWindow) }, "orders", byConfig},
		"group deleted":               {restoreWindow, deleteGroup, "orders", byConfig},
		"state not retained":          {0, failOver, "orders", byConfig},
		"group deleted without state": {0, deleteGroup, "orders", byConfig},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRestoring(t, c.shareWindow)
				c.meanwhile(r)
				if a := r.restore(c.as); a.Err != nil || a.Start != c.want {
					t.Errorf("the leader reads start offset %d and error %v, want %d", a.Start, a.Err, c.want)
				}
				r.Close()
			})
		})
	}
}
