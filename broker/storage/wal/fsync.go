package wal

import (
	"errors"
	"fmt"
	"io/fs"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// syncSegment fsyncs a segment file. A file that no longer exists was released, or was removed by another program, which the log directory detects.
func syncSegment(fsys vfs.FS, path string) error {
	f, err := fsys.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return vfs.SyncAndClose(f, path)
}

func segmentPath(fsys vfs.FS, logDir, log string, base kafka.Offset) string {
	return fsys.PathJoin(logDir, log, fmt.Sprintf("%020d.log", base))
}
