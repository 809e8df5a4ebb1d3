package object

import (
	"context"
	"fmt"

	"kvorum/broker/remote/blobstore"
)

// Delete deletes the objects of a segment. Missing objects are not an error. The manifest is deleted first, so an interrupted deletion never leaves a
// manifest without its data.
func Delete(ctx context.Context, store blobstore.Store, location Location) error {
	for _, kind := range []Kind{ManifestObject, IndexesObject, LogObject} {
		if err := store.Delete(ctx, location.Key(kind)); err != nil {
			return fmt.Errorf("delete %s: %w", location.Key(kind), err)
		}
	}
	return nil
}
