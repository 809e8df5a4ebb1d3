package quorum

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/quorumrecovery"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/internal/testtier"
)

// TestRecoverySpeed recovers the quorum of a cluster with KVORUM_PARTITIONS partitions on two brokers, and logs the duration of each step.
func TestRecoverySpeed(t *testing.T) {
	testtier.Manual(t, "KVORUM_PARTITIONS")
	wanted := envInt(t, "KVORUM_PARTITIONS")
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	s := &testCluster{t: t, ctx: ctx, q: cluster.StartKvorum(ctx, t, cluster.Options{Size: 3})}
	brokers := s.q.StartKvorumBrokers(ctx, t, 2, nil)
	const each = 5000
	for n := range (wanted + each - 1) / each {
		s.createMany(fmt.Sprintf("many-%d", n), min(each, wanted-n*each))
	}
	for _, b := range brokers {
		s.wait(b.String()+" sees the last topic", func() bool { return s.hasTopic(b.Client, fmt.Sprintf("many-%d", (wanted-1)/each)) })
	}
	for i := range s.q.Controllers {
		s.node(i).Kill()
		if err := os.RemoveAll(s.node(i).DataDir()); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(quorumrecovery.MinSilence) // Keep this wait out of the time measured for execute.
	step := func(what string, do func()) {
		start := time.Now()
		do()
		t.Logf("%s: %v", what, time.Since(start).Round(time.Millisecond))
	}
	command := func(verb string, args ...string) {
		args = append([]string{"quorum", "recover", verb, "--timeout", "1m", "--brokers", brokers[0].Client}, args...)
		if out, code := s.run(args...); code != 0 {
			t.Fatalf("%v: exit status %d\n%s", args, code, out)
		}
	}
	to := filepath.Join(t.TempDir(), "new")
	step("plan", func() { command("plan") })
	step("from execute to the first new topic", func() {
		step("execute", func() { command("execute", "--to", to) })
		step("format", func() {
			for i := range s.q.Controllers {
				s.node(i).Format(ctx, t, s.q.ClusterID, "--import", filepath.Join(to, "1"), "--import", filepath.Join(to, "2"), "--import", filepath.Join(to, "3"))
			}
		})
		step("start", func() { s.q.Start(ctx, t) })
		step("create a topic", func() { s.create("after") })
	})
}

// createMany creates a topic with the given number of partitions and replication factor 1.
func (s *testCluster) createMany(name string, partitions int) {
	s.t.Helper()
	s.wait("topic "+name+" exists", func() bool {
		err := peer.Request(s.ctx, s.q.Addresses[s.q.Active(s.ctx, s.t)], func(ctx context.Context, b *kgo.Broker) error {
			req := kmsg.NewPtrCreateTopicsRequest()
			topic := kmsg.NewCreateTopicsRequestTopic()
			topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, int32(partitions), 1
			req.Topics = append(req.Topics, topic)
			resp, err := req.RequestWith(ctx, b)
			if err == nil {
				err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
			}
			return err
		})
		return err == nil || strings.Contains(err.Error(), kerr.TopicAlreadyExists.Message)
	})
}
