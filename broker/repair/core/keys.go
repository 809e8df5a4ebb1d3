package core

import (
	"crypto/sha256"

	"kvorum/internal/kafka"
)

// maxKeys limits the memory of Keys to about 64 MiB. A patch with more keys is checked in several rounds.
const maxKeys = 1 << 20

// Keys finds the records of a patch that a later record has superseded. It makes up for the compaction that the source of the patch has not done yet, in the
// range of Splice.Unapplied. It must see only committed records.
type Keys struct {
	// Superseded receives the offsets of the records that must be removed.
	Superseded *Offsets
	latest     map[keyHash]restored
}

type keyHash [16]byte

// restored is the last record of a key in the patch.
type restored struct {
	at        kafka.Offset
	tombstone bool
}

func hashOf(key []byte) keyHash {
	sum := sha256.Sum256(key)
	return keyHash(sum[:len(keyHash{})])
}

// Restore adds the next record of the patch.
func (k *Keys) Restore(key []byte, at kafka.Offset, tombstone bool) {
	if k.latest == nil {
		k.latest = map[keyHash]restored{}
	}
	h := hashOf(key)
	if earlier, found := k.latest[h]; found {
		k.Superseded.Add(earlier.at)
	}
	k.latest[h] = restored{at, tombstone}
}

// Full reports whether the round must end before the next batch.
func (k *Keys) Full() bool { return len(k.latest) >= maxKeys }

// Witness processes a record that any replica has.
func (k *Keys) Witness(key []byte, at kafka.Offset) {
	h := hashOf(key)
	if r, found := k.latest[h]; found && r.at < at {
		k.Superseded.Add(r.at)
		delete(k.latest, h)
	}
}

// Empty reports whether every record is superseded.
func (k *Keys) Empty() bool { return len(k.latest) == 0 }

// MayRevive reports whether an unseen tombstone below an offset could have deleted one of the remaining values.
func (k *Keys) MayRevive(unseenEnd kafka.Offset) bool {
	for _, r := range k.latest {
		if !r.tombstone && r.at+1 < unseenEnd {
			return true
		}
	}
	return false
}
