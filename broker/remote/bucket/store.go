// Package bucket provides the object stores that hold remote segments. It is the lowest layer of tiered storage, and knows nothing about the content of
// an object.
package bucket

import (
	"fmt"

	"kvorum/broker/remote/blobstore"
	"kvorum/config"
)

// The errors of every store. See package blobstore.
var (
	ErrNotFound = blobstore.ErrNotFound
	ErrNoBucket = blobstore.ErrNoBucket
	ErrArchived = blobstore.ErrArchived
	ErrDenied   = blobstore.ErrDenied
)

// ErrNoCredentials is an ErrDenied for a request that was not sent, because the credential source failed. That source may recover.
var ErrNoCredentials = fmt.Errorf("%w", ErrDenied)

// OwnerError is the error of a write or deletion that was not attempted, because the object belongs to another cluster.
type OwnerError struct{ Reason, Remedy string }

func (e *OwnerError) Error() string { return e.Reason }

// Object describes a stored object.
type Object = blobstore.Object

// Store is an object store. See [blobstore.Store].
type Store = blobstore.Store

// Open returns the store at a location. It does not apply the location's prefix, which is part of the keys. It sends no request and accepts a missing
// directory, so a broker can start while the store is unavailable.
//
// Programs call Open to get the Store of remoteverify.Options, so it must stay in this package.
func Open(location config.RemoteStore) (store Store, err error) {
	switch {
	case location.Directory != "":
		store = &Directory{root: location.Directory}
	case location.Azure.Container != "":
		store, err = openAzure(location.Azure, defaultStallTimeout)
	default:
		store, err = OpenS3(S3Config{S3Store: location.S3})
	}
	if err != nil {
		return nil, err
	}
	return store, nil
}
