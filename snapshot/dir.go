package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// ErrNotFound is returned if no snapshot has the given ID. It corresponds to Kafka's SNAPSHOT_NOT_FOUND.
var ErrNotFound = errors.New("snapshot not found")

// ErrBusy is returned by Create and Install if the same snapshot is already being written.
var ErrBusy = errors.New("snapshot is being written")

// DeleteDelayMs is how long a deleted snapshot remains readable, so that a node that is fetching it can finish (Kafka's file.delete.delay.ms).
const DeleteDelayMs = 60_000

// Info describes one snapshot.
type Info struct {
	ID   kafka.EpochOffset
	Size int64 // bytes
}

// Dir is the set of snapshots in one metadata directory, which may also contain other files. It is safe for concurrent use. It has no clock; callers
// pass the current time when they delete and purge.
type Dir struct {
	fs   vfs.FS
	path string

	mu        sync.Mutex
	snapshots []Info // oldest first
	writing   map[kafka.EpochOffset]bool
	deleted   map[kafka.EpochOffset]deletion
}

// deletion is a snapshot that has been deleted but is still readable.
type deletion struct {
	size int64
	atMs int64
}

// OpenDir lists the snapshots in path and removes any that an earlier process left partially written or deleted but not purged. A nil fsys means the
// operating system's file system. It also fsyncs the directory, so that the caller can rely on a file that a killed process renamed there.
func OpenDir(fsys vfs.FS, path string) (*Dir, error) {
	if fsys == nil {
		fsys = vfs.Default
	}
	d := &Dir{fs: fsys, path: path, writing: map[kafka.EpochOffset]bool{}, deleted: map[kafka.EpochOffset]deletion{}}
	names, err := fsys.List(path)
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	for _, name := range names {
		if err := d.found(name); err != nil {
			return nil, fmt.Errorf("list snapshots: %w", err)
		}
	}
	if err := vfs.SyncDir(fsys, path); err != nil {
		return nil, fmt.Errorf("open the snapshot directory: %w", err)
	}
	slices.SortFunc(d.snapshots, func(a, b Info) int { return compareIDs(a.ID, b.ID) })
	return d, nil
}

func (d *Dir) found(name string) error {
	if strings.HasSuffix(name, partSuffix) || strings.HasSuffix(name, deletedSuffix) {
		return d.fs.Remove(d.fs.PathJoin(d.path, name))
	}
	id, ok := ParseName(name)
	if !ok || id == Bootstrap {
		return nil
	}
	info, err := d.fs.Stat(d.fs.PathJoin(d.path, name))
	if err != nil {
		return err
	}
	d.snapshots = append(d.snapshots, Info{ID: id, Size: info.Size()})
	return nil
}

// List returns the snapshots, latest first, excluding the Bootstrap file.
func (d *Dir) List() []Info {
	d.mu.Lock()
	defer d.mu.Unlock()
	list := slices.Clone(d.snapshots)
	slices.Reverse(list)
	return list
}

// Latest returns the latest snapshot.
func (d *Dir) Latest() (Info, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if n := len(d.snapshots); n > 0 {
		return d.snapshots[n-1], true
	}
	return Info{}, false
}

// Earliest returns the oldest snapshot.
func (d *Dir) Earliest() (Info, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.snapshots) > 0 {
		return d.snapshots[0], true
	}
	return Info{}, false
}

func (d *Dir) file(id kafka.EpochOffset) string { return d.fs.PathJoin(d.path, Name(id)) }

// Create starts writing the snapshot with the given ID. The Writer's Finish adds it to the directory. Create returns ErrBusy if that snapshot is
// already being written.
func (d *Dir) Create(id kafka.EpochOffset, h Header, timestampMs int64) (*Writer, error) {
	if err := d.begin(id); err != nil {
		return nil, err
	}
	w, err := CreateFile(d.fs, d.file(id), id.Epoch, h, timestampMs)
	if err != nil {
		d.end(id)
		return nil, err
	}
	w.done = func() { d.end(id) }
	return w, nil
}

func (d *Dir) begin(id kafka.EpochOffset) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.writing[id] {
		return fmt.Errorf("write snapshot %s: %w", Name(id), ErrBusy)
	}
	d.writing[id] = true
	return nil
}

// end records that a writer has finished, and registers the snapshot if its file exists.
func (d *Dir) end(id kafka.EpochOffset) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.writing, id)
	info, err := d.fs.Stat(d.file(id))
	if err != nil || id == Bootstrap {
		return
	}
	at, have := slices.BinarySearchFunc(d.snapshots, id, func(s Info, id kafka.EpochOffset) int { return compareIDs(s.ID, id) })
	if have {
		d.snapshots[at].Size = info.Size()
		return
	}
	d.snapshots = slices.Insert(d.snapshots, at, Info{ID: id, Size: info.Size()})
}

// Install stores a snapshot received from another node. While copying r, it verifies the contents and that they match id; an invalid snapshot
// is not installed. The snapshot is durable when Install returns.
func (d *Dir) Install(id kafka.EpochOffset, r io.Reader) error {
	if err := d.begin(id); err != nil {
		return err
	}
	defer d.end(id)
	path := d.file(id)
	f, err := vfs.Create(d.fs, path+".part")
	if err != nil {
		return fmt.Errorf("install snapshot %s: %w", path, err)
	}
	if err := verifyInto(f, r, id); err != nil {
		return fmt.Errorf("install snapshot %s: %w", path, errors.Join(err, f.Close(), d.fs.Remove(path+".part")))
	}
	return freeze(d.fs, f, d.path, path)
}

func verifyInto(w io.Writer, r io.Reader, id kafka.EpochOffset) error {
	s, err := NewReader(io.TeeReader(r, copyingWriter{w}))
	if err != nil {
		return err
	}
	if err := s.CheckID(id); err != nil {
		return err
	}
	return s.Verify()
}

// copyingWriter copies each buffer before writing it, because a vfs.File may modify the buffer.
type copyingWriter struct{ w io.Writer }

func (c copyingWriter) Write(p []byte) (int, error) { return c.w.Write(bytes.Clone(p)) }

// Open opens the snapshot with the given ID for reading.
func (d *Dir) Open(id kafka.EpochOffset) (*Reader, error) {
	path, _, err := d.find(id)
	if err != nil {
		return nil, err
	}
	r, err := OpenFile(d.fs, path)
	if err != nil {
		return nil, err
	}
	if err := r.CheckID(id); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), r.Close())
	}
	return r, nil
}

// find returns the file of a snapshot that exists, or that is deleted but not yet purged.
func (d *Dir) find(id kafka.EpochOffset) (path string, size int64, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range d.snapshots {
		if s.ID == id {
			return d.file(id), s.Size, nil
		}
	}
	if del, ok := d.deleted[id]; ok {
		return d.file(id) + ".deleted", del.size, nil
	}
	return "", 0, fmt.Errorf("snapshot %s: %w", Name(id), ErrNotFound)
}

// Chunk is a range of a snapshot's bytes, as sent in a FetchSnapshot response.
type Chunk struct {
	Bytes []byte
	Size  int64 // size of the whole snapshot
}

// ErrPosition is returned for a position outside the snapshot. It corresponds to Kafka's POSITION_OUT_OF_RANGE.
var ErrPosition = errors.New("position is outside the snapshot")

// MaxChunkBytes limits the size of a chunk, regardless of the requested size (KafkaRaftClient.MAX_FETCH_SIZE_BYTES).
const MaxChunkBytes = 8 << 20

// ReadChunk returns up to maxBytes of a snapshot, starting at position. A deleted snapshot remains readable for DeleteDelayMs. The caller owns the
// returned bytes.
func (d *Dir) ReadChunk(id kafka.EpochOffset, position int64, maxBytes int) (Chunk, error) {
	if id == Bootstrap {
		return Chunk{}, fmt.Errorf("snapshot %s: %w", Name(id), ErrNotFound) // never served
	}
	// If the snapshot is purged between find and Open, Open fails and the result is also ErrNotFound.
	path, size, err := d.find(id)
	if err != nil {
		return Chunk{}, err
	}
	if position < 0 || position >= size {
		return Chunk{}, fmt.Errorf("read snapshot %s at byte %d of %d: %w", Name(id), position, size, ErrPosition)
	}
	f, err := d.fs.Open(path)
	if err != nil {
		return Chunk{}, fmt.Errorf("snapshot %s: %w: %w", Name(id), ErrNotFound, err)
	}
	defer f.Close()
	b := make([]byte, min(size-position, int64(max(maxBytes, 1)), MaxChunkBytes))
	if n, err := f.ReadAt(b, position); n < len(b) {
		return Chunk{}, fmt.Errorf("read snapshot %s at byte %d: %w", Name(id), position, err)
	}
	return Chunk{Bytes: b, Size: size}, nil
}
