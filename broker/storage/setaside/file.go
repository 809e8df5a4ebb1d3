package setaside

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"

	"kvorum/broker/internal/textsum"
	"kvorum/broker/storage"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/diskspace"
	"kvorum/internal/vfs"
)

// A copy is the file kvorum-set-aside-ID.records: one line of JSON, followed by record batches. It is a plain
// file because Apache Kafka refuses to start if a log directory contains a directory that is not a partition.
const (
	version = 1
	// idBytes is the length of the hash in an ID: short enough to type, and long enough never to collide on a broker.
	idBytes = 8
	// maxHeader is far above the longest header, whose only variable part is the topic name.
	maxHeader = 4096
	// writeBuffer is the size of the writes to the file.
	writeBuffer = 256 << 10
)

type fileHeader struct {
	Version int `json:"version"`
	storage.SetAside
}

// writeFile writes a copy to a temporary file, fsyncs it, and renames it durably. It fills in the ID and the path.
func writeFile(fs vfs.FS, tmp string, a *stored, copyTo func(io.Writer) error, space *diskspace.Reservation) (err error) {
	header, err := textsum.Marshal(fileHeader{version, a.SetAside})
	if err != nil {
		return err
	}
	f, err := vfs.Create(fs, tmp)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_ = fs.Remove(tmp) // If this fails too, the next Load removes the file.
		}
	}()
	sum := a.newHash()
	w := bufio.NewWriterSize(f, writeBuffer)
	fmt.Fprintf(w, "%s\n", header) // Flush reports a write error.
	if err := errors.Join(copyTo(io.MultiWriter(sum, w, space)), w.Flush(), f.Sync(), f.Close()); err != nil {
		return err
	}
	a.ID, a.headerBytes = hex.EncodeToString(sum.Sum(nil)[:idBytes]), int64(len(header)+1)
	a.Path = fs.PathJoin(fs.PathDir(tmp), sidecar.SetAsideRecords.With(a.ID))
	if err := fs.Rename(tmp, a.Path); err != nil {
		return err
	}
	return vfs.SyncDir(fs, fs.PathDir(tmp))
}

// newHash starts the hash of the batches, from which the ID is taken.
func (a *stored) newHash() hash.Hash {
	h := sha256.New()
	fmt.Fprintln(h, a.TopicID, a.Partition, a.Committed)
	return h
}

// Verify returns an error unless a file has an intact header, and exactly the batches that were set aside.
func Verify(fs vfs.FS, path string) error {
	a, err := readHeader(fs, path)
	if err != nil {
		return err
	}
	f, err := fs.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	sum := a.newHash()
	if _, err = io.Copy(sum, io.NewSectionReader(f, a.headerBytes, a.Bytes+1)); err == nil && hex.EncodeToString(sum.Sum(nil)[:idBytes]) != a.ID {
		return errors.New("the records do not match the hash in the file's name")
	}
	return err
}

func readHeader(fs vfs.FS, path string) (stored, error) {
	data, err := vfs.ReadStart(fs, path, maxHeader)
	if err != nil {
		return stored{}, err
	}
	line, _, _ := bytes.Cut(data, []byte{'\n'})
	var h fileHeader
	if err := textsum.Unmarshal(line, &h); err != nil {
		return stored{}, fmt.Errorf("the header of %s is corrupt: %w", path, err)
	}
	if h.Version != version {
		return stored{}, fmt.Errorf("%s has version %d, and this release reads version %d", path, h.Version, version)
	}
	h.ID, _ = sidecar.SetAsideRecords.Cut(fs.PathBase(path))
	h.Path = path
	return stored{SetAside: h.SetAside, headerBytes: int64(len(line) + 1)}, nil
}
