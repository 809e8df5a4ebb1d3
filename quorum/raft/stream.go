package raft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/lni/dragonboat/v4/statemachine"

	"kvorum/metadatalog"
	"kvorum/metadatalog/nodedir"
)

// A snapshot of a replica's state is streamed in this format:
//
//	magic "KVSC" | version uint16
//	name length uint8 | name | size int64 | bytes     the latest .checkpoint
//	export of the metadata store                      see metadata-store.md
//
// If there is no checkpoint, the name length is 0 and the name, size and bytes are omitted. The latest checkpoint is sufficient, because it ends at
// or after the log start offset. Dragonboat adds its own checksums.
const (
	copyMagic   = "KVSC"
	copyVersion = 1
)

// incomingFile holds a checkpoint while it is received. The name must not end in .checkpoint.part, because the controller removes such files when it scans
// its snapshots, and may be writing the same checkpoint itself. The restore that follows a crash overwrites the file.
const incomingFile = "kvorum-incoming.tmp"

// checkpointName matches the file name of a KRaft snapshot, which consists of its end offset and epoch.
var checkpointName = regexp.MustCompile(`^\d{20}-\d{10}\.checkpoint$`)

// stateCopy is a consistent view of a store together with the matching checkpoint.
type stateCopy struct {
	view       *metadatalog.View
	checkpoint *os.File // nil if there is none
}

// takeCopy opens the view and the checkpoint for a copy. The view must be taken first, so that the checkpoint covers at least the records before the
// view's log start offset.
func takeCopy(store *metadatalog.Store, dir string) (*stateCopy, error) {
	view, err := store.View()
	if err != nil {
		return nil, fmt.Errorf("take a view of the store: %w", err)
	}
	f, err := openLatestCheckpoint(dir)
	if err == nil && f == nil && view.LogStart() > 0 {
		err = fmt.Errorf("the log starts at offset %d, but %s contains no checkpoint", view.LogStart(), dir)
	}
	if err != nil {
		view.Close()
		return nil, fmt.Errorf("open the latest checkpoint: %w", err)
	}
	return &stateCopy{view: view, checkpoint: f}, nil
}

// openLatestCheckpoint opens the checkpoint with the highest end offset, or returns nil if there is none. Older checkpoints may be deleted at any
// time. The latest is deleted only after a newer one exists, so a retry finds the newer one.
func openLatestCheckpoint(dir string) (*os.File, error) {
	for attempt := 0; ; attempt++ {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return nil, err
		}
		var names []string
		for _, e := range entries {
			if checkpointName.MatchString(e.Name()) {
				names = append(names, e.Name())
			}
		}
		if len(names) == 0 {
			return nil, nil
		}
		f, err := os.Open(filepath.Join(dir, slices.Max(names))) // zero-padded names sort by offset
		if err == nil || attempt == 2 {
			return f, err
		}
	}
}

func (c *stateCopy) close() {
	c.view.Close()
	if c.checkpoint != nil {
		c.checkpoint.Close()
	}
}

// write streams the copy.
func (c *stateCopy) write(w io.Writer) error {
	head := binary.BigEndian.AppendUint16([]byte(copyMagic), copyVersion)
	if c.checkpoint == nil {
		if _, err := w.Write(append(head, 0)); err != nil {
			return err
		}
		return c.view.Export(w)
	}
	info, err := c.checkpoint.Stat()
	if err != nil {
		return fmt.Errorf("stream a checkpoint: %w", err)
	}
	name := filepath.Base(c.checkpoint.Name())
	head = append(append(head, byte(len(name))), name...)
	head = binary.BigEndian.AppendUint64(head, uint64(info.Size()))
	if _, err := w.Write(head); err != nil {
		return err
	}
	if _, err := io.CopyN(w, c.checkpoint, info.Size()); err != nil {
		return fmt.Errorf("stream checkpoint %s: %w", name, err)
	}
	return c.view.Export(w)
}

// restoreCopy replaces the store with a copy. The checkpoint is installed and fsynced first. It contains committed state, so it is harmless alongside
// the old store, and the new store may need it. The store is then replaced atomically. After a crash, dragonboat repeats the entire restore.
func restoreCopy(store *metadatalog.Store, dir string, r io.Reader) error {
	head := make([]byte, len(copyMagic)+2+1)
	if _, err := io.ReadFull(r, head); err != nil {
		return fmt.Errorf("read the replica snapshot: %w", err)
	}
	if string(head[:4]) != copyMagic {
		return errors.New("the replica snapshot has an invalid magic number")
	}
	if v := binary.BigEndian.Uint16(head[4:]); v != copyVersion {
		return fmt.Errorf("the replica snapshot has version %d, but this binary supports version %d; use the newer binary", v, copyVersion)
	}
	if n := int(head[6]); n > 0 {
		if err := receiveCheckpoint(dir, n, r); err != nil {
			return fmt.Errorf("receive a checkpoint: %w", err)
		}
	}
	if err := store.Restore(r); err != nil {
		return fmt.Errorf("restore the store from another replica: %w", err)
	}
	return nil
}

func receiveCheckpoint(dir string, nameLength int, r io.Reader) error {
	head := make([]byte, nameLength+8)
	if _, err := io.ReadFull(r, head); err != nil {
		return err
	}
	name, size := string(head[:nameLength]), int64(binary.BigEndian.Uint64(head[nameLength:]))
	if !checkpointName.MatchString(name) || size < 0 {
		return fmt.Errorf("invalid checkpoint name %q or size %d", name, size)
	}
	incoming := filepath.Join(dir, incomingFile)
	f, err := os.Create(incoming)
	if err != nil {
		return err
	}
	_, err = io.CopyN(f, r, size)
	if err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = os.Rename(incoming, filepath.Join(dir, name))
	}
	if err != nil {
		os.Remove(incoming)
		return err
	}
	return syncDir(dir)
}

// stoppableWriter aborts a stream when the replica closes.
type stoppableWriter struct {
	w    io.Writer
	stop <-chan struct{}
}

// Write implements io.Writer. It fails once the replica is closing.
func (s *stoppableWriter) Write(p []byte) (int, error) {
	select {
	case <-s.stop:
		return 0, statemachine.ErrSnapshotStopped
	default:
		return s.w.Write(p)
	}
}

// stoppableReader aborts a restore when the replica closes.
type stoppableReader struct {
	r    io.Reader
	stop <-chan struct{}
}

// Read implements io.Reader. It fails once the replica is closing.
func (s *stoppableReader) Read(p []byte) (_ int, err error) {
	defer func() {
		if r := recover(); r != nil { // Dragonboat's reader panics on a checksum mismatch.
			err = nodedir.Corruptf("read the received snapshot: %v", r)
		}
	}()
	select {
	case <-s.stop:
		return 0, statemachine.ErrSnapshotStopped
	default:
		return s.r.Read(p)
	}
}
