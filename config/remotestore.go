package config

import "kvorum/config/objectstore"

// RemoteStore locates the objects of tiered storage.
type RemoteStore = objectstore.Location

// S3Store locates an S3 bucket and holds the options of its client.
type S3Store = objectstore.S3

// ParseRemoteStoreURL parses a value of kvorum.remote.storage.url. See [objectstore.ParseURL].
func ParseRemoteStoreURL(text string) (RemoteStore, error) { return objectstore.ParseURL(text) }
