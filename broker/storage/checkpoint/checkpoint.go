// Package checkpoint reads and writes the small text files in log directories and partition directories for storage and logdirs. These are the offset
// checkpoints, leader-epoch-checkpoint, partition.metadata and .kafka_cleanshutdown. The formats are compatible with Apache Kafka 3.9 and 4.3 in both
// directions.
//
// The package also defines Epochs, the leader epoch cache of a log, because it is exactly the content of leader-epoch-checkpoint.
//
// Every write, except for partition.metadata, is atomic and durable when it returns (vfs.Replace writes a temporary file, fsyncs it, renames it and
// fsyncs the directory). After a crash, a file has either the old or the new content. A corrupt file causes an error that names the file and the
// line, and the caller decides whether it can continue without the file.
//
// The functions are stateless and safe for concurrent use, but the caller must serialize writes to the same file.
package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	iofs "io/fs"
	"strconv"
	"strings"

	"kvorum/broker/internal/textsum"
	"kvorum/internal/vfs"
)

// maxFile limits how many bytes are read from a file. It is enough for 200,000 partitions with names of maximum length. Apache Kafka writes nothing
// larger.
const maxFile = 64 << 20

// ErrCorrupt is wrapped by every error about the content of a file.
var ErrCorrupt = errors.New("file is corrupt")

// corruptf returns an error about one line of a file. Lines are numbered from 1.
func corruptf(path string, line int, format string, args ...any) error {
	return fmt.Errorf("%s, line %d: %w: %s", path, line, ErrCorrupt, fmt.Sprintf(format, args...))
}

// read returns the content of a file. missing is true if the file does not exist.
func read(fs vfs.FS, path string) (data []byte, missing bool, err error) {
	data, err = vfs.ReadStart(fs, path, maxFile+1)
	if errors.Is(err, iofs.ErrNotExist) {
		return nil, true, nil
	}
	if err != nil {
		return nil, false, fmt.Errorf("read %s: %w", path, err)
	}
	if len(data) > maxFile {
		return nil, false, corruptf(path, 1, "size exceeds the limit of %d bytes", maxFile)
	}
	return data, false, nil
}

// version is the format version of the checkpoint files (CheckpointFile).
const version = 0

// entries parses a checkpoint file (CheckpointFile), which consists of a version, a count and that number of entries. It calls each with the fields
// of every entry. A file that ends before the count has no entries, because Apache Kafka creates the files empty.
func entries(path string, data []byte, each func(line int, fields []string) error) error {
	// The data can come from a bucket, and a list of all its lines or fields would take up to 16 times its size.
	text := string(bytes.TrimSuffix(data, []byte("\n")))
	lines, total := strings.SplitN(text, "\n", 3), strings.Count(text, "\n")+1
	if len(data) == 0 {
		return nil
	}
	if v, err := strconv.ParseInt(strings.TrimSpace(lines[0]), 10, 32); err != nil || v != version {
		return corruptf(path, 1, "unsupported version %.40q, expected %d", lines[0], version)
	}
	if len(lines) == 1 {
		return nil
	}
	count, err := strconv.ParseInt(strings.TrimSpace(lines[1]), 10, 32)
	if err != nil || count < 0 {
		return corruptf(path, 2, "invalid entry count %.40q", lines[1])
	}
	if have := int64(total - 2); have != count {
		return corruptf(path, 2, "expected %d entries, found %d", count, have)
	}
	for i := 3; i <= total; i++ {
		var line string
		if line, lines[2], _ = strings.Cut(lines[2], "\n"); len(line) > maxLineBytes {
			return corruptf(path, i, "the line has more than %d bytes", maxLineBytes)
		}
		if err := each(i, strings.Fields(line)); err != nil {
			return err
		}
	}
	if _, err := textsum.Check(data); err != nil {
		return corruptf(path, total, "%v", err)
	}
	return nil
}

// maxLineBytes is far above the length of an entry with a topic name.
const maxLineBytes = 64 << 10

// header appends the header of a checkpoint file with count entries.
func header(dst []byte, count int) []byte { return fmt.Appendf(dst, "%d\n%d\n", version, count) }
