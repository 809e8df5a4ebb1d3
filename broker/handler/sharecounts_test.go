package handler

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestShareRequestsAreCounted checks that share requests are counted per group, and once per topic regardless of the number of partitions.
func TestShareRequestsAreCounted(t *testing.T) {
	w, _ := newShares(t, 2)
	produceJobs(w, 0, "a", "b")
	ada, bea := consumer{w: w, group: "g", member: "ada", wait: maxWait}, consumer{w: w, group: "g", member: "bea"}
	ada.fetch()
	bea.fetch()
	if s := got(bea.fetch(ackOf(0, 0, 1))); s != "NONE INVALID_RECORD_STATE" {
		t.Fatalf("acknowledging another member's record: got %s", s)
	}
	ada.wait = 0
	ada.fetch(ackOf(0, 1, 1))
	w.handlers.EachTopic(func(name string, c *TopicCounts) {
		got := fmt.Sprint(c.ShareFetches.Load(), c.FailedShareFetches.Load(), c.ShareAcknowledgements.Load(), c.FailedShareAcknowledgements.Load())
		if name != "jobs" || got != "4 0 2 1" {
			t.Errorf("topic %s: got counts %s (fetches, failed fetches, acknowledgements, failed acknowledgements), want 4 0 2 1", name, got)
		}
	})
	groups := func() (all string) {
		for group, f := range w.shares.Counts().Fetches {
			all += fmt.Sprintln(group, f.All.Load(), f.Percent.Load(), f.NonEmpty.Load())
		}
		return all
	}
	if got := groups(); got != "g 4 50 1\n" {
		t.Errorf("got group counts %q (fetches, percent, fetches with records)", got)
	}
	ada.epoch, bea.epoch = -1, -1
	ada.fetch()
	bea.fetch()
	if got := groups(); got != "" {
		t.Errorf("got group counts %q without members, want none", got)
	}
}

// TestPartitionWithoutAcknowledgements checks that a partition without acknowledgements appears in the response only if another partition has some.
func TestPartitionWithoutAcknowledgements(t *testing.T) {
	w, _ := newShares(t, 2)
	produceJobs(w, 0, "a", "b")
	ada := consumer{w: w, group: "g", member: "ada", wait: maxWait}
	ada.fetch()
	some := []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{{AcknowledgeTypes: []int8{1}}}
	for _, c := range []struct {
		partitions []kmsg.ShareAcknowledgeRequestTopicPartition
		want       string
	}{
		{[]kmsg.ShareAcknowledgeRequestTopicPartition{{Partition: 1}}, ""},
		{[]kmsg.ShareAcknowledgeRequestTopicPartition{{Partition: 1}, {AcknowledgementBatches: some}}, "1 NONE, 0 NONE, "},
		{[]kmsg.ShareAcknowledgeRequestTopicPartition{{Partition: 2}, {AcknowledgementBatches: some}},
			"2 UNKNOWN_TOPIC_OR_PARTITION, 0 NONE, "},
	} {
		req := kmsg.NewPtrShareAcknowledgeRequest()
		req.GroupID, req.MemberID, req.ShareSessionEpoch = &ada.group, &ada.member, ada.epoch
		req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{TopicID: topicID("jobs"), Partitions: c.partitions}}
		ada.epoch++
		got := ""
		for _, topic := range send[*kmsg.ShareAcknowledgeResponse](w, 1, req).Topics {
			for _, p := range topic.Partitions {
				got += fmt.Sprint(p.Partition, " ", code(p.ErrorCode), ", ")
			}
		}
		if got != c.want {
			t.Errorf("%+v: got %q, want %q", c.partitions, got, c.want)
		}
	}
}
