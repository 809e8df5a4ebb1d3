package vfs_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"testing"

	pebble "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/vfs"
	"kvorum/internal/vfs/direct"
)

// These are the values that package direct must use.
const (
	maxRead   = 256 << 10
	alignment = 4096
)

func randomFile(t *testing.T, fs vfs.FS, dir string, size int) (vfs.File, []byte) {
	t.Helper()
	data, path := make([]byte, size), fs.PathJoin(dir, "file")
	_, _ = rand.Read(data)
	if err := vfs.Replace(fs, path, data); err != nil {
		t.Fatal(err)
	}
	f, err := fs.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f, data
}

func TestUnalignedReadsMatchTheFile(t *testing.T) {
	const size = 2*maxRead + 777
	for dir, fs := range map[string]vfs.FS{t.TempDir(): vfs.Default, "/": pebble.NewMem()} {
		f, data := randomFile(t, fs, dir, size)
		r := direct.NewReader(f)
		for _, at := range []int64{0, 1, alignment - 1, maxRead, size - 1, size, size + alignment} {
			for _, length := range []int{1, alignment, maxRead + 1, size} {
				got, want := make([]byte, length), make([]byte, length)
				n, err := r.ReadAt(got, at)
				if m, wantErr := bytes.NewReader(data).ReadAt(want, at); n != m || !errors.Is(err, wantErr) || !bytes.Equal(got, want) {
					t.Errorf("%s: %d bytes at %d: got %d, %v; want %d, %v", dir, length, at, n, err, m, wantErr)
				}
			}
		}
		r.Release()
	}
}
