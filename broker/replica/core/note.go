package core

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/deletion"
	"kvorum/protocol"
	"kvorum/protocol/owntag"
)

// SetNote adds a note to the tagged fields of a partition in a Fetch request or response.
func SetNote(tags *kmsg.Tags, n deletion.Note) { tags.Set(owntag.DeletionNote, n.Append(nil)) }

// NoteIn returns the note in the tagged fields of a partition, or nil if there is none. A malformed note is returned as one that proves nothing, because
// its absence would mean that the sender's log start offset needs no proof.
func NoteIn(tags *kmsg.Tags) *deletion.Note {
	if tags.Len() == 0 {
		return nil
	}
	value, ok := protocol.Tagged(tags, owntag.DeletionNote)
	if !ok {
		return nil
	}
	n, _ := deletion.ParseNote(value)
	return &n
}
