//go:build processes

package zookeeper

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/migration/export"
	"kvorum/migration/znode"
)

// TestExport checks that an export file contains every znode unchanged, including binary data, that it records the metadata offset, and that an
// existing file is never overwritten.
func TestExport(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	z := startZooKeeper(ctx, t)
	direct := z.open(ctx, t)
	m := claimed(ctx, t, direct, 3001, 5)
	md := &metadata{t: t, im: image.Empty()}
	md.add(&record.FeatureLevelRecord{Name: image.FeatureMetadataVersion, FeatureLevel: int16(image.MV39IV0)})
	for i := range 24 {
		md.step(i)
	}
	apply(ctx, t, m, md.im)
	z.set(t, znode.TopicConfigPath("topic-0"), "\xff\x00")

	file := filepath.Join(t.TempDir(), "export.jsonl")
	command := []string{"migrate", "export", "--zookeeper", z.connect, "--out", file, "-o", "json"}
	var got export.Export
	kvorum(ctx, t, 0, &got, command...)
	tree, err := direct.Read(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got.Nodes != tree.Len() || got.Nodes < 30 || got.Offset != md.im.At().Offset || got.OffsetAfter != got.Offset {
		t.Errorf("got %+v, want %d znodes at offset %d", got, tree.Len(), md.im.At().Offset)
	}
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info.Mode(), err)
	}
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	digest, found := sha256.New(), 0
	for lines := bufio.NewScanner(f); lines.Scan(); {
		var line struct {
			Path, Data string
			Base64     []byte
			Version    int32
		}
		if err := json.Unmarshal(lines.Bytes(), &line); err != nil {
			t.Fatal(err)
		}
		if line.Path == "" {
			continue // header or footer
		}
		found++
		digest.Write(append(lines.Bytes(), '\n'))
		n, ok := tree.Get(line.Path)
		if !ok || n.Version != line.Version || string(n.Data) != line.Data+string(line.Base64) {
			t.Errorf("exported %+v, but ZooKeeper has %+v", line, n)
		}
	}
	if found != got.Nodes || hex.EncodeToString(digest.Sum(nil)) != got.SHA256 {
		t.Errorf("the file has %d znodes, but the command reported %+v", found, got)
	}
	kvorumFails(ctx, t, "already exists", command...)
}
