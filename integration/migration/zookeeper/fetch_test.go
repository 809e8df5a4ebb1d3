//go:build processes

package zookeeper

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	adminmetadata "kvorum/admin/metadata"
	"kvorum/integration/kit/cluster"
)

// TestFetchMetadata checks that the metadata fetched from a running controller, with and without a snapshot, equals the metadata in the controller's
// directory after it stops.
func TestFetchMetadata(t *testing.T) {
	ctx := t.Context()
	for _, bytes := range []string{"20971520", "4096"} { // log bytes between snapshots
		n := cluster.FormatSingleKvorum(ctx, t, map[string]string{"metadata.log.max.record.bytes.between.snapshots": bytes})
		n.StartReady(ctx, t)
		client, err := kgo.NewClient(kgo.SeedBrokers(n.Bootstrap))
		if err != nil {
			t.Fatal(err)
		}
		for i := range 40 {
			if _, err := kadm.NewClient(client).CreateTopic(ctx, 3, 1, nil, fmt.Sprint("topic-", i)); err != nil {
				t.Fatal(err)
			}
		}
		client.Close()
		dir := fetched(ctx, t, "127.0.0.1:1,"+n.Server.(*cluster.Node).Address, bytes == "4096")
		n.Stop(t)
		got, want := open(t, dir), open(t, n.DataDir())
		fetched, err := got.StateAt(adminmetadata.EndOfLog)
		if err != nil {
			t.Fatal(err)
		}
		at := fetched.Image.At().Offset
		stopped, err := want.StateAt(at)
		if err != nil {
			t.Fatal(err)
		}
		if !fetched.Image.Equal(stopped.Image) || fetched.Image.TopicCount() != 40 {
			t.Errorf("snapshot every %s bytes: at offset %d, fetched %d topics, but the disk has %d", bytes, at, fetched.Image.TopicCount(),
				stopped.Image.TopicCount())
		}
	}
}

// fetched returns a directory with a copy of a running controller's log, with or without a snapshot. It retries, because the controller writes
// snapshots in the background and may start one while the log is being copied.
func fetched(ctx context.Context, t *testing.T, controllers string, snapshot bool) (dir string) {
	t.Helper()
	waitUntil(t, fmt.Sprintf("the log to be fetched (with a snapshot: %t)", snapshot), func() bool {
		dir = t.TempDir()
		err := adminmetadata.Fetch(ctx, admin.Access{Brokers: strings.Split(controllers, ","), Timeout: timeout}, dir)
		found, _ := filepath.Glob(filepath.Join(dir, "*.checkpoint"))
		return err == nil && (len(found) > 0) == snapshot
	})
	return dir
}

func open(t *testing.T, dir string) *adminmetadata.Log {
	t.Helper()
	m, err := adminmetadata.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close() })
	return m
}
