package metadatalog

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"kvorum/internal/kafka"
)

// View is a point-in-time view of the store that later writes do not affect. It is cheap to create, but pins disk space until it is closed. It is not
// safe for concurrent use.
type View struct {
	snapshot io.Closer // a *pebble.Snapshot
	engine   *shared
	state    state
}

// View returns a consistent view of the batches, private values and applied index. It never includes part of a write.
func (s *Store) View() (*View, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.failed != nil {
		return nil, fmt.Errorf("create a view of the metadata log: %w", s.failed)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.use()
	if e == nil {
		return nil, fmt.Errorf("create a view of the metadata log: %w", ErrClosed)
	}
	return &View{snapshot: opened(e.engine).NewSnapshot(), engine: e, state: e.state.clone()}, nil
}

// Close releases the view's resources. Calling Close again does nothing.
func (v *View) Close() error {
	if v.engine == nil {
		return nil
	}
	err := v.snapshot.Close()
	v.engine.release()
	v.engine = nil
	return err
}

// LogStart returns the view's first offset.
func (v *View) LogStart() kafka.Offset { return v.state.start }

// EndOffset returns the view's log end offset.
func (v *View) EndOffset() kafka.Offset { return v.state.end }

// Read is like Store.Read.
func (v *View) Read(from kafka.Offset, maxBytes int) ([]byte, error) {
	if from < v.state.start || from > v.state.end {
		return nil, fmt.Errorf("read offset %d: %w: the view has offsets %d to %d", from, ErrOffsetOutOfRange, v.state.start, v.state.end)
	}
	if from == v.state.end {
		return nil, nil
	}
	return readBatches(v.snapshot.(*pebble.Snapshot), from, v.state.end, maxBytes)
}

// Export writes a stream in the following format, with sizes in bytes and big-endian integers:
//
//	8  "kvmdlog" followed by FormatVersion as one byte
//	8  log start offset   4  epoch before it
//	8  log end offset     8  applied index
//	4  number of private values, then for each:
//	     2 key length, the key, 4 value length, the value
//	   the batches from log start to log end, as stored
//	4  CRC-32C of all preceding bytes
const (
	streamMagic = "kvmdlog"
	// maxPrivateCount limits the number of private values in a stream. Real stores have only a few.
	maxPrivateCount = 1024
)

// exportChunk is how many bytes of batches Export reads at a time.
const exportChunk = 1 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Export writes the whole view to w as a stream that Restore can read. It holds at most exportChunk bytes, or one larger batch, in memory.
func (v *View) Export(w io.Writer) error {
	sum := crc32.New(castagnoli)
	out := io.MultiWriter(w, sum)
	if _, err := out.Write(v.appendHead(nil)); err != nil {
		return fmt.Errorf("export the metadata log: %w", err)
	}
	for at := v.state.start; at < v.state.end; {
		b, next, err := v.nextBatches(at, v.state.end, exportChunk)
		if err != nil {
			return fmt.Errorf("export the metadata log: %w", err)
		}
		if _, err := out.Write(b); err != nil {
			return fmt.Errorf("export the metadata log at offset %d: %w", at, err)
		}
		at = next
	}
	if _, err := w.Write(binary.BigEndian.AppendUint32(nil, sum.Sum32())); err != nil {
		return fmt.Errorf("export the metadata log: %w", err)
	}
	return nil
}

func (v *View) appendHead(dst []byte) []byte {
	be := binary.BigEndian
	dst = append(append(dst, streamMagic...), FormatVersion)
	dst = be.AppendUint64(dst, uint64(v.state.start))
	dst = be.AppendUint32(dst, uint32(v.state.startEpoch))
	dst = be.AppendUint64(dst, uint64(v.state.end))
	dst = be.AppendUint64(dst, v.state.applied)
	dst = be.AppendUint32(dst, uint32(len(v.state.private)))
	for _, key := range sortedKeys(v.state.private) {
		dst = append(be.AppendUint16(dst, uint16(len(key))), key...)
		value := v.state.private[key]
		dst = append(be.AppendUint32(dst, uint32(len(value))), value...)
	}
	return dst
}

func sortedKeys(m map[string][]byte) []string {
	keys := make([]string, 0, len(m))
	for key := range m {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys
}

// Restore replaces the contents of the store with a stream written by Export. The new database is built alongside the old one, made durable, and then
// swapped in atomically, so a crash leaves one or the other. An incomplete or invalid stream returns an error and changes nothing. Existing readers
// and views continue on the old database, whose space is freed when the last of them finishes.
func (s *Store) Restore(r io.Reader) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.isClosed() {
		return fmt.Errorf("restore the metadata log: %w", ErrClosed)
	}
	if s.opts.ReadOnly {
		return fmt.Errorf("restore the metadata log: %w", ErrReadOnly)
	}
	fs, n := s.opts.FS, 0
	n, _ = dbNumber(fs.PathBase(s.engine.dir))
	dir := fs.PathJoin(s.dir, dbName(n+1))
	if err := fs.RemoveAll(dir); err != nil {
		return fmt.Errorf("restore the metadata log: remove %s: %w", dir, err)
	}
	e, err := s.buildRestored(dir, r)
	if err != nil {
		return fmt.Errorf("restore the metadata log: %w", err)
	}
	if err := writeCurrent(fs, s.dir, dbName(n+1)); err != nil {
		// It is unknown which database would be current after a crash, so no further writes are allowed.
		return s.fail(fmt.Errorf("restore the metadata log: %w", err))
	}
	s.swap(e)
	return nil
}

// swap makes e the store's engine and closes the old engine after its last reader has finished.
func (s *Store) swap(e *engine) {
	s.mu.Lock()
	old := s.engine
	broken := s.failed != nil
	s.engine, s.failed = newShared(e), nil
	s.cache.clear()
	s.notify()
	s.mu.Unlock()
	old.onUnused = func() {
		if broken || old.close() == nil {
			_ = old.fs.RemoveAll(old.dir) // Open removes anything that remains
		}
	}
	old.release()
}

// buildRestored builds a durable database in dir from the stream r.
func (s *Store) buildRestored(dir string, r io.Reader) (*engine, error) {
	fs := s.opts.FS
	e, err := openEngine(fs, dir, openOrCreate, newPebbleLog(s.opts))
	if err != nil {
		return nil, err
	}
	in := &summedReader{r: r, sum: crc32.New(castagnoli)}
	if err := restoreStream(e, in); err != nil {
		_ = e.close()
		_ = fs.RemoveAll(dir)
		return nil, err
	}
	return e, nil
}

func restoreStream(e *engine, in *summedReader) error {
	head, private, err := readHead(in)
	if err != nil {
		return err
	}
	a := Append{AppliedIndex: head.applied, Private: private}
	if err := checkPrivate(private); err != nil {
		return err
	}
	next := emptyState()
	next.reset(kafka.EpochOffset{Offset: head.start, Epoch: head.startEpoch})
	next.appended(a, nil, nil)
	if err := e.rewrite(0, 0, next, a, false); err != nil {
		return err
	}
	e.state = next
	if err := copyBatches(e, in, head.end); err != nil {
		return err
	}
	want := in.sum.Sum32()
	var tail [4]byte
	if _, err := io.ReadFull(in.r, tail[:]); err != nil {
		return fmt.Errorf("stream is truncated before its checksum: %w", err)
	}
	if got := binary.BigEndian.Uint32(tail[:]); got != want {
		return fmt.Errorf("%w: stream checksum mismatch: stored %08x, computed %08x", ErrCorrupt, got, want)
	}
	return e.sync()
}

// copyBatches appends the stream's batches up to offset end. Each batch's declared length is checked against a limit before the batch is read.
func copyBatches(e *engine, in *summedReader, end kafka.Offset) error {
	var buf bytes.Buffer
	for e.state.end < end {
		buf.Reset()
		if err := readBatch(in, &buf); err != nil {
			return fmt.Errorf("read batch at offset %d: %w", e.state.end, err)
		}
		a := Append{Batches: buf.Bytes()}
		views, epochs, err := e.state.check(a)
		if err != nil {
			return err
		}
		if err := e.append(a, views, epochs, false); err != nil {
			return err
		}
		e.state.appended(a, views, epochs)
	}
	if e.state.end != end {
		return fmt.Errorf("%w: stream ends at offset %d instead of %d", ErrCorrupt, e.state.end, end)
	}
	return nil
}

// readHead reads the stream's header, which is everything before the batches.
func readHead(in io.Reader) (head state, private map[string][]byte, err error) {
	var fixed [8 + 8 + 4 + 8 + 8 + 4]byte
	if _, err := io.ReadFull(in, fixed[:]); err != nil {
		return head, nil, fmt.Errorf("stream header is truncated: %w", err)
	}
	be := binary.BigEndian
	if string(fixed[:7]) != streamMagic {
		return head, nil, fmt.Errorf("%w: stream has invalid magic %q", ErrCorrupt, fixed[:7])
	}
	if fixed[7] > FormatVersion {
		return head, nil, fmt.Errorf("stream has format %d, but this release supports only up to %d; run the newer kvorum release that wrote it",
			fixed[7], FormatVersion)
	}
	head.start = kafka.Offset(be.Uint64(fixed[8:]))
	head.startEpoch = kafka.LeaderEpoch(be.Uint32(fixed[16:]))
	head.end = kafka.Offset(be.Uint64(fixed[20:]))
	head.applied = be.Uint64(fixed[28:])
	count := be.Uint32(fixed[36:])
	if head.start < 0 || head.end < head.start || head.startEpoch < kafka.NoEpoch || count > maxPrivateCount {
		return head, nil, fmt.Errorf("%w: invalid stream header: start offset %d (epoch %d), end offset %d, %d private values",
			ErrCorrupt, head.start, head.startEpoch, head.end, count)
	}
	private = map[string][]byte{}
	for range count {
		key, err := readSized(in, 2, maxPrivateKey)
		if err != nil {
			return head, nil, err
		}
		if private[string(key)], err = readSized(in, 4, maxPrivateBytes); err != nil {
			return head, nil, err
		}
	}
	return head, private, nil
}

// readSized reads a length prefix of lenBytes bytes, checks it against limit, and reads that many bytes.
func readSized(in io.Reader, lenBytes int, limit uint32) ([]byte, error) {
	var length [4]byte
	if _, err := io.ReadFull(in, length[4-lenBytes:]); err != nil {
		return nil, fmt.Errorf("stream header is truncated: %w", err)
	}
	n := binary.BigEndian.Uint32(length[:])
	if n > limit {
		return nil, fmt.Errorf("%w: private value of %d bytes exceeds the limit", ErrCorrupt, n)
	}
	b := make([]byte, n)
	if _, err := io.ReadFull(in, b); err != nil {
		return nil, fmt.Errorf("stream header is truncated: %w", err)
	}
	return b, nil
}

// summedReader computes the checksum of the bytes read through it.
type summedReader struct {
	r   io.Reader
	sum hash.Hash32
}

func (s *summedReader) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	s.sum.Write(p[:n])
	return n, err
}
