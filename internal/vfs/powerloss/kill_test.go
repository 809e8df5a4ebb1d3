//go:build linux

package powerloss

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"kvorum/internal/vfs"
)

func TestKillAfterStopsAllChanges(t *testing.T) {
	// put creates, writes and fsyncs a file.
	for calls, want := range []string{"", "f= ", "f=text ", "f=text "} {
		root := t.TempDir()
		fs := must(New(filepath.Join(t.TempDir(), "journal")))(t)
		fs.KillAfter(calls)
		err := put(fs, root+"/f", "text")
		if killed := calls < 3; errors.Is(err, ErrKilled) != killed || fs.Killed() != killed || view(t, root) != want {
			t.Errorf("%d calls: got %v and the files %q, want %q", calls, err, view(t, root), want)
		}
		check(t, fs.Close())
	}
}

// TestChangesFollowARenamedDirectory checks that an fsync under the new name covers the changes that were made under the old name.
func TestChangesFollowARenamedDirectory(t *testing.T) {
	for seed := range uint64(seeds) {
		root := t.TempDir()
		journal, before, after := root+"/journal", root+"/before", root+"/after"
		check(t, os.Mkdir(before, 0o755))
		fs := must(New(journal))(t)
		check(t, errors.Join(put(fs, before+"/f", "text"), fs.Rename(before, after), vfs.SyncDir(fs, after), fs.Close()))
		must(Lose(journal, rand.New(rand.NewPCG(seed, 4))))(t)
		if found := must(filepath.Glob(root + "/*/f"))(t); len(found) != 1 {
			t.Fatalf("seed %d: found %q, want the file in one of the directories", seed, found)
		}
	}
}
