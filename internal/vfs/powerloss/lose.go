//go:build linux

package powerloss

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// sector is the unit that a disk writes atomically.
const sector = 512

// Lost summarizes what a simulated power loss undid.
type Lost struct {
	Files int   // files whose contents changed
	Bytes int64 // total bytes by which the files shrank
	Names int   // directory changes that were undone
}

// Lose simulates a power loss by undoing some of the unsynced changes in the journal dir. The process that used the journal must have exited. Each
// file loses none, all, or random sectors of its unsynced data, and each directory loses its most recent changes. Whatever remains then counts as
// synced.
func Lose(dir string, random *rand.Rand) (Lost, error) {
	var lost Lost
	held, err := filepath.Glob(filepath.Join(dir, inodesDir, "*"))
	if err != nil {
		return lost, err
	}
	for _, d := range held {
		if err := loseBytes(d, random, &lost); err != nil {
			return lost, fmt.Errorf("undo writes in %s: %w", d, err)
		}
	}
	if err := loseNames(dir, random, &lost); err != nil {
		return lost, fmt.Errorf("undo directory changes in %s: %w", dir, err)
	}
	for _, d := range held {
		if err := removeInode(d); err != nil {
			return lost, err
		}
	}
	losses, err := lossesSoFar(dir)
	if err != nil {
		return lost, err
	}
	return lost, errors.Join(os.WriteFile(filepath.Join(dir, lossesName), []byte(strconv.Itoa(losses+1)), 0o644),
		os.RemoveAll(filepath.Join(dir, savedDir)), os.RemoveAll(filepath.Join(dir, namesName)))
}

// lossesSoFar returns how many times Lose has been called on dir.
func lossesSoFar(dir string) (int, error) {
	text, err := os.ReadFile(filepath.Join(dir, lossesName))
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(text)))
}

func loseBytes(dir string, random *rand.Rand, lost *Lost) error {
	notes, err := readUndoRecords(dir)
	path := filepath.Join(dir, linkName)
	if err != nil || len(notes) == 0 {
		return err
	}
	now, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil // the file was unlinked
	}
	if err != nil {
		return err
	}
	left := before(notes, now)
	switch draw := random.IntN(4); {
	case draw == 0:
		left = now
	case draw == 1:
		left = torn(left, now, random)
	}
	if string(left) == string(now) {
		return nil
	}
	lost.Files++
	lost.Bytes += int64(max(0, len(now)-len(left)))
	return os.WriteFile(path, left, 0o644) // writes to the same inode, so all hard links see it
}

// before returns a file's contents with all the undo records applied.
func before(notes []undoRecord, now []byte) []byte {
	old := slices.Clone(now)
	for _, n := range slices.Backward(notes) {
		switch {
		case n.Size != nil:
			old = resize(old, *n.Size)
		default:
			old = resize(old, max(int64(len(old)), n.Offset+int64(len(n.Old))))
			copy(old[n.Offset:], n.Old)
		}
	}
	return old
}

// torn returns the contents of a file in which only some sectors were written.
func torn(old, now []byte, random *rand.Rand) []byte {
	short, long := min(len(old), len(now)), max(len(old), len(now))
	size := short + random.IntN(long-short+1)
	if size < long {
		size = max(short, size/sector*sector)
	}
	out, written := resize(old, int64(size)), resize(now, int64(size))
	for at := 0; at < size; at += sector {
		if random.IntN(4) > 0 {
			copy(out[at:min(at+sector, size)], written[at:])
		}
	}
	return out
}

// resize returns a copy of b, truncated or zero-padded to size.
func resize(b []byte, size int64) []byte {
	out := make([]byte, size)
	copy(out, b)
	return out
}

func loseNames(dir string, random *rand.Rand, lost *Lost) error {
	pending, err := readChanges(dir)
	if err != nil {
		return err
	}
	byDir := map[string]int{}
	for _, c := range pending {
		byDir[filepath.Dir(c.Path)]++
	}
	kept := map[string]int{} // per directory, how many of the oldest changes survive
	for _, c := range pending {
		d := filepath.Dir(c.Path)
		if _, drawn := kept[d]; drawn {
			continue
		}
		kept[d] = 0
		switch random.IntN(4) {
		case 0:
			kept[d] = byDir[d]
		case 1:
			kept[d] = random.IntN(byDir[d] + 1)
		}
	}
	survives := make([]bool, len(pending))
	for i, c := range pending {
		d := filepath.Dir(c.Path)
		survives[i] = kept[d] > 0
		kept[d]--
	}
	for i, c := range slices.Backward(pending) {
		if survives[i] {
			continue
		}
		if c.Kind == renamed {
			relocate(pending[:i], c.Path, c.From)
		}
		lost.Names++
		if err := c.undo(dir); err != nil {
			return fmt.Errorf("undo %+v: %w", c, err)
		}
	}
	return nil
}
