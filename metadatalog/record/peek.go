package record

import "kvorum/internal/kafka"

// These functions examine the value of a data record without decoding it. They do not allocate for a valid value, and do not validate it.

// The tags of PartitionChangeRecord that hold the assignment.
const (
	tagReplicas         = 2
	tagRemovingReplicas = 3
	tagAddingReplicas   = 4
)

// KeyOf returns the type of the record in a value.
func KeyOf(value []byte) APIKey {
	r := reader{b: value}
	return r.skipFrame()
}

// ChangesAssignment reports whether a value is a PartitionChangeRecord that sets Replicas, RemovingReplicas or AddingReplicas.
func ChangesAssignment(value []byte) bool {
	r := reader{b: value}
	if r.skipFrame() != KeyPartitionChange {
		return false
	}
	r.take(4 + len(kafka.UUID{})) // PartitionID and TopicID
	for n := r.uvarint(); n > 0 && r.err == nil; n-- {
		tag, size := r.uvarint(), r.uvarint()
		field := reader{b: r.take(int(size))}
		if (tag == tagReplicas || tag == tagRemovingReplicas || tag == tagAddingReplicas) && field.length(4) >= 0 {
			return true
		}
	}
	return false
}

// skipFrame reads the frame version, the key and the version, and returns the key.
func (r *reader) skipFrame() APIKey {
	_, key, _ := r.uvarint(), r.uvarint(), r.uvarint()
	return APIKey(key)
}
