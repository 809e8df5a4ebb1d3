// Package storagetest contains the fixtures that the tests of packages storage and logdirs share.
package storagetest

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// ListAll returns the names of the entries of the given directories.
func ListAll(t testing.TB, fsys vfs.FS, paths ...string) []string {
	t.Helper()
	var all []string
	for _, path := range paths {
		names, err := fsys.List(path)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, names...)
	}
	return all
}

// CountSuffix returns the number of names that end with suffix.
func CountSuffix(names []string, suffix string) int {
	n := 0
	for _, name := range names {
		if strings.HasSuffix(name, suffix) {
			n++
		}
	}
	return n
}

// Overwrite writes bytes to a file at a position.
func Overwrite(t interface {
	Helper()
	Fatal(...any)
}, fsys vfs.FS, path string, at int64, data ...byte) {
	t.Helper()
	f, err := vfs.OpenReadWrite(fsys, path)
	if err == nil {
		_, err = f.WriteAt(data, at)
	}
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

// Records builds a batch of n records of size bytes each.
func Records(n, size int, timestampMs int64) []byte {
	b := batch.NewBuilder(batch.Compression{})
	value := bytes.Repeat([]byte{'v'}, size)
	for i := range n {
		b.Add(timestampMs+int64(i), nil, value)
	}
	return b.AppendTo(nil, 0, 0)
}

// Log is implemented by *storage.Log. This package cannot import package storage, because the tests in that package import this one.
type Log[S Slice] interface {
	LogStart() kafka.Offset
	LogEnd() kafka.Offset
	Read(from kafka.Offset, maxBytes int, upTo kafka.Offset, minOne bool) (S, error)
}

// Slice is implemented by storage.Slice.
type Slice interface {
	Len() int
	AppendTo(dst []byte) ([]byte, error)
	Release()
}

// ReadAll reads the entire log in chunks of maxBytes.
func ReadAll[S Slice](t testing.TB, l Log[S], maxBytes int) []byte {
	t.Helper()
	var all []byte
	for at := l.LogStart(); at < l.LogEnd(); {
		s, err := l.Read(at, maxBytes, l.LogEnd(), true)
		if err != nil {
			t.Fatal(err)
		}
		if s.Len() == 0 {
			t.Fatalf("empty read at offset %d, below the log end offset %d", at, l.LogEnd())
		}
		before := len(all)
		all, err = s.AppendTo(all)
		s.Release()
		if err != nil {
			t.Fatal(err)
		}
		for v, err := range batch.All(all[before:]) {
			if err != nil {
				t.Fatal(err)
			}
			at = v.EndOffset()
		}
	}
	return all
}

// RemoveManifest removes the manifest of a partition directory. Without a journal, the log then looks like one that Apache Kafka wrote.
func RemoveManifest(t testing.TB, fsys vfs.FS, dir string) {
	t.Helper()
	if err := (sidecar.Dir{FS: fsys, Path: dir}).RemoveDurably(sidecar.Manifest.Name); err != nil {
		t.Fatal(err)
	}
}
