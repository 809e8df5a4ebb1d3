//go:build processes

package quorum

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/broker/quorumrecovery"
	"kvorum/integration/kit/cluster"
	"kvorum/internal/testkit/testtier"
)

// TestRecoverySpeed recovers the quorum of a cluster with KVORUM_PARTITIONS partitions on two brokers, and logs the duration of each step.
func TestRecoverySpeed(t *testing.T) {
	testtier.Manual(t, "KVORUM_PARTITIONS")
	wanted := envInt(t, "KVORUM_PARTITIONS")
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	s := startQuorum(ctx, t, 3, "")
	brokers := s.Quorum.StartKvorumBrokers(ctx, t, 2, nil)
	const each = 5000
	for n := range (wanted + each - 1) / each {
		s.createMany(fmt.Sprintf("many-%d", n), min(each, wanted-n*each))
	}
	for _, b := range brokers {
		s.WaitUntil(b.String()+" sees the last topic", func() bool { return s.hasTopic(b.Client, fmt.Sprintf("many-%d", (wanted-1)/each)) })
	}
	for i := range s.Quorum.Controllers {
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
			for i := range s.Quorum.Controllers {
				s.node(i).Format(ctx, t, s.Quorum.ClusterID, "--import", filepath.Join(to, "1"), "--import", filepath.Join(to, "2"), "--import", filepath.Join(to, "3"))
			}
		})
		step("start", func() { s.Quorum.Start(ctx, t) })
		step("create a topic", func() { s.create("after") })
	})
}

// createMany creates a topic with the given number of partitions and replication factor 1.
func (s *operator) createMany(name string, partitions int) {
	s.t.Helper()
	s.WaitUntil("topic "+name+" exists", func() bool {
		err := cluster.TopicSpec{Name: name, Partitions: int32(partitions), Replicas: 1}.RequestAt(s.ctx, s.Quorum.Addresses[s.Quorum.Active(s.ctx, s.t)])
		return err == nil || errors.Is(err, kerr.TopicAlreadyExists)
	})
}
