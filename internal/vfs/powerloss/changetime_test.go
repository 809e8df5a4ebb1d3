//go:build linux

package powerloss

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"kvorum/internal/vfs"
)

// zeros makes every draw 0, so that a power loss keeps all data and all names.
type zeros struct{}

func (zeros) Uint64() uint64 { return 0 }

func TestPowerLossKeepsTheChangeTimeOfAnIntactFile(t *testing.T) {
	journal, path := t.TempDir(), filepath.Join(t.TempDir(), "file")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	changedNs := func() int64 {
		s, err := New(journal)
		check(err)
		info, err := s.Stat(path)
		check(err)
		return vfs.ChangedNs(info)
	}
	s, err := New(journal)
	check(err)
	f, err := vfs.Create(s, path)
	check(err)
	_, err = f.Write([]byte("unsynced"))
	check(err)
	check(f.Close())
	before := changedNs()
	for clock := filepath.Join(t.TempDir(), "clock"); ; { // The clock of a file system advances in steps.
		check(os.WriteFile(clock, []byte{0}, 0o644))
		info, err := os.Stat(clock)
		if check(err); vfs.ChangedNs(info) > before {
			break
		}
	}
	_, err = Lose(journal, rand.New(zeros{}))
	if check(err); changedNs() != before {
		t.Errorf("got %d, want %d", changedNs(), before)
	}
}
