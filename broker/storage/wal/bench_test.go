package wal

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"kvorum/internal/testkit/testtier"
	"kvorum/internal/vfs"
)

// BenchmarkReplay replays the entries of one checkpoint interval, none of which has reached its segment.
func BenchmarkReplay(b *testing.B) {
	testtier.Manual(b, "KVORUM_BENCH")
	const logs = 1000
	data := make([]byte, 1024)
	for b.Loop() {
		b.StopTimer()
		dir := b.TempDir()
		w := New(Options{FS: vfs.Default, Dir: dir, Random: rand.Reader})
		for i := range logs {
			path := segmentPath(vfs.Default, dir, fmt.Sprint("t-", i), 0)
			if err := errors.Join(os.Mkdir(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o644)); err != nil {
				b.Fatal(err)
			}
		}
		for position := int64(0); !w.NeedsCheckpoint(); position += int64(len(data)) {
			var c Commit
			for i := range logs {
				c, _ = w.Add(&Entry{Log: fmt.Sprint("t-", i), Position: position, Data: data})
			}
			if err := w.Sync(c); err != nil {
				b.Fatal(err)
			}
		}
		w.Fail(errClosed) // Close then leaves the files, as a crash does.
		_ = w.Close()
		b.StartTimer()
		if r, err := Replay(vfs.Default, dir, ReplayOptions{}); err != nil || r.Restored != w.Stats().Entries {
			b.Fatalf("got %+v, %v", r, err)
		}
	}
}
