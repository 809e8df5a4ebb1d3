package storage

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"

	"kvorum/broker/storage/sidecar"
	"kvorum/internal/textsum"
	"kvorum/internal/vfs"
)

// A copy is the file kvorum-set-aside-ID.records: one line of JSON, followed by record batches. It is a plain
// file because Apache Kafka refuses to start if a log directory contains a directory that is not a partition.
const (
	setAsideVersion = 1
	// setAsideIDBytes is the length of the hash in an ID: short enough to type, and long enough never to collide on a broker.
	setAsideIDBytes = 8
	// maxSetAsideHeader is far above the longest header, whose only variable part is the topic name.
	maxSetAsideHeader = 4096
	// setAsideBuffer is the size of the writes to the file.
	setAsideBuffer = 256 << 10
)

type setAsideHeader struct {
	Version int `json:"version"`
	SetAside
}

// writeSetAside writes a copy to a temporary file, fsyncs it, and renames it durably. It fills in the ID and the path.
func writeSetAside(fs vfs.FS, tmp string, a *SetAside, t Tail) (err error) {
	header, err := textsum.Marshal(setAsideHeader{setAsideVersion, *a})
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
	hash := sha256.New()
	fmt.Fprintln(hash, a.TopicID, a.Partition, a.Committed)
	w := bufio.NewWriterSize(f, setAsideBuffer)
	fmt.Fprintf(w, "%s\n", header) // Flush reports a write error.
	if err := errors.Join(t.copyTo(io.MultiWriter(hash, w)), w.Flush(), f.Sync(), f.Close()); err != nil {
		return err
	}
	a.ID, a.headerBytes = hex.EncodeToString(hash.Sum(nil)[:setAsideIDBytes]), int64(len(header)+1)
	a.Path = fs.PathJoin(t.logDir, sidecar.SetAsideRecords.With(a.ID))
	if err := fs.Rename(tmp, a.Path); err != nil {
		return err
	}
	return vfs.SyncDir(fs, t.logDir)
}

func readSetAsideHeader(fs vfs.FS, path string) (SetAside, error) {
	data, err := vfs.ReadStart(fs, path, maxSetAsideHeader)
	if err != nil {
		return SetAside{}, err
	}
	line, _, _ := bytes.Cut(data, []byte{'\n'})
	var h setAsideHeader
	if err := textsum.Unmarshal(line, &h); err != nil {
		return SetAside{}, fmt.Errorf("the header of %s is corrupt: %w", path, err)
	}
	if h.Version != setAsideVersion {
		return SetAside{}, fmt.Errorf("%s has version %d, and this release reads version %d", path, h.Version, setAsideVersion)
	}
	h.ID, _ = sidecar.SetAsideRecords.Cut(fs.PathBase(path))
	h.Path, h.headerBytes = path, int64(len(line)+1)
	return h.SetAside, nil
}
