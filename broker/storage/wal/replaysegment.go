package wal

import (
	"bytes"
	"errors"
	"io"
	"io/fs"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/filecache"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// replayedSegment is a segment to which Replay applies entries.
type replayedSegment struct {
	*filecache.File
	base    kafka.Offset
	topicID kafka.TopicID
	from    int64 // position of the first entry

	// usable is true if the file exists and may belong to the entries' topic.
	usable, written bool
	size            int64
}

// prepare decides whether the segment is usable, and makes reads of it return durable bytes. After a kill, the page cache has records that are not on the
// disk yet. After a failed fsync, it may have records that the kernel will never write.
func (s *replayedSegment) prepare(dryRun bool) error {
	info, err := s.FS().Stat(s.Name())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	id, ok, err := checkpoint.ReadTopicID(s.FS(), s.FS().PathDir(s.Name()))
	if err != nil && !errors.Is(err, checkpoint.ErrCorrupt) {
		return err
	}
	// Only a different topic ID proves that the directory belongs to another topic.
	if s.usable, s.size = !ok || id == s.topicID, info.Size(); !s.usable || dryRun {
		return nil
	}
	f, err := s.Acquire()
	if err != nil {
		return err
	}
	defer s.Release()
	err = s.Sync()
	vfs.DropCache(f, s.from)
	return err
}

// lacks reports whether the segment has other bytes than an entry at the entry's position.
func (s *replayedSegment) lacks(e *Entry) (bool, error) {
	f, err := s.Acquire()
	if err != nil {
		return false, err
	}
	defer s.Release()
	found := make([]byte, len(e.Data))
	n, err := f.ReadAt(found, e.Position)
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	return !bytes.Equal(found[:n], e.Data), nil
}

// restore writes an entry unless the segment already has its bytes, and reports whether they were missing. Intact segments thus keep their modification
// times, which retention and the detection of restored backups depend on.
func (s *replayedSegment) restore(e *Entry, dryRun bool) (missing bool, err error) {
	s.size = max(s.size, e.Position+int64(len(e.Data)))
	if missing, err = s.lacks(e); !missing || dryRun || err != nil {
		return missing, err
	}
	s.written = true
	_, err = s.WriteAt(e.Data, e.Position)
	return true, err
}

// finish makes the restored entries durable and closes the file.
func (s *replayedSegment) finish() (err error) {
	if s.written {
		err = s.Sync()
	}
	return errors.Join(err, s.Invalidate())
}
