package auditfile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// file is a rotating file. When it is full, it is renamed to path.1, the previous path.1 to path.2, and so on. It is open only during a write, so
// that other programs can move it or mount its disk.
type file struct {
	path     string
	maxBytes int64 // maximum size of one file
	count    int   // number of files to keep, including the current one
}

// write appends complete lines. On error it returns the lines that were not written.
func (f *file) write(lines []byte) (rest []byte, err error) {
	for len(lines) > 0 {
		n, err := f.append(lines)
		if err != nil {
			return lines, err
		}
		lines = lines[n:]
	}
	return nil, nil
}

// append writes as many lines as fit in the file. If none fits, it rotates the file instead.
func (f *file) append(lines []byte) (n int, err error) {
	if err := os.MkdirAll(filepath.Dir(f.path), 0o750); err != nil {
		return 0, err
	}
	to, err := os.OpenFile(f.path, os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, to.Close()) }()
	stat, err := to.Stat()
	if err != nil {
		return 0, err
	}
	size := stat.Size()
	n = fitting(lines, f.maxBytes-size)
	if n == 0 && size > 0 {
		return 0, f.rotate()
	}
	if n == 0 {
		n = bytes.IndexByte(lines, '\n') + 1
	}
	if endsMidLine(to, size) {
		if _, err := to.WriteString("\n"); err != nil {
			return 0, err
		}
	}
	if _, err := to.Write(lines[:n]); err != nil {
		_ = to.Truncate(size) // remove a partial write; if that fails, the next write terminates the partial line
		return 0, err
	}
	return n, nil
}

// fitting returns the total length of the complete lines that fit in space bytes.
func fitting(lines []byte, space int64) int {
	return bytes.LastIndexByte(lines[:max(0, min(int64(len(lines)), space))], '\n') + 1
}

// endsMidLine reports whether the last line lacks its newline, which can happen after a power loss.
func endsMidLine(f *os.File, size int64) bool {
	last := []byte{'\n'}
	if size > 0 {
		_, _ = f.ReadAt(last, size-1) // a read error must not prevent the write
	}
	return last[0] != '\n'
}

func (f *file) numbered(n int) string {
	if n == 0 {
		return f.path
	}
	return fmt.Sprintf("%s.%d", f.path, n)
}

// rotate increments the number of every file and removes the files beyond count.
func (f *file) rotate() error {
	for n := f.count - 1; ; n++ {
		if err := os.Remove(f.numbered(n)); errors.Is(err, fs.ErrNotExist) {
			break
		} else if err != nil {
			return err
		}
	}
	for n := f.count - 2; n >= 0; n-- {
		if err := os.Rename(f.numbered(n), f.numbered(n+1)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
