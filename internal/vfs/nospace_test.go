package vfs

import (
	"errors"
	"io"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// TestWritesRetryWhileDiskIsFull checks that each kind of write retries through three ENOSPC errors and then succeeds.
func TestWritesRetryWhileDiskIsFull(t *testing.T) {
	for name, write := range map[string]func(FS) error{
		"create": func(fs FS) error { _, err := Create(fs, "new"); return err },
		"reuse":  func(fs FS) error { _, err := fs.ReuseForWrite("old", "new", vfs.WriteCategoryUnspecified); return err },
		"rename": func(fs FS) error { return fs.Rename("old", "new") },
		"link":   func(fs FS) error { return fs.Link("old", "new") },
		"mkdir":  func(fs FS) error { return fs.MkdirAll("new", 0o755) },
	} {
		mem := vfs.NewMem()
		if _, err := Create(mem, "old"); err != nil {
			t.Fatal(err)
		}
		full, waits := true, 0
		err := write(WithNoSpaceRetry(errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if full && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
				return syscall.ENOSPC
			}
			return nil
		})), func() { waits++; full = waits < 3 }))
		if err != nil || waits != 3 {
			t.Errorf("%s: %v after %d waits", name, err, waits)
		}
		if _, err := mem.Stat("new"); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// halfFile writes only half of each buffer, like a disk that is filling up.
type halfFile struct {
	File
	got []byte
}

func (f *halfFile) Write(b []byte) (int, error) {
	if len(b) == 1 {
		f.got = append(f.got, b...)
		return 1, nil
	}
	f.got = append(f.got, b[:len(b)/2]...)
	return len(b) / 2, syscall.ENOSPC
}

func TestPartialWriteIsResumed(t *testing.T) {
	f := &halfFile{}
	if n, err := (retryFile{f, func() {}}).Write([]byte("metadata")); n != 8 || err != nil || string(f.got) != "metadata" {
		t.Errorf("wrote %d bytes, %q: %v", n, f.got, err)
	}
}

func TestOtherErrorsAreNotRetried(t *testing.T) {
	broken := errors.New("broken")
	for _, want := range []error{nil, io.ErrUnexpectedEOF, broken} {
		tries := 0
		err := RetryNoSpace(func() { t.Error("unexpected wait for disk space") }, func() error { tries++; return want })
		if tries != 1 || err != want {
			t.Errorf("got %v after %d attempts, want %v", err, tries, want)
		}
	}
}
