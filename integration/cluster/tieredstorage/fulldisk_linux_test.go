package tieredstorage

import (
	"os"
	"path/filepath"
	"testing"

	"kvorum/integration/kit/disk"
	"kvorum/integration/kit/tiering"
)

// TestFullDisk writes 48 MiB to a disk with 32 MiB free, without a local retention limit. The broker must make space by deleting segments that it has copied.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	if !disk.InMountNamespace(t) {
		return
	}
	f := format(t, 1, nil)
	disk.MoveTo(t, f.broker(first))
	f.must(os.WriteFile(filepath.Join(f.broker(first).DataDir(), "filler"), make([]byte, 96<<20), 0o644))
	f = f.run()
	topic := f.CreateTopic("large", map[string]string{"local.retention.bytes": "-2"}, first)
	for range 12 {
		topic.Produce(4 * segment)
	}
	f.wantOffset(topic, tiering.Earliest, 0)
	topic.Verify(0)
}
