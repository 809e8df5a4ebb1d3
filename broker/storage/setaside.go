package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"kvorum/broker/storage/sidecar"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// smallTailBytes is the largest tail that is copied on a disk that is low on space but not full. It is a few
// fetch responses, which a follower may still write to such a disk.
const smallTailBytes = 4 << 20

// ErrNoSpace is returned if a log directory does not have the disk space for a copy.
var ErrNoSpace = errors.New("not enough disk space")

// SetAside describes a copy of records that a replica discarded, or a stray log.
type SetAside struct {
	// ID is derived from the content, so replicas that discard the same records report the same ID. A stray's ID is derived from its path.
	ID        string            `json:"id,omitempty"`
	Topic     string            `json:"topic"`
	TopicID   kafka.TopicID     `json:"topic_id"`
	Partition kafka.PartitionID `json:"partition"`
	// StartOffset is the first offset and EndOffset the offset after the last record.
	StartOffset kafka.Offset `json:"start_offset"`
	EndOffset   kafka.Offset `json:"end_offset"`
	// HighWatermark is the replica's high watermark at that time. The records below it are known to have been committed.
	HighWatermark kafka.Offset `json:"high_watermark"`
	// Committed is true if some of the records are known to have been committed. Such a copy never expires.
	Committed bool `json:"committed"`
	// Bytes is the size of the record batches.
	Bytes     int64 `json:"bytes"`
	CreatedMs int64 `json:"created_ms"`
	// Path is the path of the file, or of the stray's directory, on the broker.
	Path string `json:"path,omitempty"`
	// Stray is nil unless the records are a stray log.
	Stray *StrayDetails `json:"stray,omitempty"`

	headerBytes int64
	ageMs       int64 // see deletion.SetAsideCopy
}

// TopicPartition returns the partition that the records came from.
func (a SetAside) TopicPartition() kafka.TopicPartition {
	return kafka.TopicPartition{Topic: a.Topic, Partition: a.Partition}
}

// SetAsideStore holds the records that the replicas of a broker discarded although they may have been
// committed. Each copy is one file in the log directory (docs/internals/formats/set-aside-records.md), so it outlives
// the partition's directory. The store is safe for concurrent use.
type SetAsideStore struct {
	fs      vfs.FS
	written atomic.Int64 // numbers the temporary files
	// unsavedMs is the time since the ages were saved. Only Age uses it.
	unsavedMs int64

	mu     sync.Mutex          // never held during I/O
	copies map[string]SetAside // by path
	// unreadable holds the paths of the files that Load could not describe.
	unreadable map[string]bool
}

// NewSetAsideStore returns an empty store. Load adds the copies of an earlier process.
func NewSetAsideStore(fs vfs.FS) *SetAsideStore {
	return &SetAsideStore{fs: fs, copies: map[string]SetAside{}, unreadable: map[string]bool{}}
}

// Load finds the copies in a log directory and removes those that a crash left unfinished. It must be called
// before Add. A file that cannot be read is left in place and reported in the error; the others are still loaded.
func (s *SetAsideStore) Load(logDir string) error {
	names, err := s.fs.List(logDir)
	ages := readSetAsideAges(s.fs, logDir)
	for _, name := range names {
		path := s.fs.PathJoin(logDir, name)
		switch {
		case sidecar.SetAsideTemporary.Matches(name):
			err = errors.Join(err, s.fs.Remove(path))
		case sidecar.SetAsideRecords.Matches(name):
			a, readErr := readSetAsideHeader(s.fs, path)
			if err = errors.Join(err, readErr); readErr == nil {
				a.ageMs = ages[a.ID]
				s.put(a)
			} else {
				s.mu.Lock()
				s.unreadable[path] = true
				s.mu.Unlock()
			}
		}
	}
	return err
}

// Add copies a tail. The copy is durable when Add returns, so the caller may then discard the records.
// Adding the same tail again, as happens after a crash before the truncation, replaces the first copy.
func (s *SetAsideStore) Add(t Tail, committed bool, nowMs int64) (SetAside, error) {
	a := SetAside{
		Topic: t.Partition.Topic, TopicID: t.TopicID, Partition: t.Partition.Partition, StartOffset: t.Start, EndOffset: t.End,
		HighWatermark: t.HighWatermark, Committed: committed, Bytes: t.Bytes(), CreatedMs: nowMs,
	}
	err := ErrNoSpace
	if t.disk == nil || fitsCopy(a.Bytes, t.disk.Refresh()) {
		tmp := s.fs.PathJoin(t.logDir, sidecar.SetAsideTemporary.With(fmt.Sprint(s.written.Add(1))))
		if err = writeSetAside(s.fs, tmp, &a, t); vfs.NoSpace(err) {
			err = ErrNoSpace
		}
	}
	if err != nil {
		return a, fmt.Errorf("set aside %d bytes of %s in %s: %w", a.Bytes, t.Partition, t.logDir, err)
	}
	s.put(a)
	return a, nil
}

// fitsCopy reports whether a copy may be written. A large copy must not make the broker reject produce requests
// for its other partitions.
func fitsCopy(bytes int64, disk diskspace.Status) bool {
	return hasSpace(Followers, disk) && (bytes <= smallTailBytes || disk.Free-bytes >= disk.NeedFree)
}

func (s *SetAsideStore) put(a SetAside) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.copies[a.Path] = a
	delete(s.unreadable, a.Path)
}

// Unreadable returns the paths of the copies that List omits because of their headers. It does no I/O.
func (s *SetAsideStore) Unreadable() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.unreadable))
}

// ForgetRemoved forgets the unreadable copies that an operator has removed.
func (s *SetAsideStore) ForgetRemoved() {
	for _, path := range s.Unreadable() {
		if _, err := s.fs.Stat(path); errors.Is(err, errNotExist) {
			s.mu.Lock()
			delete(s.unreadable, path)
			s.mu.Unlock()
		}
	}
}

// List returns all copies, oldest first. It does no I/O.
func (s *SetAsideStore) List() []SetAside {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.copies), func(a, b SetAside) int {
		return cmp.Or(cmp.Compare(a.CreatedMs, b.CreatedMs), cmp.Compare(a.Path, b.Path))
	})
}

// Find returns the copy with an ID.
func (s *SetAsideStore) Find(id string) (a SetAside, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.copies {
		if a.ID == id {
			return a, true
		}
	}
	return SetAside{}, false
}

// Read returns up to maxBytes of a copy's record batches, starting at a byte position. The result may end inside a batch.
func (s *SetAsideStore) Read(a SetAside, position, maxBytes int64) ([]byte, error) {
	if position < 0 || position > a.Bytes {
		return nil, fmt.Errorf("position %d is outside the %d bytes of %s", position, a.Bytes, a.Path)
	}
	f, err := s.fs.Open(a.Path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data := make([]byte, min(maxBytes, a.Bytes-position))
	n, err := io.ReadFull(io.NewSectionReader(f, a.headerBytes+position, int64(len(data))), data)
	switch {
	case err == nil || n > 0: // The next read reports the error.
		return data[:n], nil
	case errors.Is(err, io.EOF):
		return nil, fmt.Errorf("%s is incomplete: its batches end after %d of %d bytes", a.Path, position, a.Bytes)
	}
	return nil, fmt.Errorf("read %s: %w", a.Path, err)
}

// Delete removes a copy durably.
func (s *SetAsideStore) Delete(a SetAside) error {
	if err := s.fs.Remove(a.Path); err != nil && !errors.Is(err, errNotExist) {
		return err
	}
	s.mu.Lock()
	delete(s.copies, a.Path)
	s.mu.Unlock()
	return vfs.SyncDir(s.fs, s.fs.PathDir(a.Path))
}
