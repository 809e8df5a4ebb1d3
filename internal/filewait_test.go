package internal_test

import (
	"errors"
	"io/fs"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/internal/filewait"
)

// timeout is the value that package filewait must use.
const timeout = 5 * time.Second

func TestStalledDirectoryCostsOneTimeoutAndRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, contents := time.Now(), make(chan string)
		read := func(string) (string, error) { return <-contents, nil }
		for _, path := range []string{"secrets/a", "secrets/a", "secrets/b"} {
			if _, err := filewait.Do(path, read); !errors.Is(err, filewait.ErrStalled) || time.Since(start) != timeout {
				t.Errorf("%s: got %v after %v", path, err, time.Since(start))
			}
		}
		if got, err := filewait.Do("other/a", func(path string) (string, error) { return path, nil }); got != "other/a" || err != nil {
			t.Errorf("another directory: got %q, %v", got, err)
		}
		close(contents)
		synctest.Wait()
		if _, err := filewait.Do("secrets/a", read); err != nil {
			t.Errorf("after the stall: %v", err)
		}
	})
}

func TestIsOutage(t *testing.T) {
	for cause, want := range map[error]bool{syscall.EIO: true, filewait.ErrStalled: true, syscall.ENOENT: false, syscall.EACCES: false} {
		if got := filewait.IsOutage(&fs.PathError{Err: cause}); got != want {
			t.Errorf("%v: got %t", cause, got)
		}
	}
}
