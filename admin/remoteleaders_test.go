package admin_test

import (
	"context"
	"iter"
	"testing"
	"time"

	"kvorum/admin/internal/conn"
	"kvorum/admin/remoteverify"
	"kvorum/broker/kvorumtest"
	"kvorum/broker/remote/bucket"
	"kvorum/internal/clock"
)

// interruptedStore calls a function before each listing, which is in the middle of a verification.
type interruptedStore struct {
	bucket.Store
	interrupt func()
}

func (s interruptedStore) List(ctx context.Context, prefix string) iter.Seq2[bucket.Object, error] {
	s.interrupt()
	return s.Store.List(ctx, prefix)
}

func TestVerificationFollowsLeaderChanges(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	root := t.TempDir()
	cluster := kvorumtest.StartCluster(t, 2, kvorumtest.Property("kvorum.remote.storage.url", "file://"+root),
		kvorumtest.Property("rlmm.config.remote.log.metadata.topic.replication.factor", "2"),
		kvorumtest.Topics(kvorumtest.Topic{Name: "events", Partitions: 2, Replicas: 2, Configs: map[string]string{"remote.storage.enable": "true"}}))
	c, err := conn.Connect(ctx, conn.Access{Brokers: []string{cluster.Bootstrap}, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	store, err := bucket.OpenDirectory(root)
	if err != nil {
		t.Fatal(err)
	}
	o := remoteverify.Options{Store: store, Progress: func(string) {}}
	for { // The brokers create the catalog's topic in the background.
		report, err := remoteverify.Run(ctx, c, o)
		if err == nil && len(report.Unchecked) == 0 {
			break
		}
		if !clock.Sleep(ctx, 50*time.Millisecond) {
			t.Fatalf("before the leader change: got %+v, %v", report, err)
		}
	}
	o.Store = interruptedStore{store, func() { cluster.Stop(2) }}
	if report, err := remoteverify.Run(ctx, c, o); err != nil || len(report.Unchecked) > 0 {
		t.Errorf("got %+v, %v; want a complete check", report, err)
	}
}
