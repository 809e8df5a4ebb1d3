package setaside

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"sync"

	"kvorum/broker/storage"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/bounded/jsondoc"
)

// The journal of a log directory lists its copies. A copy whose file disappears therefore stays in the store, as missing, until an operator deletes it.

// saved is what the journal of one log directory has. The loss of the ages, in milliseconds by ID, only delays an expiry.
type saved struct {
	ages sidecar.Value
	list sidecar.Rows // nil if the directory is not listed
	// mu serializes the changes of the list with the removal of files, and is acquired before Store.mu. A disk that hangs must not block the others.
	mu sync.Mutex
	// unsaved has the rows of a failed write, which the next one repeats.
	unsaved map[string]string
}

// Restore applies the values in the journal of a log directory to the copies that Load has found there, and keeps the values up to date from then on.
func (s *Store) Restore(logDir string, savedAges sidecar.Value, list sidecar.Rows) error {
	var ages map[string]int64
	err := savedAges.Load(&ages)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirs[filepath.Clean(logDir)] = &saved{ages: savedAges, list: list, unsaved: map[string]string{}}
	for path, a := range s.copies {
		if ms, ok := ages[a.ID]; ok && s.fs.PathDir(path) == filepath.Clean(logDir) {
			a.ageMs = ms
			s.copies[path] = a
		}
	}
	for _, row := range list.Rows() {
		var a storage.SetAside
		if invalid := jsondoc.Decode([]byte(row), &a); invalid != nil {
			err = errors.Join(err, invalid)
			continue
		}
		a.Path = s.fs.PathJoin(logDir, sidecar.SetAsideRecords.With(a.ID)) // The directory may have been mounted elsewhere.
		if _, found := s.copies[a.Path]; !found && !s.unreadable[a.Path] {
			s.copies[a.Path] = stored{SetAside: a, missing: true}
		}
	}
	return err
}

// lockDir locks the list of the log directory that has a file.
func (s *Store) lockDir(path string) *saved {
	dir := cmp.Or(s.dirs[s.fs.PathDir(path)], new(saved))
	dir.mu.Lock()
	return dir
}

// add lists copies. It writes only those that are new or have changed.
func (dir *saved) add(copies ...storage.SetAside) error {
	rows := map[string]string{}
	for _, a := range copies {
		row, _ := json.Marshal(a) // Every field has an encoding.
		rows[a.ID] = string(row)
	}
	return dir.set(rows)
}

func (dir *saved) set(rows map[string]string) error {
	if dir.list == nil {
		return nil
	}
	maps.Copy(dir.unsaved, rows)
	if len(dir.unsaved) == 0 {
		return nil
	}
	err := dir.list.SetRows(dir.unsaved)
	if err == nil {
		clear(dir.unsaved)
	}
	return err
}

// Check finds the files that have disappeared or returned, forgets the unreadable ones that an operator has removed, and lists all copies.
func (s *Store) Check() (err error) {
	for _, path := range s.Unreadable() {
		if _, err := s.fs.Stat(path); errors.Is(err, os.ErrNotExist) {
			s.mu.Lock()
			delete(s.unreadable, path)
			s.mu.Unlock()
		}
	}
	for logDir, dir := range s.dirs {
		err = errors.Join(err, s.checkDir(logDir, dir))
	}
	return err
}

func (s *Store) checkDir(logDir string, dir *saved) (err error) {
	dir.mu.Lock()
	defer dir.mu.Unlock()
	var copies []storage.SetAside
	for _, a := range s.sorted() {
		if s.fs.PathDir(a.Path) != logDir {
			continue
		}
		copies = append(copies, a.SetAside)
		if _, failure := s.fs.Stat(a.Path); errors.Is(failure, os.ErrNotExist) {
			s.put(stored{SetAside: a.SetAside, missing: true})
		} else if a.missing {
			err = errors.Join(err, s.load(a.Path))
		}
	}
	return errors.Join(err, dir.add(copies...))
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
