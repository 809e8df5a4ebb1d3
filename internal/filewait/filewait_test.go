package filewait

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestStalledDirectoryCostsOneTimeoutAndRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, contents := time.Now(), make(chan string)
		read := func(string) (string, error) { return <-contents, nil }
		for _, path := range []string{"secrets/a", "secrets/a", "secrets/b"} {
			if _, err := Do(path, read); !errors.Is(err, ErrStalled) || time.Since(start) != timeout {
				t.Errorf("%s: got %v after %v", path, err, time.Since(start))
			}
		}
		if got, err := Do("other/a", func(path string) (string, error) { return path, nil }); got != "other/a" || err != nil {
			t.Errorf("another directory: got %q, %v", got, err)
		}
		close(contents)
		synctest.Wait()
		if _, err := Do("secrets/a", read); err != nil {
			t.Errorf("after the stall: %v", err)
		}
	})
}
