package core

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
)

func TestDeferredRequest(t *testing.T) {
	const id, timeoutMs = 7, 5000
	for _, test := range []struct {
		name      string
		meanwhile func(*testing.T, *balancedCore)
		replicas  int
	}{
		{"confirmed", func(*testing.T, *balancedCore) {}, 1},
		{"suspect log", func(t *testing.T, c *balancedCore) {
			heartbeat := &kmsg.BrokerHeartbeatRequest{BrokerID: 1, BrokerEpoch: 2}
			var suspect protocol.SuspectLogs
			suspect.Add(c.core.committed().TopicByName("topic-0").ID, 0)
			protocol.SetSuspectLogs(heartbeat, suspect)
			c.step(Request{ID: id + 2, Body: heartbeat, DeadlineMs: c.nowMs + timeoutMs})
			c.nowMs += minRecoveryPauseMs
			if c.step(Tick{}); c.core.recoveries.requests() != 1 {
				t.Error("the heartbeat confirmed the removal")
			}
		}, 1},
		{"canceled", func(_ *testing.T, c *balancedCore) { c.step(Cancelled{ID: id}) }, 3},
		{"resigned", func(t *testing.T, c *balancedCore) {
			if r := c.step(Leadership{Term: 3}).Replies; len(r) != 1 || r[0].Err == nil || r[0].Err.Code != errcode.NotController {
				t.Errorf("got %+v, want NOT_CONTROLLER", r)
			}
		}, 3},
		{"expired", func(t *testing.T, c *balancedCore) {
			c.nowMs += timeoutMs - minRecoveryPauseMs
			r := c.step(Tick{}).Replies
			if len(r) != 1 || r[0].Err == nil || r[0].Err.Code != errcode.RequestTimedOut || !strings.Contains(r[0].Err.Error(), "topic-0:0") {
				t.Errorf("got %+v, want a timeout that names the partition", r)
			}
		}, 3},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newBalancedCore(t, 4, 1, 0)
			c.core.cfg.Settings.UncleanRecovery = controller.RecoveryAlways
			req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
			req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{
				{Topic: "topic-0", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{1}}}},
			}
			if out := c.step(Request{ID: id, Body: req, DeadlineMs: c.nowMs + timeoutMs}); len(out.Replies) > 0 || out.Append != nil {
				t.Fatalf("the request was decided before a heartbeat: %+v", out)
			}
			test.meanwhile(t, c)
			c.step(Request{ID: id + 1, Body: &kmsg.BrokerHeartbeatRequest{BrokerID: 1, BrokerEpoch: 2}, DeadlineMs: c.nowMs + timeoutMs})
			c.nowMs += minRecoveryPauseMs
			c.step(Tick{})
			if got := c.core.committed().TopicByName("topic-0").Partition(0).Replicas; len(got) != test.replicas || c.core.recoveries.requests() > 0 {
				t.Errorf("replicas %v and %d held requests, want %d replicas and no requests", got, c.core.recoveries.requests(), test.replicas)
			}
		})
	}
}
