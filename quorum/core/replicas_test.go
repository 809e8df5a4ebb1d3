package core

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/quorum/controller"
)

// TestSeenByABroker checks the Fetch rule: a record counts as seen only on the second Fetch past it, whether at the same or a later offset.
func TestSeenByABroker(t *testing.T) {
	c := New(Config{})
	c.role = active
	for i, step := range []struct {
		offset   kafka.Offset
		arriving bool
		want     kafka.Offset
	}{
		{10, true, 0}, {10, false, 10}, // the second Fetch at 10
		{15, true, 10}, {20, true, 15}, {20, false, 20}, // records keep arriving
		{12, true, 20}, {12, false, 20}, // an older replica of the same broker
		{30, false, 30}, // a Fetch without the arriving flag
	} {
		c.stepFetched(Fetched{Replica: 7, Directory: kafka.UUID{1}, Offset: step.offset, Arriving: step.arriving})
		if got := c.replicas.progress[7].passed; got != step.want {
			t.Errorf("step %d: Fetch at %d (arriving: %v): got seen offset %d, want %d", i, step.offset, step.arriving, got, step.want)
		}
	}
}

// Append.ChangeEnd ends at the last record that is not a no-op, because no reply waits for brokers to apply no-op records.
func TestNoOpRecordsAreNotChanges(t *testing.T) {
	core := activeCore(t, 0)
	write := func(records ...record.Record) *Append {
		core.out = &Effects{}
		for _, r := range records {
			if err := core.apply(controller.Decision{Records: []record.Message{{Record: r}}}); err != nil {
				t.Fatal(err)
			}
		}
		core.propose()
		a := core.out.Append
		mustStep(t, core, Committed{Batches: a.Batches})
		return a
	}
	if a := write(&record.NoOpRecord{}, &record.NoOpRecord{}); a.ChangeEnd != 0 {
		t.Errorf("no-op records at offset %d: got change end %d, want 0", a.Base, a.ChangeEnd)
	}
	topic := &record.TopicRecord{Name: "a", TopicID: kafka.TopicID{1}}
	if a := write(&record.NoOpRecord{}, topic, &record.NoOpRecord{}); a.ChangeEnd != a.Base+2 {
		t.Errorf("topic record at offset %d: got change end %d", a.Base+1, a.ChangeEnd)
	}
}

// TestByWallClock checks that a clock offset shifts all timestamps in a response except those that mean never.
func TestByWallClock(t *testing.T) {
	partition := kmsg.NewDescribeQuorumResponseTopicPartition()
	partition.CurrentVoters = []replicaState{{LastFetchTimestamp: 1000, LastCaughtUpTimestamp: 900}}
	partition.Observers = []replicaState{{LastFetchTimestamp: 800, LastCaughtUpTimestamp: -1}}
	resp := &kmsg.DescribeQuorumResponse{Topics: []kmsg.DescribeQuorumResponseTopic{
		{Partitions: []kmsg.DescribeQuorumResponseTopicPartition{partition}}}}
	ToWallClock(resp, -300)
	v, o := partition.CurrentVoters[0], partition.Observers[0]
	if v.LastFetchTimestamp != 700 || v.LastCaughtUpTimestamp != 600 || o.LastFetchTimestamp != 500 || o.LastCaughtUpTimestamp != -1 {
		t.Errorf("after a shift of -300 ms: got voter %+v and observer %+v", v, o)
	}
}
