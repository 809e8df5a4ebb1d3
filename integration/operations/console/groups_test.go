//go:build processes

package console

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/clock"
)

// packers is a share group that consumes shipments, and counter is a Kafka Streams group that counts page views.
const packers, counter = "packers", "counter"

// newGroups runs one member of each group until the test ends.
func (s *shop) newGroups() {
	s.Helper()
	ctx, stop := context.WithCancel(s.ctx)
	var working sync.WaitGroup
	s.Cleanup(func() { stop(); working.Wait() })
	packer := s.newClient("packer-1", kgo.ShareGroup(packers), kgo.ConsumeTopics("shipments"))
	working.Go(func() {
		for ctx.Err() == nil {
			packer.PollFetches(ctx)
		}
	})
	working.Go(func() { s.runStreamsMember(ctx) })
}

// runStreamsMember sends heartbeats as a member of the Streams group, and reports each assigned task as active.
func (s *shop) runStreamsMember(ctx context.Context) {
	const interval = 300 * time.Millisecond
	process, none := "counter-1", []kmsg.TaskIDs{}
	client := s.newClient(process)
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.ProcessID, req.RebalanceTimeoutMillis = counter, process, &process, int32(waitTimeout.Milliseconds())
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = none, none, none
	req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"page-views"}}},
	}
	for clock.Sleep(ctx, interval) {
		at := s.admin.FindGroupCoordinators(ctx, counter)[counter]
		if at.Err != nil {
			continue
		}
		resp, err := client.Broker(int(at.NodeID)).RetriableRequest(ctx, req) // franz-go cannot route this request to the coordinator by itself.
		if err != nil {
			continue
		}
		heartbeat := resp.(*kmsg.StreamsGroupHeartbeatResponse)
		if heartbeat.ErrorCode != 0 {
			s.Errorf("StreamsGroupHeartbeat returned error code %d", heartbeat.ErrorCode)
			return
		}
		req.MemberEpoch, req.Topology = heartbeat.MemberEpoch, nil
		if heartbeat.ActiveTasks != nil {
			req.ActiveTasks = heartbeat.ActiveTasks
		}
	}
}
