//go:build processes

package tieredstorage

import (
	"os"
	"path/filepath"
	"testing"

	"kvorum/integration/kit/disk"
	"kvorum/integration/kit/tiering"
)

// TestFullDisk writes 48 MiB to a disk with 32 MiB free, without a local retention limit. The bucket is unavailable until the disk rejects producers. The
// broker must then make space by copying segments and deleting them.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	if !disk.InMountNamespace(t) {
		return
	}
	f := format(t, 1, nil)
	disk.MoveTo(t, f.broker(first))
	if err := os.WriteFile(filepath.Join(f.broker(first).DataDir(), "filler"), make([]byte, 96<<20), 0o644); err != nil {
		t.Fatal(err)
	}
	f = f.run()
	topic := f.CreateTopic("large", map[string]string{"local.retention.bytes": "-2"}, first)
	restore, produced := f.hide(f.store.Root), make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < 12 && err == nil; i++ {
			err = topic.TryProduce(4 * segment)
		}
		produced <- err
	}()
	f.awaitUnhealthy(f.shell(), "is low on disk space")
	restore()
	f.NoError(<-produced)
	f.wantOffset(topic, tiering.Earliest, 0)
	topic.Verify(0)
}
