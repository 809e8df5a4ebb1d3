//go:build processes

package zookeeper

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	client "github.com/go-zookeeper/zk"

	"kvorum/admin/migrate"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/migration/export"
	"kvorum/migration/mirror"
	"kvorum/migration/znode"
	"kvorum/snapshot"
	"kvorum/snapshot/loader"
)

// checkpointed writes a snapshot of the image and returns the file's path.
func checkpointed(t *testing.T, im *image.Image) string {
	t.Helper()
	dir := t.TempDir()
	snapshots, err := snapshot.OpenDir(vfs.Default, dir)
	if err != nil {
		t.Fatal(err)
	}
	id, err := loader.SaveSnapshot(snapshots, im, snapshot.Header{}, 1)
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, snapshot.Name(id))
}

// TestRestore checks that `kvorum migrate restore` updates ZooKeeper to match the metadata log after a finalized migration. It restores both from
// ZooKeeper's remaining content and from the export taken at finalization.
func TestRestore(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	z := startZooKeeper(ctx, t)
	z.create(t, "/cluster", "")
	z.create(t, znode.ClusterIDPath, `{"version":"1","id":"`+recordedCluster+`"}`)
	z.create(t, znode.BrokerIDsPath, "")
	direct := z.open(ctx, t)
	m := claimed(ctx, t, direct, 3001, 5)
	md := &metadata{t: t, im: image.Empty()}
	md.add(&record.FeatureLevelRecord{Name: image.FeatureMetadataVersion, FeatureLevel: int16(image.MV39IV0)},
		&record.ZkMigrationStateRecord{ZkMigrationState: image.ZkMigration})
	for i := range 24 {
		md.step(i)
	}
	apply(ctx, t, m, md.im)
	mirrored := checkpointed(t, md.im)

	dir := t.TempDir()
	backup, secret := filepath.Join(dir, "kept.jsonl"), filepath.Join(dir, "secret")
	if err := os.WriteFile(secret, []byte(Secret), 0o600); err != nil {
		t.Fatal(err)
	}
	var exported export.Export
	kvorum(ctx, t, 0, &exported, "migrate", "export", "--zookeeper", z.connect, "--out", backup, "-o", "json")

	md.add(&record.ZkMigrationStateRecord{ZkMigrationState: image.ZkPostMigration})
	for i := 24; i < 37; i++ {
		md.step(i)
	}
	restore := func(metadata string, more ...string) []string {
		return append([]string{"migrate", "restore", "--zookeeper", z.connect, "--password-encoder-secret-file", secret, "--metadata", metadata,
			"-o", "json"}, more...)
	}
	kvorumFails(ctx, t, "does not contain a finalized migration", restore(mirrored)...)
	end := checkpointed(t, md.im)
	if _, err := z.raw.Create("/kafka"+znode.BrokerPath(7), []byte("{}"), client.FlagEphemeral, client.WorldACL(client.PermAll)); err != nil {
		t.Fatal(err)
	}
	kvorumFails(ctx, t, "broker 7 is running in ZooKeeper mode", restore(end, "--execute")...)
	if err := z.raw.Delete("/kafka"+znode.BrokerPath(7), -1); err != nil {
		t.Fatal(err)
	}

	before := readTree(ctx, t, z)
	var got migrate.ZooKeeperRestore
	kvorum(ctx, t, 0, &got, restore(end)...)
	if len(got.Changed) == 0 || got.FromExport || got.Written > 0 || len(got.Lost) < 2 || got.Offset != md.im.At().Offset {
		t.Errorf("%+v", got)
	}
	if ok, what := sameTree(before, readTree(ctx, t, z)); !ok {
		t.Errorf("a dry run changed %s", what)
	}
	restored := func() {
		t.Helper()
		c := mirror.Compare(readTree(ctx, t, z), md.im, Secret)
		if !c.Equal() || c.Items < 20 {
			t.Errorf("%d items were compared: %+v", c.Items, c.Differences)
		}
		checkRolledBack(ctx, t, direct)
	}
	kvorum(ctx, t, 0, &got, restore(end, "--execute")...)
	if got.Written == 0 || got.Created > 0 {
		t.Errorf("%+v", got)
	}
	restored()

	// ZooKeeper has lost all its data, or is a different ensemble.
	z.wipe(t, "/kafka")
	if err := z.raw.Delete("/kafka", -1); err != nil {
		t.Fatal(err)
	}
	kvorumFails(ctx, t, "specify the export that was saved when the migration was finalized", restore(end)...)
	text, err := os.ReadFile(backup)
	if err != nil {
		t.Fatal(err)
	}
	corrupt := filepath.Join(dir, "cut.jsonl")
	if err := os.WriteFile(corrupt, text[:len(text)*2/3], 0o600); err != nil {
		t.Fatal(err)
	}
	kvorumFails(ctx, t, "line ", restore(end, "--export", corrupt)...)
	if err := os.WriteFile(corrupt, []byte(strings.Replace(string(text), "retention.ms", "retention.sm", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	kvorumFails(ctx, t, "the file was modified", restore(end, "--export", corrupt)...)
	kvorum(ctx, t, 0, &got, restore(end, "--export", backup, "--execute")...)
	if !got.FromExport || got.Created < exported.Nodes/2 || got.Written == 0 {
		t.Errorf("got %+v from an export of %d znodes", got, exported.Nodes)
	}
	restored()
	if n, ok, err := direct.Get(ctx, znode.ClusterIDPath); err != nil || !ok || !strings.Contains(string(n.Data), recordedCluster) {
		t.Errorf("/cluster/id is %s, %v", n.Data, err)
	}
}

func readTree(ctx context.Context, t *testing.T, z *bareZooKeeper) *znode.Tree {
	t.Helper()
	tree, err := z.open(ctx, t).Read(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	return tree
}
