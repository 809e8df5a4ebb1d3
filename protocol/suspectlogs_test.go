package protocol

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/owntag"
)

func TestSuspectLogsInAHeartbeat(t *testing.T) {
	topic, other := kafka.TopicID{1}, kafka.TopicID{2}
	for _, count := range []kafka.PartitionID{0, 1, maxSuspectLogs, maxSuspectLogs + 2} {
		var s SuspectLogs
		for partition := range count {
			s.Add(topic, partition)
		}
		var sent, received kmsg.BrokerHeartbeatRequest
		SetSuspectLogs(&sent, s)
		if err := received.ReadFrom(sent.AppendTo(nil)); err != nil {
			t.Fatal(err)
		}
		got, all := SuspectLogsIn(&received), count > maxSuspectLogs
		if got.Contains(topic, count-1) != (count > 0) || got.Contains(topic, count) != all || got.Contains(other, 0) != all {
			t.Errorf("sent %d logs, and received %d (all: %t)", count, len(got.listed), got.All)
		}
	}
}

func TestMalformedSuspectLogsConfirmNothing(t *testing.T) {
	for _, size := range []int{21, 20 * (maxSuspectLogs + 1)} {
		var req kmsg.BrokerHeartbeatRequest
		if req.UnknownTags.Set(owntag.SuspectLogs, make([]byte, size)); !SuspectLogsIn(&req).All {
			t.Errorf("a value of %d bytes was accepted", size)
		}
	}
}
