package wal

import (
	"crypto/rand"
	"os"
	"slices"
	"testing"

	"kvorum/internal/vfs"
)

func TestMarkFilesRemainWhileTheWALOrThePinNeedsThem(t *testing.T) {
	dir := t.TempDir()
	w := New(Options{FS: vfs.Default, Dir: dir, Random: rand.Reader})
	expect := func(err error, others ...string) {
		t.Helper()
		entries, _ := os.ReadDir(dir)
		var got, want []string
		for _, e := range entries {
			got = append(got, e.Name())
		}
		if others != nil {
			want = slices.Sorted(slices.Values(append(others, markFiles...)))
		}
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("got %q and %v, want %q", got, err, want)
		}
	}
	expect(w.Pin("note"), PinFile)
	report, err := Replay(vfs.Default, dir, ReplayOptions{})
	if expect(err, PinFile); report.Marked {
		t.Error("a pinned mark was reported as a WAL")
	}
	expect(w.Unpin())

	expect(w.files.openNext(), DirName)
	expect(w.Pin("note"), DirName, PinFile)
	expect(w.Unpin(), DirName)
	expect(w.Pin("note"), DirName, PinFile)
	expect(w.Close(), PinFile)
}
