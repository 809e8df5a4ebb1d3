package wal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"

	"kvorum/internal/planted"
	"kvorum/internal/vfs"
)

// An fsync that changes a file's size or allocates blocks must also commit the file system's journal, which is several times slower. A file therefore
// grows in large steps of zeros, and is reused after a checkpoint.
const (
	growthStep = 1 << 20
	// maxSpareFiles limits the disk space that remains in use after a burst of writes.
	maxSpareFiles = 6
)

// files manages the WAL files of a log directory.
type files struct {
	fs          vfs.FS
	logDir, dir string
	random      io.Reader
	fileBytes   int64

	// Only the holder of the commit turn uses current. It is nil if the next frame starts a file.
	current *openFile

	// mu guards the remaining fields. It is held during the I/O that changes the set of files, so that sequence numbers become durable in order.
	mu       sync.Mutex
	marked   bool     // the mark may exist
	durable  bool     // the mark is complete and durable
	written  []fileID // files that may contain frames, oldest first
	spare    []fileID // files that contain no frames, in the order of their next use
	sequence uint64   // the highest sequence number so far
}

// openFile is the file that receives frames.
type openFile struct {
	vfs.File
	path      string
	salt      salt
	end, size int64 // the end of the last frame, and the size of the file
}

// write durably appends a frame. b starts with space for the frame header.
func (s *files) write(b []byte, number Commit) error {
	if f := s.current; f != nil && f.end+int64(len(b)) > s.fileBytes {
		if err := s.closeCurrent(); err != nil {
			return err
		}
	}
	if s.current == nil {
		if err := s.openNext(); err != nil {
			return err
		}
	}
	f := s.current
	sealFrame(b, f.salt, number)
	end := f.end + int64(len(b))
	if _, err := f.WriteAt(b, f.end); err != nil {
		return err
	}
	if end > f.size {
		f.size = max(end, min(end+growthStep, s.fileBytes))
		if _, err := f.WriteAt(make([]byte, f.size-end), end); err != nil {
			return err
		}
	}
	f.end = end
	if planted.Is(planted.WALSkipSync) {
		return nil
	}
	return vfs.SyncError(f.path, f.SyncData())
}

// closeCurrent makes the next frame start a file.
func (s *files) closeCurrent() error {
	f := s.current
	if s.current = nil; f == nil {
		return nil
	}
	return f.Close()
}

// openNext opens a spare file or creates a file. The first call also creates the mark.
func (s *files) openNext() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.durable {
		s.marked = true
		if err := createMark(s.fs, s.logDir); err != nil {
			return err
		}
		s.durable = true
	}
	id, reused, err := s.takeID()
	if err != nil {
		return err
	}
	s.written = append(s.written, id)
	f, err := vfs.OpenReadWrite(s.fs, s.path(id))
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err == nil && !reused {
		err = vfs.SyncDir(s.fs, s.dir)
	}
	if err != nil {
		return errors.Join(err, f.Close())
	}
	s.current = &openFile{File: f, path: s.path(id), salt: id.salt, size: info.Size()}
	return nil
}

func (s *files) takeID() (id fileID, reused bool, err error) {
	if len(s.spare) == 0 {
		id, err = s.newID()
		return id, false, err
	}
	id, s.spare = s.spare[0], s.spare[1:]
	return id, true, nil
}

func (s *files) newID() (fileID, error) {
	s.sequence++
	id := fileID{sequence: s.sequence}
	if _, err := io.ReadFull(s.random, id.salt[:]); err != nil {
		return id, fmt.Errorf("generate a file name: %w", err)
	}
	return id, nil
}

func (s *files) path(id fileID) string { return s.fs.PathJoin(s.dir, id.name()) }

// lastWritten returns the sequence number of the latest file that may contain frames, or 0 if there is none.
func (s *files) lastWritten() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.written) == 0 {
		return 0
	}
	return s.written[len(s.written)-1].sequence
}

// recycle durably discards the frames of the files up to a sequence number. The new name of a spare file has a new salt, which invalidates its frames.
func (s *files) recycle(upTo uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.written) > 0 && s.written[0].sequence <= upTo {
		if err := s.recycleOldest(); err != nil {
			return err
		}
		s.written = s.written[1:]
	}
	return nil
}

func (s *files) recycleOldest() error {
	if len(s.spare) >= maxSpareFiles {
		return removeFiles(s.fs, s.dir, s.written[:1])
	}
	id, err := s.newID()
	if err != nil {
		return err
	}
	dir, err := s.fs.OpenDir(s.dir) // It is opened first, so that no temporary error can follow the rename.
	if err != nil {
		return err
	}
	switch err := s.fs.Rename(s.path(s.written[0]), s.path(id)); {
	case errors.Is(err, fs.ErrNotExist): // A temporary error has interrupted the creation or the removal of the file.
		return vfs.SyncAndClose(dir, s.dir)
	case err != nil:
		return errors.Join(err, dir.Close())
	}
	if err := vfs.SyncAndClose(dir, s.dir); err != nil {
		return err
	}
	s.spare = append(s.spare, id)
	return nil
}

// removeAll durably removes all files. It needs no disk space.
func (s *files) removeAll() error {
	_ = s.closeCurrent() // The content of the file is no longer needed.
	s.mu.Lock()
	defer s.mu.Unlock()
	s.written, s.spare = slices.Concat(s.written, s.spare), nil
	if err := removeFiles(s.fs, s.dir, s.written); err != nil {
		return err
	}
	s.written = nil
	return nil
}

// unmark removes the mark, if there is one. removeAll must have succeeded.
func (s *files) unmark() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.marked {
		return nil
	}
	s.marked, s.durable = false, false
	return removeMark(s.fs, s.logDir)
}

// removeFiles removes WAL files one at a time, oldest first. If an append record outlived the file with its release record, Replay would apply it.
func removeFiles(fsys vfs.FS, dir string, ids []fileID) error {
	for _, id := range ids {
		if err := fsys.RemoveAll(fsys.PathJoin(dir, id.name())); err != nil {
			return err
		}
		if err := vfs.SyncDir(fsys, dir); err != nil {
			return err
		}
	}
	return nil
}
