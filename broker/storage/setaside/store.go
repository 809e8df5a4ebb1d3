// Package setaside keeps records that a replica no longer serves, until the operator has decided about them or they expire. It stores the tails that replicas
// discard, and reads stray logs without opening them (docs/operate/set-aside-records.md).
package setaside

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"kvorum/broker/storage"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/diskspace"
	"kvorum/internal/vfs"
)

// temporaryPrefix starts the name of a copy that is being written.
const temporaryPrefix = "kvorum-set-aside-"

// stored is a copy in the store.
type stored struct {
	storage.SetAside
	headerBytes int64
	ageMs       int64 // see deletion.SetAsideCopy
	missing     bool  // the file has disappeared
}

// Store holds the records that the replicas of a broker discarded although they may have been
// committed. Each copy is one file in the log directory (docs/internals/formats/set-aside-records.md), so it outlives
// the partition's directory. The store is safe for concurrent use.
type Store struct {
	fs      vfs.FS
	written atomic.Int64 // numbers the temporary files
	// unsavedMs is the time since the ages were saved. Only Age uses it.
	unsavedMs int64
	// dirs has the values of each log directory. The map changes only at startup.
	dirs map[string]*saved

	mu     sync.Mutex        // never held during I/O
	copies map[string]stored // by path
	// unreadable holds the paths of the files that Load could not describe.
	unreadable map[string]bool
}

// NewStore returns an empty store. Load adds the copies of an earlier process.
func NewStore(fs vfs.FS) *Store {
	return &Store{fs: fs, dirs: map[string]*saved{}, copies: map[string]stored{}, unreadable: map[string]bool{}}
}

// Load finds the copies in a log directory and removes those that a crash left unfinished. It must be called
// before Add. A file that cannot be read is left in place and reported in the error; the others are still loaded.
func (s *Store) Load(logDir string) error {
	names, err := s.fs.List(logDir)
	for _, name := range names {
		path := s.fs.PathJoin(logDir, name)
		switch {
		case strings.HasPrefix(name, temporaryPrefix) && sidecar.Temporary.Matches(name):
			err = errors.Join(err, s.fs.Remove(path))
		case sidecar.SetAsideRecords.Matches(name):
			err = errors.Join(err, s.load(path))
		}
	}
	return err
}

func (s *Store) load(path string) error {
	a, err := readHeader(s.fs, path)
	if err == nil {
		s.put(a)
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unreadable[path] = true
	return err
}

// Add copies a tail. The copy is durable when Add returns, so the caller may then discard the records.
// Adding the same tail again, as happens after a crash before the truncation, replaces the first copy.
func (s *Store) Add(t storage.Tail, committed bool, nowMs int64) (storage.SetAside, error) {
	a := stored{SetAside: storage.SetAside{
		Topic: t.Partition.Topic, TopicID: t.TopicID, Partition: t.Partition.Partition, StartOffset: t.Start, EndOffset: t.End,
		HighWatermark: t.HighWatermark, Committed: committed, Bytes: t.Bytes(), CreatedMs: nowMs,
	}}
	space, err := t.Reserve()
	defer space.Release()
	if err == nil {
		err = s.write(&a, t.LogDir, space, t.CopyTo)
	}
	if err != nil {
		return a.SetAside, fmt.Errorf("set aside %d bytes of %s in %s: %w", a.Bytes, t.Partition, t.LogDir, err)
	}
	return a.SetAside, nil
}

// write stores a copy with the batches that copyTo writes, and fills in its ID and path.
func (s *Store) write(a *stored, logDir string, space *diskspace.Reservation, copyTo func(io.Writer) error) error {
	tmp := s.fs.PathJoin(logDir, sidecar.Temporary.With(fmt.Sprint(temporaryPrefix, s.written.Add(1))))
	if err := writeFile(s.fs, tmp, a, copyTo, space); vfs.NoSpace(err) {
		return storage.ErrNoSpace
	} else if err != nil {
		return err
	}
	dir := s.lockDir(a.Path)
	defer dir.mu.Unlock()
	s.put(*a)
	if a.Committed { // A leader change can set aside the tails of thousands of partitions, so the others wait for Check, which also repeats a failed attempt.
		_ = dir.add(a.SetAside)
	}
	return nil
}

func (s *Store) put(a stored) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.copies[a.Path] = a
	delete(s.unreadable, a.Path)
}

// Unreadable returns the paths of the copies that List omits because of their headers. It does no I/O.
func (s *Store) Unreadable() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.unreadable))
}

// List returns all copies, oldest first. It does no I/O.
func (s *Store) List() (all []storage.SetAside) {
	for _, a := range s.sorted() {
		all = append(all, a.SetAside)
	}
	return all
}

func (s *Store) sorted() []stored {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.copies), func(a, b stored) int {
		return cmp.Or(cmp.Compare(a.CreatedMs, b.CreatedMs), cmp.Compare(a.Path, b.Path))
	})
}

// Find returns the copy with an ID.
func (s *Store) Find(id string) (storage.SetAside, bool) {
	a, found := s.find(id)
	return a.SetAside, found
}

func (s *Store) find(id string) (a stored, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.copies {
		if a.ID == id {
			return a, true
		}
	}
	return stored{}, false
}

// Read returns up to maxBytes of a copy's record batches, starting at a byte position. The result may end inside a batch.
func (s *Store) Read(a storage.SetAside, position, maxBytes int64) ([]byte, error) {
	if position < 0 || position > a.Bytes {
		return nil, fmt.Errorf("position %d is outside the %d bytes of %s", position, a.Bytes, a.Path)
	}
	s.mu.Lock()
	current, exists := s.copies[a.Path]
	s.mu.Unlock()
	if !exists {
		return nil, fmt.Errorf("read %s: %w", a.Path, os.ErrNotExist)
	}
	if current.missing { // The file may have returned since the last Check.
		var err error
		if current, err = readHeader(s.fs, a.Path); err != nil {
			return nil, err
		}
	}
	f, err := s.fs.Open(a.Path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data := make([]byte, min(maxBytes, a.Bytes-position))
	n, err := io.ReadFull(io.NewSectionReader(f, current.headerBytes+position, int64(len(data))), data)
	switch {
	case err == nil || n > 0: // The next read reports the error.
		return data[:n], nil
	case errors.Is(err, io.EOF):
		return nil, fmt.Errorf("%s is incomplete: its batches end after %d of %d bytes", a.Path, position, a.Bytes)
	}
	return nil, fmt.Errorf("read %s: %w", a.Path, err)
}

// Delete removes a copy durably.
func (s *Store) Delete(a storage.SetAside) error {
	return s.deleteIf(a.Path, func(stored) bool { return true })
}

// deleteIf removes a copy durably if it meets a condition. The copy leaves the store and the saved list before its file is removed, so Renew cannot succeed
// for a copy that is being deleted, and a crash does not make it look missing.
func (s *Store) deleteIf(path string, condition func(stored) bool) error {
	dir := s.lockDir(path)
	defer dir.mu.Unlock()
	s.mu.Lock()
	a, found := s.copies[path]
	if found = found && condition(a); found {
		delete(s.copies, path)
	}
	s.mu.Unlock()
	if !found {
		return nil
	}
	_ = dir.set(map[string]string{a.ID: ""}) // On a full disk, the second attempt has the file's space.
	if err := s.fs.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		s.put(a)
		return err
	}
	return errors.Join(vfs.SyncDir(s.fs, s.fs.PathDir(path)), dir.set(nil))
}
