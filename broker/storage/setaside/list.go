package setaside

import (
	"errors"
	"os"
	"path/filepath"
	"slices"

	"kvorum/broker/storage"
	"kvorum/broker/storage/sidecar"
)

// The journal of a log directory lists its copies. A copy whose file disappears therefore stays in the store, as missing, until an operator deletes it.

// saved is what the journal of one log directory has. The loss of the ages, in milliseconds by ID, only delays an expiry.
type saved struct {
	ages, list sidecar.Value
	copies     []storage.SetAside // the content of list
}

// Restore applies the values in the journal of a log directory to the copies that Load has found there, and keeps the values up to date from then on.
func (s *Store) Restore(logDir string, value func(sidecar.Key) sidecar.Value) error {
	dir := &saved{ages: value(sidecar.SetAsideAges), list: value(sidecar.SetAsideCopies)}
	var ages map[string]int64
	err := errors.Join(dir.ages.Load(&ages), dir.list.Load(&dir.copies))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirs[filepath.Clean(logDir)] = dir
	for path, a := range s.copies {
		if ms, ok := ages[a.ID]; ok && s.fs.PathDir(path) == filepath.Clean(logDir) {
			a.ageMs = ms
			s.copies[path] = a
		}
	}
	for _, a := range dir.copies {
		a.Path = s.fs.PathJoin(logDir, sidecar.SetAsideRecords.With(a.ID)) // The directory may have been mounted elsewhere.
		if _, found := s.copies[a.Path]; !found && !s.unreadable[a.Path] {
			s.copies[a.Path] = stored{SetAside: a, missing: true}
		}
	}
	return err
}

// saveList stores the list of a log directory if it has changed. s.listing must be held.
func (s *Store) saveList(logDir string) error {
	dir := s.dirs[logDir]
	copies := slices.DeleteFunc(s.List(), func(a storage.SetAside) bool { return s.fs.PathDir(a.Path) != logDir })
	if dir == nil || slices.Equal(copies, dir.copies) {
		return nil
	}
	err := dir.list.Store(copies)
	if err == nil {
		dir.copies = copies
	}
	return err
}

// Check finds the files that have disappeared or returned, forgets the unreadable ones that an operator has removed, and saves the lists.
func (s *Store) Check() (err error) {
	s.listing.Lock()
	defer s.listing.Unlock()
	for _, path := range s.Unreadable() {
		if _, err := s.fs.Stat(path); errors.Is(err, os.ErrNotExist) {
			s.mu.Lock()
			delete(s.unreadable, path)
			s.mu.Unlock()
		}
	}
	for _, a := range s.sorted() {
		if _, failure := s.fs.Stat(a.Path); errors.Is(failure, os.ErrNotExist) {
			s.put(stored{SetAside: a.SetAside, missing: true})
		} else if a.missing {
			err = errors.Join(err, s.load(a.Path))
		}
	}
	for logDir := range s.dirs {
		err = errors.Join(err, s.saveList(logDir))
	}
	return err
}

// Missing returns the copies whose files have disappeared. It does no I/O.
func (s *Store) Missing() (all []storage.SetAside) {
	for _, a := range s.sorted() {
		if a.missing {
			all = append(all, a.SetAside)
		}
	}
	return all
}
