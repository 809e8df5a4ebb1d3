package tieredstorage

import (
	"testing"

	"kvorum/integration/kit/disk"
	"kvorum/integration/kit/tiering"
)

// TestFullDisk writes 160 MiB to a disk of 128 MiB, without a local retention limit. The broker must make space by deleting segments that it has copied.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	if !disk.InMountNamespace(t) {
		return
	}
	f := format(t, 1, nil)
	disk.MoveTo(t, f.broker(first))
	f = f.run()
	topic := f.CreateTopic("large", map[string]string{"local.retention.bytes": "-2"}, first)
	for range 10 {
		topic.Produce(16 * segment)
	}
	f.wantOffset(topic, tiering.Earliest, 0)
	topic.Verify(0)
}
