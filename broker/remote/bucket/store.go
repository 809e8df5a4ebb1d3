// Package bucket provides the object stores that hold remote segments. It is the lowest layer of tiered storage, and knows nothing about the content of
// an object.
package bucket

import (
	"context"
	"errors"
	"io"
	"iter"
	"time"

	"kvorum/config"
)

// Errors that callers distinguish with errors.Is. Any other error may be temporary.
var (
	// ErrNotFound means that the bucket exists and the object does not.
	ErrNotFound = errors.New("the object does not exist")
	// ErrNoBucket means that the bucket or the root directory does not exist, or has been replaced.
	ErrNoBucket = errors.New("the location does not exist")
	// ErrDenied means that the credentials are missing, invalid or expired, or lack a permission.
	ErrDenied = errors.New("access denied")
)

// OwnerError is the error of a write or deletion that was not attempted, because the object belongs to another cluster.
type OwnerError struct{ Reason, Remedy string }

func (e *OwnerError) Error() string { return e.Reason }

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

// Open returns the store at a location. It does not apply the location's prefix, which is part of the keys. It sends no request and accepts a missing
// directory, so a broker can start while the store is unavailable.
//
// Programs call Open to get the Store of admin.RemoteVerify, so it must stay in this package although admin then links the S3 client.
func Open(location config.RemoteStore) (Store, error) {
	if location.Directory != "" {
		return &Directory{root: location.Directory}, nil
	}
	store, err := OpenS3(S3Config{S3Store: location.S3})
	if err != nil {
		return nil, err
	}
	return store, nil
}
