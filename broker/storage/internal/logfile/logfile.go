// Package logfile names the files of a partition directory, and reads and writes the small ones.
package logfile

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"kvorum/internal/bounded/readall"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// File name suffixes in a partition directory (LogFileUtils, UnifiedLog).
const (
	Log       = ".log"
	Index     = ".index"
	TimeIndex = ".timeindex"
	TxnIndex  = ".txnindex"
	Snapshot  = ".snapshot"

	// Deleted marks a file that was removed from the log and awaits deletion.
	Deleted = ".deleted"
	// Cleaned marks the output of an unfinished compaction. Open discards it.
	Cleaned = ".cleaned"
	// Swap marks the output of a finished compaction. Open replaces the source segments with it.
	Swap = ".swap"
	// Temporary marks the temporary file of an atomic replacement.
	Temporary = ".tmp"
)

// baseDigits is the number of digits of an offset in a file name.
const baseDigits = 20

// Name returns the name of the file with the given base offset and suffix.
func Name(base kafka.Offset, suffix string) string {
	return fmt.Sprintf("%0*d%s", baseDigits, base, suffix)
}

// Parse parses the name of a segment file or a snapshot file. suffix is everything after the digits, such as ".log" or ".timeindex.swap". ok is
// false for any other file.
func Parse(name string) (base kafka.Offset, suffix string, ok bool) {
	digits, _, found := strings.Cut(name, ".")
	if !found || len(digits) != baseDigits {
		return 0, "", false
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || n < 0 || digits[0] == '+' {
		return 0, "", false
	}
	return kafka.Offset(n), name[baseDigits:], true
}

// Offsets returns the offsets in the names that have exactly the given suffix, in ascending order.
func Offsets(names []string, suffix string) []kafka.Offset {
	var offsets []kafka.Offset
	for _, name := range names {
		if at, found, ok := Parse(name); ok && found == suffix {
			offsets = append(offsets, at)
		}
	}
	slices.Sort(offsets)
	return offsets
}

// maxFileBytes is the size of the largest segment. No other file of a log comes near it.
const maxFileBytes = 1 << 31

// Read reads an entire small file.
func Read(fsys vfs.FS, path string) ([]byte, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	data, err := readall.From(f, maxFileBytes)
	return data, errors.Join(err, f.Close())
}

// ReadChecked reads at most limit bytes of a file whose content the caller verifies. A bad sector reads as zeros, so it counts as corruption of that file.
func ReadChecked(fsys vfs.FS, path string, limit int64) ([]byte, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	data := make([]byte, min(info.Size(), limit))
	n, err := vfs.ZeroUnreadable(f).ReadAt(data, 0)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return data[:n], err
}

// Write creates or overwrites a file without an fsync.
func Write(fsys vfs.FS, path string, data []byte) error {
	f, err := vfs.Create(fsys, path)
	if err != nil {
		return fmt.Errorf("create %s: %w", path, err)
	}
	_, err = f.Write(slices.Clone(data)) // A vfs.File may modify the buffer.
	if err := errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
