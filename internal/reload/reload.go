// Package reload keeps a value that is loaded from files, such as a TLS config, up to date.
package reload

import (
	"errors"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"

	"kvorum/internal/filewait"
)

// Value holds the result of the latest successful load. It is safe for concurrent use.
type Value[T any] struct {
	paths   []string
	load    func(previous *T) (*T, error)
	current atomic.Pointer[T]

	mu      sync.Mutex // held while the files are accessed
	stamps  []stamp    // as of the latest load
	failure error      // of the latest load
}

// stamp identifies a version of a file, and is zero for a missing file. The time also changes when Kubernetes swaps the directory.
type stamp struct{ modified, size int64 }

// Open calls load for the first time, with nil. An empty path is ignored.
func Open[T any](load func(previous *T) (*T, error), paths ...string) (*Value[T], error) {
	v := &Value[T]{paths: paths, load: load}
	v.stamps = v.stat()
	first, err := load(nil)
	if err != nil {
		return nil, err
	}
	v.current.Store(first)
	return v, nil
}

// Get returns the current value. It does not access the files, whose file system may be stalled.
func (v *Value[T]) Get() *T { return v.current.Load() }

// Reload loads the files if they have changed. If they are unusable, for example because only one of them has been replaced so far, it keeps the previous
// value and returns the reason on every call. changed reports a new value or a new failure, so that the caller can log each only once.
func (v *Value[T]) Reload() (changed bool, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	stamps := v.stat()
	changed = !slices.Equal(stamps, v.stamps)
	if !changed && !mayPass(v.failure) {
		return false, v.failure
	}
	next, err := v.load(v.Get())
	if v.stamps, v.failure = stamps, err; err != nil {
		return changed, err
	}
	v.current.Store(next)
	return true, nil
}

// mayPass reports whether a failure can end without a change of the files. A file can become readable, and a certificate can become valid.
func mayPass(failure error) bool {
	var temporary interface{ Temporary() bool }
	return errors.As(failure, new(*fs.PathError)) || errors.As(failure, &temporary) && temporary.Temporary()
}

func (v *Value[T]) stat() []stamp {
	stamps := make([]stamp, len(v.paths))
	for i, path := range v.paths {
		if info, err := filewait.Stat(path); err == nil {
			stamps[i] = stamp{info.ModTime().UnixNano(), info.Size()}
		}
	}
	return stamps
}
