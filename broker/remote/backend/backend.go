// Package backend opens the object store that the configuration selects, and implements the S3 store. It is separate from package bucket so that
// code which only uses a bucket.Store does not link MinIO's client.
package backend

import (
	"kvorum/broker/remote/bucket"
	"kvorum/config"
)

// Open returns the store at a location. It does not apply the location's prefix, which is part of the keys. It sends no request and accepts a missing
// directory, so a broker can start while the store is unavailable.
func Open(location config.RemoteStore) (bucket.Store, error) {
	if location.Directory != "" {
		return bucket.NewDirectory(location.Directory), nil
	}
	store, err := OpenS3(S3Config{S3Store: location.S3})
	if err != nil {
		return nil, err
	}
	return store, nil
}
