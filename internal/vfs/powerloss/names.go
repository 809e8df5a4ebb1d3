//go:build linux

package powerloss

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"kvorum/internal/vfs"
)

type kind string

const (
	made       kind = "made"    // a file or hard link was created at Path
	madeDir    kind = "madedir" // a directory was created at Path
	renamed    kind = "renamed" // From was renamed to Path
	removed    kind = "removed" // the file Path was removed
	removedDir kind = "unmade"  // the directory Path was removed
	synced     kind = "synced"  // changes in the directory Path up to Sequence are on disk
)

// change is a change to a directory's entries, stored as one line of the journal.
type change struct {
	Kind     kind
	Sequence int
	Path     string
	From     string `json:",omitempty"`
	// Saved is the name, in savedDir, of the file that was previously at Path.
	Saved string `json:",omitempty"`
}

// change journals a change and then performs it. path is the file being replaced or removed, which is preserved until the change is on disk.
func (s *FS) change(c change, path string, do func() error) error {
	if err := s.countCall(); err != nil {
		return err
	}
	c.Path, c.From = absolute(c.Path), absolute(c.From)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sequence++
	c.Sequence = s.sequence
	if info, err := os.Lstat(path); path != "" && err == nil && info.Mode().IsRegular() {
		c.Saved = fmt.Sprint(c.Sequence)
		if err := os.Link(path, filepath.Join(s.dir, savedDir, c.Saved)); err != nil {
			return fmt.Errorf("preserve %s: %w", path, err)
		}
	}
	if err := s.write(c); err != nil {
		return err
	}
	s.pending = c.appendTo(s.pending)
	return do() // undo treats a failed change as one that never happened
}

// appendTo adds c to the unsynced changes. If c renames a directory, the changes inside it follow, so that they do not affect a later directory with the
// old name.
func (c change) appendTo(pending []change) []change {
	if c.Kind == renamed {
		relocate(pending, c.From, c.Path)
	}
	return append(pending, c)
}

// relocate updates the changes below a directory that was renamed.
func relocate(changes []change, from, to string) {
	for i := range changes {
		for _, path := range []*string{&changes[i].Path, &changes[i].From} {
			if rest, below := strings.CutPrefix(*path, from+"/"); below {
				*path = filepath.Join(to, rest)
			}
		}
	}
}

// absolute resolves a path for the journal, because Lose runs in a process with another working directory.
func absolute(path string) string {
	if abs, err := filepath.Abs(path); path != "" && err == nil {
		return abs
	}
	return path
}

func (s *FS) write(c change) error {
	text, err := json.Marshal(c)
	if err == nil {
		_, err = s.names.Write(append(text, '\n'))
	}
	return err
}

// Link creates a hard link.
func (s *FS) Link(from, to string) error {
	return s.change(change{Kind: made, Path: to}, "", func() error { return s.FS.Link(from, to) })
}

// Rename renames a file or a directory.
func (s *FS) Rename(from, to string) error {
	return s.change(change{Kind: renamed, Path: to, From: from}, to, func() error { return s.FS.Rename(from, to) })
}

// Remove removes a file or an empty directory.
func (s *FS) Remove(path string) error {
	kind := removed
	if info, err := os.Lstat(path); err == nil && info.IsDir() {
		kind = removedDir
	}
	return s.change(change{Kind: kind, Path: path}, path, func() error { return s.FS.Remove(path) })
}

// RemoveAll removes a directory and its contents.
func (s *FS) RemoveAll(path string) error {
	info, err := os.Lstat(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil && info.IsDir() {
		names, err := s.FS.List(path)
		for _, name := range names {
			err = errors.Join(err, s.RemoveAll(filepath.Join(path, name)))
		}
		if err != nil {
			return err
		}
	}
	return s.Remove(path)
}

// MkdirAll creates a directory and its parents.
func (s *FS) MkdirAll(path string, mode os.FileMode) error {
	if _, err := os.Stat(path); err == nil {
		return s.FS.MkdirAll(path, mode)
	}
	if err := s.MkdirAll(filepath.Dir(path), mode); err != nil {
		return err
	}
	return s.change(change{Kind: madeDir, Path: path}, "", func() error { return s.FS.MkdirAll(path, mode) })
}

// OpenDir opens a directory. Its Sync makes the directory's entries durable.
func (s *FS) OpenDir(path string) (vfs.File, error) {
	d, err := s.FS.OpenDir(path)
	if err != nil {
		return nil, err
	}
	return &directory{File: d, fs: s, path: absolute(path)}, nil
}

type directory struct {
	vfs.File
	fs   *FS
	path string
}

func (d *directory) SyncData() error { return d.Sync() }

func (d *directory) Sync() error {
	d.fs.waitForStall()
	if err := d.fs.countCall(); err != nil {
		return err
	}
	d.fs.mu.Lock()
	covered := d.fs.sequence
	d.fs.mu.Unlock()
	if err := d.fs.syncDisk(d.File.Sync); err != nil {
		return err
	}
	d.fs.mu.Lock()
	defer d.fs.mu.Unlock()
	return d.fs.settle(change{Kind: synced, Path: d.path, Sequence: covered})
}

// settle discards the undo information for changes that are now on disk.
func (s *FS) settle(c change) error {
	if err := s.write(c); err != nil {
		return err
	}
	before := s.pending
	s.pending = c.leaves(before)
	if len(s.pending) == 0 {
		if err := s.names.Truncate(0); err != nil {
			return err
		}
	}
	kept := map[string]bool{}
	for _, p := range s.pending {
		kept[p.Saved] = true
	}
	for _, p := range before {
		if p.Saved != "" && !kept[p.Saved] {
			if err := s.drop(p.Saved); err != nil {
				return err
			}
		}
	}
	return nil
}

// drop removes a preserved file and, if the file has no other link, its undo records.
func (s *FS) drop(saved string) error {
	path := filepath.Join(s.dir, savedDir, saved)
	var stat syscall.Stat_t
	if err := syscall.Lstat(path, &stat); err != nil {
		return fmt.Errorf("drop %s: %w", path, err)
	}
	if n := s.inodes[stat.Ino]; n != nil && n.open == 0 && stat.Nlink <= 2 { // the two links are in savedDir and in the inode's journal
		delete(s.inodes, stat.Ino)
		if err := os.RemoveAll(n.dir); err != nil {
			return err
		}
	}
	return os.Remove(path)
}

// leaves returns the changes that remain unsynced after the sync c.
func (c change) leaves(pending []change) []change {
	var left []change
	for _, p := range pending {
		if p.Sequence > c.Sequence || filepath.Dir(p.Path) != c.Path {
			left = append(left, p)
		}
	}
	return left
}

// readChanges returns the unsynced directory changes, oldest first.
func readChanges(dir string) ([]change, error) {
	text, err := os.ReadFile(filepath.Join(dir, namesName))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	var pending []change
	for line := range bytes.Lines(text) {
		var c change
		if json.Unmarshal(line, &c) != nil {
			continue // truncated by a kill, so the change never happened
		}
		if c.Kind == synced {
			pending = c.leaves(pending)
		} else {
			pending = c.appendTo(pending)
		}
	}
	return pending, nil
}

// undo reverts a change, if it happened.
func (c change) undo(dir string) error {
	restore := func() error {
		if c.Saved == "" {
			return nil
		}
		err := os.Link(filepath.Join(dir, savedDir, c.Saved), c.Path)
		if errors.Is(err, os.ErrExist) || errors.Is(err, os.ErrNotExist) {
			return nil // the change never happened, or the whole directory is gone
		}
		return err
	}
	switch c.Kind {
	case made, madeDir:
		if err := os.RemoveAll(c.Path); err != nil {
			return err
		}
	case renamed:
		if _, err := os.Lstat(c.From); err == nil {
			return nil // the change never happened
		}
		if err := os.Rename(c.Path, c.From); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	case removedDir:
		if err := os.Mkdir(c.Path, 0o755); err != nil && !errors.Is(err, os.ErrExist) && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return restore()
}
