//go:build processes

package zookeeper

import (
	"os"
	"path/filepath"
	"testing"

	"kvorum/internal/vfs"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/migration/mirror"
	"kvorum/migration/znode"
	"kvorum/snapshot"
	"kvorum/snapshot/loader"
)

// TestVerify checks that `kvorum migrate verify` finds no differences in what a Mirror has written, and that it detects later external changes.
func TestVerify(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	z := startZooKeeper(ctx, t)
	m := claimed(ctx, t, z.open(ctx, t), 3001, 5)
	md := &metadata{t: t, im: image.Empty()}
	md.add(&record.FeatureLevelRecord{Name: image.FeatureMetadataVersion, FeatureLevel: int16(image.MV39IV0)})
	for i := range 24 {
		md.step(i)
	}
	apply(ctx, t, m, md.im)

	dir := t.TempDir()
	snapshots, err := snapshot.OpenDir(vfs.Default, dir)
	if err != nil {
		t.Fatal(err)
	}
	id, err := loader.SaveSnapshot(snapshots, md.im, snapshot.Header{}, 1)
	if err != nil {
		t.Fatal(err)
	}
	secret := filepath.Join(dir, "secret")
	if err := os.WriteFile(secret, []byte(Secret), 0o600); err != nil {
		t.Fatal(err)
	}
	verify := []string{"migrate", "verify", "--zookeeper", z.connect, "--metadata", filepath.Join(dir, snapshot.Name(id)),
		"--password-encoder-secret-file", secret, "-o", "json"}
	var got mirror.Comparison
	kvorum(ctx, t, 0, &got, verify...)
	if !got.Equal() || got.Items < 15 || got.ZooKeeperHash != got.ImageHash || got.Offset != md.im.At().Offset {
		t.Errorf("%+v", got)
	}
	if len(got.Settings) != 1 || got.Settings[0].Check != "settings" {
		t.Errorf("got %+v, want a note that the configs were not compared", got.Settings)
	}
	kvorumFails(ctx, t, `"unchecked"`, append(verify, "--password-encoder-secret-file=")...)
	_, err = m.Apply(ctx, md.add(&record.AccessControlEntryRecord{ID: [16]byte{1}, ResourceType: 2, ResourceName: "team/app", PatternType: 3, Principal: "User:a",
		Host: "*", Operation: 3, PermissionType: 3}))
	noError(t, err)
	verify = append(verify, "--metadata", checkpointed(t, md.im))
	kvorumFails(ctx, t, "1 item that only the metadata log has", verify...)
	verify = append(verify, "--allow", "only-in-log")
	kvorum(ctx, t, 0, &got, verify...)
	z.set(t, znode.TopicConfigPath("topic-0"), `{"version":1,"config":{"retention.ms":"behind our back"}}`)
	z.create(t, znode.TopicPath("stray"),
		`{"version":3,"topic_id":"AAAAAAAAAAAAAAAAAAAAEQ","partitions":{"0":[1]},"adding_replicas":{},"removing_replicas":{}}`)
	kvorum(ctx, t, 2, &got, verify...)
	if len(got.Differences) != 2 || got.Differences[0].Kind != mirror.Extra || got.Differences[1].Kind != mirror.Different ||
		got.ZooKeeperHash == got.ImageHash {
		t.Errorf("%+v", got)
	}
}
