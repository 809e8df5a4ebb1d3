// Package sessionepoch stores how often an operator has ended the sessions of a SCRAM user. A node ends a session whose user has another epoch than at the
// authentication. Only users that exist and whose sessions were ever ended have an entry.
//
//kvorum:pure
package sessionepoch

import (
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
)

// Epoch is the number of times that a user's sessions were ended.
type Epoch int64

var table = statetable.New[string, Epoch]("session.epochs", func(user string) string { return user }, func(key string) (string, error) { return key, nil })

// Of returns the epoch of a user.
func Of(im *image.Image, user string) Epoch {
	epoch, _ := table.Get(im, user)
	return epoch
}

// Bump returns the record that ends the sessions of a user.
func Bump(im *image.Image, user string) record.Message { return table.Put(user, Of(im, user)+1) }

// Forget returns the records that remove the entry of a deleted user. There are none if it has no entry.
func Forget(im *image.Image, user string) []record.Message {
	if !table.Has(im, user) {
		return nil
	}
	return []record.Message{table.Delete(user)}
}
