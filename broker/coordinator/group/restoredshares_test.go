package group

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	sharestate "kvorum/broker/coordinator/share/core"
	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

const restoreWindow = time.Minute

var restoredID = kafka.TopicID{1}

// restoreFixture is a group coordinator and a share coordinator's core, with a share group that is at offset 5 of a deleted topic.
type restoreFixture struct {
	*Groups
	t        *testing.T
	log      *memlog.Log
	shareEnv sharestate.World
	states   *memlog.Driver
}

// newRestoreFixture creates the fixture and deletes the topic. shareWindow is the restore window of the share coordinator.
func newRestoreFixture(t *testing.T, shareWindow time.Duration) *restoreFixture {
	r := &restoreFixture{t: t, log: memlog.New(t), shareEnv: sharestate.Defaults}
	r.shareEnv.RestoreWindowMs = shareWindow.Milliseconds()
	r.states = memlog.NewDriver(t, memlog.New(t), sharestate.New, &r.shareEnv, batch.None.Default())
	r.Groups = newGroups(t, r.log, func(c *Config) {
		c.Persister, c.Group.Share.RestoreWindowMs = shareCore{r.states}, restoreWindow.Milliseconds()
	})
	r.create("orders")
	r.AlterShareGroupOffsets(t.Context(), testClient, &kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: "orders", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 5}}},
	}})
	r.apply(&record.RemoveTopicRecord{TopicID: restoredID})
	r.states.Turn(sharestate.TopicsDeleted{restoredID: true})
	r.TopicsDeleted(map[string]kafka.TopicID{"orders": restoredID}, restoreWindow)
	synctest.Wait()
	return r
}

// shareCore is a Persister that is backed by a share coordinator's core.
type shareCore struct{ *memlog.Driver }

func (s shareCore) Ask(_ context.Context, requests []sharestate.Op) []sharestate.Result {
	return s.Turn(sharestate.Ops(requests))[0].Response.([]sharestate.Result)
}

func (r *restoreFixture) apply(records ...record.Record) {
	d, at := image.NewDelta(r.shareEnv.Image), r.shareEnv.Image.At().Offset+1
	for _, rec := range records {
		if err := d.ReplayAt(at, rec); err != nil {
			r.t.Fatal(err)
		}
	}
	r.shareEnv.Image = d.Apply(image.Position{Offset: at})
	r.Follow(d.Changes(r.shareEnv.Image))
	synctest.Wait()
}

func (r *restoreFixture) create(name string) {
	p := record.NewPartitionRecord()
	p.TopicID, p.PartitionID, p.Replicas, p.ISR, p.Leader = restoredID, 0, []kafka.BrokerID{1}, []kafka.BrokerID{1}, 1
	r.apply(&record.TopicRecord{Name: name, TopicID: restoredID}, p)
}

// restore restores the topic, subscribes a member to it, and returns the share state that the partition leader then reads.
func (r *restoreFixture) restore(name string) sharestate.Result {
	r.create(name)
	r.TopicsRestored(map[kafka.TopicID]string{restoredID: name})
	synctest.Wait()
	q := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "g", MemberID: "m", SubscribedTopicNames: []string{name}}
	r.ShareGroupHeartbeat(r.t.Context(), testClient, q) // initializes the partition if the group has no offset for it
	synctest.Wait()
	if a := r.ShareGroupHeartbeat(r.t.Context(), testClient, q); a.ErrorCode != 0 || len(a.Assignment.TopicPartitions) != 1 {
		r.t.Errorf("restored topic was not assigned to the member: %+v", a)
	}
	return shareCore{r.states}.Ask(r.t.Context(), []sharestate.Op{{Type: sharestate.Read, Part: sharestate.Part{Group: "g", Topic: restoredID}}})[0]
}

func TestShareGroupPositionAfterTopicRestore(t *testing.T) {
	failOver := func(r *restoreFixture) { r.elect(r.log); synctest.Wait() }
	deleteGroup := func(r *restoreFixture) {
		if a := r.DeleteGroups(r.t.Context(), testClient, &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}); a.Groups[0].ErrorCode != 0 {
			r.t.Errorf("failed to delete the group: %v", errcode.Code(a.Groups[0].ErrorCode))
		}
	}
	outage := func(r *restoreFixture) { r.RequireConfirmation(); time.Sleep(2 * restoreWindow) }
	recovered := func(r *restoreFixture) {
		outage(r)
		r.Confirm(time.Now().UnixMilli(), 0, time.Hour)
		time.Sleep(time.Minute)
	}
	const byConfig = -1 // the group starts according to share.auto.offset.reset
	for name, c := range map[string]struct {
		shareWindow   time.Duration
		beforeRestore func(*restoreFixture)
		as            string
		want          kafka.Offset
	}{
		"restored":                     {restoreWindow, func(*restoreFixture) {}, "orders", 5},
		"under another name":           {restoreWindow, func(*restoreFixture) {}, "old", 5},
		"after a failover":             {restoreWindow, failOver, "orders", 5},
		"after the window":             {restoreWindow, func(r *restoreFixture) { failOver(r); time.Sleep(2 * restoreWindow) }, "orders", byConfig},
		"unconfirmed after the window": {restoreWindow, outage, "orders", 5},
		"confirmed after the window":   {restoreWindow, recovered, "orders", byConfig},
		"group deleted":                {restoreWindow, deleteGroup, "orders", byConfig},
		"state not retained":           {0, failOver, "orders", byConfig},
		"group deleted without state":  {0, deleteGroup, "orders", byConfig},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRestoreFixture(t, c.shareWindow)
				c.beforeRestore(r)
				if a := r.restore(c.as); a.Err != nil || a.Start != c.want {
					t.Errorf("leader read start offset %d and error %v, want %d", a.Start, a.Err, c.want)
				}
				r.Close()
			})
		})
	}
}
