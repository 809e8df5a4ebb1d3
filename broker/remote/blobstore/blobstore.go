// Package blobstore defines the interface of the stores in package bucket. Package admin depends only on this package, so a program links the clients of
// the cloud services only if it opens a bucket.
package blobstore

import (
	"context"
	"errors"
	"io"
	"iter"
	"time"
)

// Errors that callers distinguish with errors.Is. Any other error may be temporary.
var (
	// ErrNotFound means that the bucket exists and the object does not.
	ErrNotFound = errors.New("the object does not exist")
	// ErrNoBucket means that the bucket or the root directory does not exist, or has been replaced.
	ErrNoBucket = errors.New("the location does not exist")
	// ErrArchived means that the object exists, but is in an archive tier.
	ErrArchived = errors.New("the object is archived")
	// ErrDenied means that the credentials are missing, invalid or expired, or lack a permission.
	ErrDenied = errors.New("access denied")
)

// Object describes a stored object.
type Object struct {
	Key      string
	Size     int64
	Modified time.Time
}

// Store is an object store. It is safe for concurrent use.
type Store interface {
	// Put stores everything that body yields. sizeHint is the expected size, which the body may miss in either direction. The object is durable when Put
	// returns, and is never visible in part.
	Put(ctx context.Context, key string, body io.Reader, sizeHint int64) error
	// Get reads length bytes from a position, or up to the end of the object if length is negative. The reader ends early if the object does.
	Get(ctx context.Context, key string, position, length int64) (io.ReadCloser, error)
	// List yields the objects whose keys start with prefix, in no particular order. It stops after an error. A listing that ends without an error is
	// complete.
	List(ctx context.Context, prefix string) iter.Seq2[Object, error]
	// Delete deletes an object. A missing object is not an error.
	Delete(ctx context.Context, key string) error
	// AbortUploads removes the remains of interrupted uploads whose keys start with prefix and that began before the given time.
	AbortUploads(ctx context.Context, prefix string, before time.Time) error
	// Close releases idle connections.
	Close() error
}
