// Package filewait limits how long a node waits for a file that it does not own, such as a secret on a network file system.
//
// A blocked system call cannot be interrupted, so its goroutine outlives the caller. Further calls for the same directory fail immediately until that
// goroutine has returned, which limits both the blocked threads and the total wait.
package filewait

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"kvorum/internal/bounded/readall"
)

const (
	// timeout is the time after which a log directory also counts as stalled by default.
	timeout = 5 * time.Second
	// maxStalled is the number of stalled directories at which every call fails. A client can choose the path for a config provider.
	maxStalled = 64
)

// ErrStalled means that a file system does not respond.
var ErrStalled = fmt.Errorf("the file system has not responded for %v", timeout)

var (
	mu      sync.Mutex
	stalled = map[string]bool{} // the directories with a call that has exceeded the timeout and is still blocked
)

// IsOutage reports whether err is a failure of the file system. A missing file or a denied access is not, because an operator may have revoked a secret.
func IsOutage(err error) bool {
	return errors.As(err, new(*fs.PathError)) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission)
}

// ReadFile is readall.File with a timeout.
func ReadFile(path string) ([]byte, error) { return Do(path, readall.File) }

// Stat is os.Stat with a timeout.
func Stat(path string) (fs.FileInfo, error) { return Do(path, os.Stat) }

// Do returns the result of read, or an error that wraps ErrStalled. read may still be running after Do has returned.
func Do[T any](path string, read func(path string) (T, error)) (T, error) {
	var none, value T
	var err error
	dir, failure := filepath.Dir(path), &fs.PathError{Op: "read", Path: path, Err: ErrStalled}
	mu.Lock()
	skip := stalled[dir] || len(stalled) >= maxStalled
	mu.Unlock()
	if skip {
		return none, failure
	}
	done, abandoned := make(chan struct{}), make(chan struct{})
	go func() {
		value, err = read(path)
		select {
		case done <- struct{}{}:
		case <-abandoned:
			mu.Lock()
			defer mu.Unlock()
			delete(stalled, dir)
		}
	}()
	// Counting ticks keeps a pause of the whole process from using up the timeout.
	for range timeout / time.Second {
		select {
		case <-done:
			return value, err
		case <-time.After(time.Second):
		}
	}
	mu.Lock()
	defer mu.Unlock()
	stalled[dir] = true
	close(abandoned)
	return none, failure
}
