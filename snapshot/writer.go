package snapshot

import (
	"bufio"
	"errors"
	"fmt"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
)

const (
	// maxBatchRecords is the maximum number of records per batch. It matches what Apache Kafka appends at a time (RaftSnapshotWriter).
	maxBatchRecords = 1024
	// maxBatchBytes ends a batch early, so that readers need little memory. A single record may be larger, up to batch.MaxMetadataSize.
	maxBatchBytes = 1 << 20
)

// Writer writes one snapshot file. The snapshot does not exist under its final name until Finish succeeds. A Writer is not safe for concurrent use.
type Writer struct {
	fs        vfs.FS
	dir, path string
	file      vfs.File
	out       *bufio.Writer
	epoch     kafka.LeaderEpoch
	timestamp int64
	next      kafka.Offset // next offset within the file

	values [][]byte // values of the current batch, as slices of arena
	arena  []byte
	size   int
	buf    []byte

	done     func() // notifies the Dir that the writer has finished
	err      error  // first failure, which every later call returns
	finished bool
}

// CreateFile starts writing a snapshot file at path, such as bootstrap.checkpoint. epoch is the leader epoch of its batches, and timestampMs is the
// timestamp of the first batch. Use Dir.Create for the snapshots of a metadata directory.
func CreateFile(fsys vfs.FS, path string, epoch kafka.LeaderEpoch, h Header, timestampMs int64) (*Writer, error) {
	controls, err := h.controls()
	if err != nil {
		return nil, err
	}
	f, err := vfs.Create(fsys, path+".part")
	if err != nil {
		return nil, fmt.Errorf("create snapshot: %w", err)
	}
	w := &Writer{
		fs: fsys, dir: fsys.PathDir(path), path: path, file: f, out: bufio.NewWriterSize(f, 64<<10),
		epoch: epoch, timestamp: timestampMs, done: func() {},
	}
	w.control(controls)
	if w.err != nil {
		return nil, errors.Join(w.err, w.Abort())
	}
	return w, nil
}

// Append adds one record, given its encoded value. It copies the value.
func (w *Writer) Append(value []byte) error {
	if w.err != nil {
		return w.err
	}
	size := batch.RecordSize(len(w.values), len(value))
	if full := len(w.values) >= maxBatchRecords || w.size+size > maxBatchBytes; full && len(w.values) > 0 {
		if err := w.Flush(); err != nil {
			return err
		}
	}
	if len(value) == 0 || batch.HeaderSize+batch.RecordSize(0, len(value)) > batch.MaxMetadataSize {
		return w.fail(fmt.Errorf("write snapshot %s: record %d has %d bytes; it must be non-empty and fit in a batch of %d bytes",
			w.path, w.next, len(value), batch.MaxMetadataSize))
	}
	// If the arena is reallocated, the slices of earlier values keep the old array, which still holds their bytes.
	start := len(w.arena)
	w.arena = append(w.arena, value...)
	w.values = append(w.values, w.arena[start:len(w.arena):len(w.arena)])
	w.size += size
	return nil
}

// Flush writes the current batch, if it has any records.
func (w *Writer) Flush() error {
	if w.err != nil || len(w.values) == 0 {
		return w.err
	}
	w.buf = batch.AppendData(w.buf[:0], w.next, w.epoch, w.timestamp, w.values)
	w.write(len(w.values))
	w.values, w.arena, w.size = w.values[:0], w.arena[:0], 0
	return w.err
}

func (w *Writer) control(records []batch.ControlRecord) {
	w.buf = batch.AppendControl(w.buf[:0], w.next, w.epoch, w.timestamp, records)
	w.write(len(records))
}

func (w *Writer) write(records int) {
	w.next += kafka.Offset(records)
	if _, err := w.out.Write(w.buf); err != nil {
		_ = w.fail(fmt.Errorf("write snapshot %s: %w", w.path, err))
	}
}

func (w *Writer) fail(err error) error {
	if w.err == nil {
		w.err = err
	}
	return w.err
}

// Finish writes the footer and makes the snapshot durable under its final name. After an error the snapshot does not exist, unless only the directory
// fsync failed, in which case it exists but a crash may lose it.
func (w *Writer) Finish() error {
	if err := w.Flush(); err != nil {
		return errors.Join(err, w.Abort())
	}
	footer, err := record.EncodeControls(&record.SnapshotFooter{})
	if err != nil {
		return errors.Join(err, w.Abort())
	}
	w.control(footer)
	if w.err == nil {
		w.err = w.out.Flush()
	}
	if err := w.err; err != nil {
		return errors.Join(fmt.Errorf("write snapshot %s: %w", w.path, err), w.Abort())
	}
	w.finished = true
	defer w.done()
	w.err = errors.New("snapshot is already finished")
	return freeze(w.fs, w.file, w.dir, w.path)
}

// Abort removes the partially written file. After Finish it does nothing.
func (w *Writer) Abort() error {
	if w.finished {
		return nil
	}
	w.finished = true
	defer w.done()
	_ = w.fail(errors.New("snapshot was aborted"))
	if err := errors.Join(w.file.Close(), w.fs.Remove(w.path+".part")); err != nil {
		return fmt.Errorf("abort snapshot %s: %w", w.path, err)
	}
	return nil
}

// freeze fsyncs path.part and durably renames it to path.
func freeze(fsys vfs.FS, f vfs.File, dir, path string) error {
	err := f.Sync()
	err = errors.Join(err, f.Close())
	if err == nil {
		err = fsys.Rename(path+".part", path)
	}
	if err != nil {
		_ = fsys.Remove(path + ".part") // if this fails, the next start removes the file
		return fmt.Errorf("write snapshot %s: %w", path, err)
	}
	if err := vfs.SyncDir(fsys, dir); err != nil {
		return fmt.Errorf("write snapshot %s: %w", path, err)
	}
	return nil
}
