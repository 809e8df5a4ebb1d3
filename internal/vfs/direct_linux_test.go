package vfs_test

import (
	"testing"

	"golang.org/x/sys/unix"

	"kvorum/internal/testkit/testtier"
	"kvorum/internal/vfs"
	"kvorum/internal/vfs/direct"
)

func TestReadsNeitherUseNorChangeThePageCache(t *testing.T) {
	testtier.Soak(t) // .ci/run keeps temporary files in memory, and this test needs a disk.
	const size = 4 << 20
	f, data := randomFile(t, vfs.Default, t.TempDir(), size)
	fromDevice := func(file vfs.File) bool {
		var before, after unix.Rusage
		_ = unix.Getrusage(unix.RUSAGE_SELF, &before)
		if _, err := file.ReadAt(data, 0); err != nil {
			t.Fatal(err)
		}
		_ = unix.Getrusage(unix.RUSAGE_SELF, &after)
		return (after.Inblock-before.Inblock)*512 >= size
	}
	if vfs.DropCache(f, 0); !fromDevice(f) {
		t.Skip("the temporary directory is not on a block device")
	}
	r := direct.NewReader(f)
	defer r.Release()
	if !fromDevice(r) {
		t.Error("the read was served from the page cache")
	}
	if fromDevice(f) {
		t.Error("the read evicted the file")
	}
	if vfs.DropCache(f, 0); !fromDevice(r) || !fromDevice(f) {
		t.Error("the read filled the page cache")
	}
}
