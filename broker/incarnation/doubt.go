package incarnation

import (
	"slices"

	"kvorum/internal/planted"
)

// Doubt is the reason why a broker cannot prove that the page cache of its previous process has survived. A greater value includes the lesser ones.
type Doubt uint8

const (
	// NoDoubt means that the broker shut down cleanly, or that its file systems have provably stayed mounted.
	NoDoubt Doubt = iota
	// MaybeRemounted means that a file system may have been mounted again, and has then lost what was not fsynced. Every restart in a new mount namespace,
	// as under systemd or in a container, looks like that.
	MaybeRemounted
	// Rebooted means that the machine has rebooted. A disk that ignores fsync, or one that was restored from a snapshot, has then lost flushed records too.
	Rebooted
)

// doubtNames holds the values in the incarnation file.
var doubtNames = [...]string{NoDoubt: "none", MaybeRemounted: "remount", Rebooted: "reboot"}

// doubt returns the doubt about a directory that is otherwise intact, and its reason.
func (d *Directory) doubt() (Doubt, string) {
	switch was := d.Record.Place; {
	case d.Clean, d.Synced, planted.Is(planted.ResumeAfterPowerLoss):
	case was.Boot != d.Place.Boot:
		return Rebooted, d.Path + ": the machine rebooted without a clean shutdown of the broker, so data that was not fsynced is lost"
	case was.Mount != d.Place.Mount || was.Mount == 0:
		return MaybeRemounted, d.Path + ": the broker did not shut down cleanly, and the file system may have been remounted since"
	}
	return NoDoubt, ""
}

// greatestDoubt returns the greatest doubt about any of the directories, and its reason.
func greatestDoubt(dirs []Directory) (greatest Doubt, why string) {
	for i := range dirs {
		if doubt, reason := dirs[i].doubt(); doubt > greatest {
			greatest, why = doubt, reason
		}
	}
	return greatest, why
}

// maxUnflushedBytes limits the total length of the names in Unflushed, and so the size of the incarnation file and of a registration request.
const maxUnflushedBytes = 32 << 10

// Unflushed is the set of topics of which a broker may have acknowledged records before they were on its disk. The zero value is the empty set.
type Unflushed struct {
	// All is true if the topics are unknown or too many.
	All bool
	// Topics is sorted, and is never modified.
	Topics []string
}

// Has reports whether a topic is in the set.
func (u Unflushed) Has(topic string) bool {
	_, found := slices.BinarySearch(u.Topics, topic)
	return u.All || found
}

// Union returns the topics that are in either set.
func (u Unflushed) Union(other Unflushed) Unflushed {
	topics := slices.Compact(slices.Sorted(slices.Values(slices.Concat(u.Topics, other.Topics))))
	size := 0
	for _, name := range topics {
		size += len(name) + 1
	}
	if u.All || other.All || size > maxUnflushedBytes {
		return Unflushed{All: true}
	}
	return Unflushed{Topics: topics}
}

// unflushedIn returns the unflushed topics of directories that all have a record. A crash can leave the records with different sets.
func unflushedIn(dirs []Directory) (all Unflushed) {
	for _, d := range dirs {
		all = all.Union(d.Record.Unflushed)
	}
	return all
}
