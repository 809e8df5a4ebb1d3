//go:build processes

package randomized

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/crowd"
	"kvorum/protocol/batch"
)

const (
	largeGroupMembers = 900
	// largeGroupBatchBytes is the max.message.bytes of __consumer_offsets. It is small enough that the target assignment spans several batches, as it
	// would by default if each member had partitions of 50 topics.
	largeGroupBatchBytes = "16384"
)

// TestLargeGroup gives 900 consumers a new target assignment and simulates a power loss after only some of its batches are written. The group must
// soon be stable again, with an owner for every partition. It takes 15 s.
func TestLargeGroup(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), recoveryTimeout)
	defer cancel()
	node := cluster.FormatSingleKvorum(ctx, t, map[string]string{"offsets.topic.num.partitions": "1"})
	node.StartReady(ctx, t)
	client := cluster.NewClient(t, kgo.SeedBrokers(node.Bootstrap))
	defer client.Close()
	admin := kadm.NewClient(client)
	group := &crowd.Group{Address: node.Bootstrap, ID: "crowd", Retry: true, Topics: []string{"first", "second", "third"}}
	grow := func(topic string) {
		cluster.CreateTopic(ctx, t, admin, largeGroupMembers, 1, nil, topic)
		group.Partitions += largeGroupMembers
	}
	grow("first")
	if found := admin.FindGroupCoordinators(ctx, group.ID)[group.ID]; found.Err != nil {
		t.Fatal(found.Err)
	}
	size := largeGroupBatchBytes
	if _, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "max.message.bytes", Value: &size}}, "__consumer_offsets"); err != nil {
		t.Fatal(err)
	}
	for range largeGroupMembers {
		if err := group.Add(ctx); err != nil {
			t.Fatal(err)
		}
	}
	defer group.Close()
	settle := func(epoch int32) {
		t.Helper()
		if err := group.Settle(ctx, epoch); err != nil {
			t.Fatal(err)
		}
	}
	settle(1)
	for _, topic := range group.Topics[1:] {
		log := filepath.Join(node.DataDir(), "__consumer_offsets-0", "00000000000000000000.log")
		before, epoch := sizeOf(t, log), group.Members[0].Epoch
		grow(topic)
		settle(epoch + 1)
		node.Kill()
		batches := loseTargets(t, log, before)
		start := time.Now()
		node.StartReady(ctx, t)
		settle(epoch + 1)
		t.Logf("the target assignment of %d members took %d batches, of which all but the first were lost; stable again after %v, in epoch %d", largeGroupMembers,
			batches,
			time.Since(start).Round(time.Millisecond), group.Members[0].Epoch)
	}
}

func sizeOf(t *testing.T, file string) int64 {
	t.Helper()
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	return info.Size()
}

// targetMember is the type of the record that holds a member's target assignment.
const targetMember = 7

// loseTargets truncates a log after the first target assignment batch that follows the file position from, as a power loss could. It returns the
// number of target assignment batches.
func loseTargets(t *testing.T, file string, from int64) (batches int) {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	at, keep := from, int64(0)
	for v, err := range batch.All(data[from:]) {
		if err != nil {
			break // The written data ends here.
		}
		at += int64(v.Size())
		records := v.Records()
		if !records.Next() || len(records.Record().Key) < 2 || records.Record().Key[1] != targetMember {
			if batches > 0 {
				break
			}
			continue
		}
		if batches++; batches == 1 {
			keep = at
		}
	}
	if batches < 2 {
		t.Fatalf("the target assignment of %d members took %d batches, want at least 2", largeGroupMembers, batches)
	}
	if err := os.Truncate(file, keep); err != nil {
		t.Fatal(fmt.Errorf("truncate the log: %w", err))
	}
	return batches
}
