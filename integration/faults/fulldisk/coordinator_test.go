//go:build processes && linux

package fulldisk

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"kvorum/integration/kit/cluster"
)

// A lack of file descriptors takes a log offline like a full disk. The test uses it because a broker often notices a full disk before a write fails.
func TestCoordinatorReturnsWithItsLog(t *testing.T) {
	ctx := t.Context()
	d := cluster.FormatSixProcesses(ctx, t, cluster.Binary(t))
	d.Start(ctx)
	var coordinator *cluster.Node
	admin := d.Admin()
	d.Eventually("the group has a coordinator", func(ctx context.Context) error {
		found := admin.FindGroupCoordinators(ctx, "g")["g"]
		if found.Err == nil {
			coordinator = d.Brokers[slices.IndexFunc(d.Brokers, func(n *cluster.Node) bool { return n.ID == found.NodeID })]
		}
		return found.Err
	})
	connection := d.NewClient(kgo.SeedBrokers(coordinator.Client)).SeedBrokers()[0]
	topics, err := admin.ListTopics(ctx, cluster.Topic)
	d.NoError(err)
	awaitCommit := func(generation int32, want int16) {
		t.Helper()
		d.Eventually(fmt.Sprint("a commit returns the error code ", want), func(ctx context.Context) error {
			req := kmsg.OffsetCommitRequest{Group: "g", Generation: generation, Topics: []kmsg.OffsetCommitRequestTopic{{
				Topic: cluster.Topic, TopicID: topics[cluster.Topic].ID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}},
			}}}
			resp, err := req.RequestWith(ctx, connection)
			if err == nil && resp.Topics[0].Partitions[0].ErrorCode != want {
				err = fmt.Errorf("got the error code %d", resp.Topics[0].Partitions[0].ErrorCode)
			}
			return err
		})
	}
	awaitCommit(1, kerr.GroupIDNotFound.Code) // This opens the connection and writes nothing, so the next commit has to create a segment.

	var limit unix.Rlimit
	pid := coordinator.Process().PID()
	d.NoError(unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &limit))
	d.NoError(unix.Prlimit(pid, unix.RLIMIT_NOFILE, &unix.Rlimit{Max: limit.Max}, nil))
	awaitCommit(-1, kerr.CoordinatorLoadInProgress.Code)
	d.NoError(unix.Prlimit(pid, unix.RLIMIT_NOFILE, &limit, nil))
	awaitCommit(-1, 0)
	d.AwaitHealthy(ctx)
}
