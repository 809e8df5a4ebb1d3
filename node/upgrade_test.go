package node_test

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/metadata"
	"kvorum/metadatalog/image"
)

// TestUpgradeRegistersLogDirectories checks that a broker that registered before metadata.version supported directory IDs reports its directories and
// replica assignments after the upgrade, without a restart. The controller needs them to move leadership off a failed directory.
func TestUpgradeRegistersLogDirectories(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*testTimeout)
	defer cancel()
	at, stop := runNode(t, combinedAt(t, image.MV36IV2))
	c := client(t, at.Client.String())
	if _, err := createTopic(ctx, t, c, "a", 2); err != nil {
		t.Fatal(err)
	}
	before := metadataOf(ctx, t, at.Controller.String()).Broker(1)
	if len(before.Directories) != 0 {
		t.Fatalf("got directories %v at 3.6-IV2, want none", before.Directories)
	}
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: image.FeatureMetadataVersion, MaxVersionLevel: int16(image.MaxMetadataVersion), UpgradeType: 1},
	}
	resp, err := req.RequestWith(ctx, c)
	if err != nil || resp.ErrorCode != 0 {
		t.Fatalf("upgrade: %v, %v", err, resp)
	}
	for {
		im := metadataOf(ctx, t, at.Controller.String())
		now, topic := im.Broker(1), im.TopicByName("a")
		if now.Epoch != before.Epoch || now.Fenced {
			t.Fatalf("the upgrade changed the broker's epoch or fenced it: %+v", now)
		}
		if d := now.Directories; len(d) == 1 && topic.Partition(0).Directory(1) == d[0] && topic.Partition(1).Directory(1) == d[0] {
			break
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("after the upgrade the broker has directories %v, and a replica is in %s", now.Directories, topic.Partition(0).Directory(1))
		}
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
}

// metadataOf returns a controller's committed metadata.
func metadataOf(ctx context.Context, t *testing.T, controller string) *image.Image {
	t.Helper()
	dir := t.TempDir()
	if err := metadata.Fetch(ctx, admin.Access{Brokers: []string{controller}, Timeout: testTimeout}, dir); err != nil {
		t.Fatal(err)
	}
	m, err := metadata.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = m.Close() }()
	state, err := m.StateAt(metadata.EndOfLog)
	if err != nil {
		t.Fatal(err)
	}
	return state.Image
}
