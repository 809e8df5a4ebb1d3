// Package sessionepoch stores when the sessions of a SCRAM user were last ended. A node ends a session whose user has another epoch than at the authentication.
// Only users that exist have an entry, and only if they may have earlier sessions.
//
//kvorum:pure
package sessionepoch

import (
	"strings"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
)

// Epoch is the metadata offset at which a user's sessions were last ended, or 0.
type Epoch int64

// A key must neither be empty nor contain a slash, which would mark it as a secret.
var table = statetable.New[string, Epoch]("session.epochs", func(user string) string { return "user:" + escaper.Replace(user) },
	func(key string) (string, error) { return unescaper.Replace(strings.TrimPrefix(key, "user:")), nil })

var escaper, unescaper = strings.NewReplacer("%", "%25", "/", "%2F"), strings.NewReplacer("%25", "%", "%2F", "/")

// Of returns the epoch of a user.
func Of(im *image.Image, user string) Epoch {
	epoch, _ := table.Get(im, user)
	return epoch
}

// Resource returns the config resource that stores the epochs.
func Resource() image.Resource { return table.Resource() }

// anyDeleted is the key of the entry which states that some user has been deleted. No user has the empty name.
const anyDeleted = ""

// Begin returns the record that ends the sessions of a user.
func Begin(user string, at kafka.Offset) record.Message { return table.Put(user, Epoch(at)) }

// Deleted returns the records that accompany the deletion of a user.
func Deleted(im *image.Image, user string) (records []record.Message) {
	if table.Has(im, user) {
		records = append(records, table.Delete(user))
	}
	if !table.Has(im, anyDeleted) {
		records = append(records, table.Put(anyDeleted, 0))
	}
	return records
}

// Created returns the records that accompany the creation of a user. A node that applies the deletion of a namesake together with them would otherwise take
// the namesake's sessions for sessions with a changed password.
func Created(im *image.Image, user string, at kafka.Offset) []record.Message {
	if !table.Has(im, anyDeleted) {
		return nil
	}
	return []record.Message{Begin(user, at)}
}
