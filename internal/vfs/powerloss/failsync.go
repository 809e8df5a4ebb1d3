//go:build linux

package powerloss

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// The files of the journal directory that control and record a failed fsync.
const failName, attemptsName = "fail", "attempts"

// FailSync makes the next fsync of a file whose absolute path starts with prefix fail with EIO, in the process that uses the journal dir. Later fsyncs
// succeed, as they do on Linux although the data of the failed fsync may never reach the disk.
func FailSync(dir, prefix string) error {
	path := filepath.Join(dir, failName)
	if err := os.WriteFile(path+".tmp", []byte(prefix), 0o644); err != nil {
		return err
	}
	return os.Rename(path+".tmp", path)
}

// SyncAttempts returns the path of each fsync that has matched the prefix of FailSync, starting with the fsync that failed.
func SyncAttempts(dir string) ([]string, error) {
	text, err := os.ReadFile(filepath.Join(dir, attemptsName))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' }), err
}

// injectFailure records an fsync of path if it matches the prefix of FailSync, and returns an error if it is the first.
func (s *FS) injectFailure(path string) error {
	prefix, err := os.ReadFile(filepath.Join(s.dir, failName))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil || !strings.HasPrefix(path, string(prefix)) {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	attempts, err := SyncAttempts(s.dir)
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(s.dir, attemptsName), []byte(strings.Join(append(attempts, path), "\n")), 0o644); err != nil || len(attempts) > 0 {
		return err
	}
	return &os.PathError{Op: "sync", Path: path, Err: syscall.EIO}
}
