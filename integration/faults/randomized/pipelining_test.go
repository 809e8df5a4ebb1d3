//go:build processes

package randomized

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

const (
	pipelinedPartitions = 2
	pipelinedKills      = 2
)

// TestPipelinedProducer kills partition leaders while an idempotent librdkafka producer has several requests in flight, and checks that each partition
// has every record once and in order.
func TestPipelinedProducer(t *testing.T) {
	t.Parallel()
	const topic = "pipelined"
	python, c := peer.Python(t), startCombinedReference(t.Context(), t)
	ctx, cancel := context.WithTimeout(peer.WithClientOptions(t.Context(), c.security...), 2*recoveryTimeout)
	defer cancel()
	load := &nodeLoad{bootstrap: c.bootstrap, auth: c.security}
	client := cluster.NewClient(t, load.options()...)
	defer client.Close()
	admin := kadm.NewClient(client)
	cluster.CreateTopic(ctx, t, admin, pipelinedPartitions, 3, cluster.MinISR(2), topic)
	written := produceWithLibrdkafka(ctx, t, python, c.clientConfig, topic)
	for range pipelinedKills {
		time.Sleep(2 * time.Second)
		found, err := admin.ListTopics(ctx, topic)
		if err != nil {
			t.Fatal(err)
		}
		leader := c.nodes[found[topic].Partitions[0].Leader-1]
		leader.Kill()
		time.Sleep(time.Second)
		cluster.StartReady(ctx, t, leader)
	}
	wantNumbers(ctx, t, load, topic, written())
}

// produceWithLibrdkafka produces until stop is called. stop returns the number of records per partition.
func produceWithLibrdkafka(ctx context.Context, t *testing.T, python string, c clientConfig, topic string) (stop func() int) {
	t.Helper()
	arguments := []string{filepath.Join("programs", "pipelined.py"), strings.Join(c.bootstrap, ","), topic, fmt.Sprint(pipelinedPartitions)}
	cmd := exec.CommandContext(ctx, python, append(arguments, c.librdkafka...)...)
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, os.Stderr
	in, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	return func() int {
		_ = in.Close()
		if err := cmd.Wait(); err != nil {
			t.Fatalf("librdkafka: %v", err)
		}
		n, err := strconv.Atoi(strings.TrimSpace(out.String()))
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
}

// wantNumbers checks that each partition of a topic holds exactly the numbers from 0 to count-1.
func wantNumbers(ctx context.Context, t *testing.T, load *nodeLoad, topic string, count int) {
	t.Helper()
	client := cluster.NewClient(t, load.options(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%s: %d records per partition", topic, count)
	var next [pipelinedPartitions]int
	for left := pipelinedPartitions * count; left > 0 && !t.Failed(); {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%s: %d records are missing: %v", topic, left, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if want := strconv.Itoa(next[r.Partition]); string(r.Value) != want && !t.Failed() {
				t.Errorf("%s-%d has %s at offset %d, want %s", topic, r.Partition, r.Value, r.Offset, want)
			}
			next[r.Partition]++
			left--
		})
	}
	ends.Each(func(e kadm.ListedOffset) {
		if e.Offset != int64(count) {
			t.Errorf("%s-%d ends at offset %d, want %d", topic, e.Partition, e.Offset, count)
		}
	})
}
