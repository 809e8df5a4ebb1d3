//go:build linux

package powerloss

import (
	"errors"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

func TestFailSyncFailsOnlyTheFirstMatch(t *testing.T) {
	root := t.TempDir()
	journal, failing := filepath.Join(root, "journal"), filepath.Join(root, "failing")
	fs := must(New(journal))(t)
	check(t, put(fs, failing, "before"))
	check(t, FailSync(journal, failing))
	check(t, put(fs, filepath.Join(root, "other"), "unaffected"))
	if err := put(fs, failing, "first"); !errors.Is(err, syscall.EIO) {
		t.Errorf("the first fsync returned %v, want EIO", err)
	}
	check(t, put(fs, failing, "second"))
	if got := must(SyncAttempts(journal))(t); !slices.Equal(got, []string{failing, failing}) {
		t.Errorf("the attempts are %q, want two for %s", got, failing)
	}
}
