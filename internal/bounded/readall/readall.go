// Package readall reads a whole file or stream into memory, up to a limit. Longer input is an error and is never truncated.
package readall

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// MaxFileBytes limits a file. The largest real input, a reassignment plan, needs about 100 bytes for each partition.
const MaxFileBytes = 128 << 20

// TooLargeError means that the input is longer than Limit bytes.
type TooLargeError struct{ Limit int64 }

// Error names the limit.
func (e *TooLargeError) Error() string {
	return fmt.Sprintf("the content exceeds the limit of %d bytes", e.Limit)
}

// From is like io.ReadAll, but fails with a *TooLargeError after more than limit bytes.
func From(r io.Reader, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if int64(len(data)) > limit {
		return nil, &TooLargeError{limit}
	}
	return data, err
}

// File is like os.ReadFile for at most MaxFileBytes. The path may name a pipe or a device, as a shell's process substitution does.
func File(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := From(f, MaxFileBytes)
	if errors.As(err, new(*TooLargeError)) {
		return nil, &fs.PathError{Op: "read", Path: path, Err: fmt.Errorf("%w; check that this is the right file", err)}
	}
	return data, err
}
