package diskspace

import (
	"context"
	"strings"
	"testing"
	"time"
)

func TestFileStates(t *testing.T) {
	for name, c := range map[string]struct {
		was         State
		free, files int64
		want        State
	}{
		"not counted":                  {Enough, 0, 0, Enough},
		"plenty":                       {Enough, 200, 1 << 20, Enough},
		"few":                          {Enough, 199, 1 << 20, Low},
		"just below resume threshold":  {Low, 249, 1 << 20, Low},
		"at resume threshold":          {Low, 250, 1 << 20, Enough},
		"almost none":                  {Enough, 50, 1 << 20, Full},
		"full until resume threshold":  {Full, 249, 1 << 20, Full},
		"small file system":            {Enough, 6, 200, Enough},
		"small file system, none free": {Enough, 0, 200, Full},
		"tiny file system":             {Enough, 1, 10, Enough},
	} {
		if got := (Usage{FreeFiles: c.free, Files: c.files}).files(c.was); got != c.want {
			t.Errorf("%s: %s after %s, want %s", name, got, c.was, c.want)
		}
	}
}

// TestNoInodes checks that a disk with free bytes but no free inodes is full, reports the inode shortage, and keeps its reserve, since releasing it
// would not help.
func TestNoInodes(t *testing.T) {
	s := newFakeDisk(t, 100*mib)
	d := s.open(limits)
	s.want(d, Enough, 2*mib)
	s.files = 3200
	s.freeFiles = 0
	s.want(d, Full, 2*mib)
	d.WaitToRetry()
	if s.held() != 2*mib {
		t.Errorf("the reserve has %d bytes after a file creation failed", s.held())
	}
	if text := d.Status().Problem(); !strings.Contains(text, "out of inodes, 0 of 3200 free") {
		t.Errorf("problem does not describe the inode shortage: %s", text)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if err := d.WaitForSpace(ctx); err == nil || !strings.Contains(err.Error(), "inodes") {
		t.Errorf("got %v, want an error about inodes", err)
	}
	s.freeFiles = 125
	s.want(d, Enough, 2*mib)
	if err := d.WaitForSpace(t.Context()); err != nil {
		t.Error(err)
	}
}
