package storage

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"kvorum/internal/vfs"
)

// writtenToDevice returns the number of bytes that have been written to the block device of a directory.
func writtenToDevice(t *testing.T, dir string) int {
	const sectorsWrittenField, sectorBytes = 6, 512
	var s unix.Stat_t
	if err := unix.Stat(dir, &s); err != nil {
		t.Fatal(err)
	}
	stat, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(s.Dev), unix.Minor(s.Dev)))
	if err != nil {
		t.Fatal(err)
	}
	sectors, err := strconv.Atoi(strings.Fields(string(stat))[sectorsWrittenField])
	if err != nil {
		t.Fatal(err)
	}
	return sectors * sectorBytes
}

func TestAppendedDataReachesTheDeviceWithoutAFlush(t *testing.T) {
	const mib, appended, queued = 1 << 20, 160 << 20, 128 << 20
	dir, files := mountExt4(t, 256*mib), NewFiles(vfs.Default, 1)
	file, before := files.File(filepath.Join(dir, "segment")), writtenToDevice(t, dir)
	f, err := file.Acquire()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Invalidate() }()
	defer file.Release()
	for position, data := int64(0), make([]byte, mib); position < appended; position += mib {
		if _, err := f.WriteAt(data, position); err != nil {
			t.Fatal(err)
		}
		file.Appended(position, mib)
	}
	deadline := time.Now().Add(25 * time.Second) // The kernel starts its own writeback after 30 s.
	await := func(want int) {
		for ; writtenToDevice(t, dir)-before < want; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("%d bytes have reached the device, want %d", writtenToDevice(t, dir)-before, want)
			}
		}
	}
	await(appended - queued)
	go files.RunWriteback(t.Context())
	await(appended)
}
