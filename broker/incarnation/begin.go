package incarnation

import (
	"fmt"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// Directory describes one of a broker's directories at startup.
type Directory struct {
	Path string
	ID   kafka.DirectoryID
	// Unusable is the reason the directory cannot be used, such as a failed disk. It is empty for a usable directory.
	Unusable string
	// Record is the identity recorded in the directory. If it is nil, ReadError may give the reason.
	Record    *Record
	ReadError string
	// Place is the directory's current location. It is unknown if the operating system does not report it.
	Place Place
	// Clean is true if the directory was shut down cleanly, by the registration with broker epoch CleanEpoch.
	Clean      bool
	CleanEpoch kafka.BrokerEpoch
	// Synced is true if all relevant data in the directory is fsynced before it is acted on. This holds only for a directory that is dedicated to the
	// metadata log.
	Synced bool
}

// Registration is a broker's registration and state in a metadata image.
type Registration struct {
	ID     kafka.UUID
	Epoch  kafka.BrokerEpoch
	Fenced bool
	// InControlledShutdown is true if the broker is in controlled shutdown.
	InControlledShutdown bool
	// Same is true if this process would register the same listeners, features, directories and rack.
	Same bool
}

// Start is the identity with which a broker starts.
type Start struct {
	// ID is the incarnation that the broker resumes or registers as.
	ID kafka.UUID
	// Epoch is the broker epoch of the resumed registration. If it is kafka.NoBrokerEpoch, the broker must register first, and reports Previous as its
	// previous broker epoch.
	Epoch    kafka.BrokerEpoch
	Previous kafka.BrokerEpoch
	// Doubt limits Previous to the records that were flushed: the broker may lack records of the topics in Unflushed, and unacknowledged records of any
	// topic.
	Doubt     Doubt
	Unflushed Unflushed
	// Leaving is true if the incarnation with the epoch Previous may have requested a controlled shutdown.
	Leaving bool
	// Reason is the reason the broker does not resume its previous registration. It is empty if the broker resumes.
	Reason string
}

// Resumes reports whether the broker resumes its previous incarnation without registering again.
func (s Start) Resumes() bool { return s.Epoch != kafka.NoBrokerEpoch }

// Interim reports whether the broker may serve its flushed logs under the registration with the epoch Previous, until a controller registers it.
func (s Start) Interim() bool { return s.Doubt == MaybeRemounted && !s.Leaving }

// Begin returns the identity with which a broker starts. fresh is the ID to use for a new incarnation, and enabled is the value of
// kvorum.serve.without.quorum. The first matching rule applies:
//
//   - If the directories are not intact (see intactRecord), the broker starts as a new incarnation. It reports no previous epoch to the controllers
//     unless the shutdown was clean.
//   - If the page cache may be lost (see Doubt), the broker starts as a new incarnation, and reports the old epoch only for its flushed topics.
//   - An incarnation that never received its epoch registers again with the same ID, because the controllers may already have registered it.
//   - An incarnation that may have requested a controlled shutdown is not resumed, because the controllers would continue to shut it down. The new
//     incarnation reports the old epoch as its previous epoch.
//   - Any other incarnation is resumed.
func Begin(enabled bool, dirs []Directory, fresh kafka.UUID) Start {
	s := Start{ID: fresh, Epoch: kafka.NoBrokerEpoch, Previous: kafka.NoBrokerEpoch}
	m, why := intactRecord(dirs)
	switch {
	case !enabled:
		s.Previous, s.Reason = cleanEpoch(dirs), "kvorum.serve.without.quorum is disabled"
	case m == nil && moved(dirs):
		s.Reason = why
	case m == nil:
		s.Previous, s.Reason = cleanEpoch(dirs), why
	default:
		s.continueFrom(m, dirs)
	}
	return s
}

// continueFrom sets the identity for intact directories with the record m.
func (s *Start) continueFrom(m *Record, dirs []Directory) {
	if cleanEpoch(dirs) == kafka.NoBrokerEpoch { // A clean shutdown flushes every log.
		s.Unflushed = unflushedIn(dirs)
	}
	s.Leaving = m.ShutdownRequested && !planted.Is(planted.ResumeLeaving)
	s.Doubt, s.Reason = greatestDoubt(dirs)
	switch {
	case s.Doubt != NoDoubt && m.Epoch == kafka.NoBrokerEpoch:
		s.Previous, s.Doubt = m.Previous, max(s.Doubt, m.Doubt)
	case s.Doubt != NoDoubt:
		s.Previous = m.Epoch
	case m.Epoch == kafka.NoBrokerEpoch:
		s.ID, s.Previous, s.Doubt, s.Reason = m.ID, m.Previous, m.Doubt, "the broker never received a response to its registration"
	case s.Leaving:
		s.Previous, s.Reason = m.Epoch, "the broker requested a controlled shutdown, and other brokers have taken over its partitions"
	default:
		s.ID, s.Epoch, s.Previous = m.ID, m.Epoch, m.Previous
	}
	if s.Doubt != NoDoubt && (s.Unflushed.All || s.Previous == kafka.NoBrokerEpoch) {
		s.Previous, s.Doubt = kafka.NoBrokerEpoch, NoDoubt
	}
}

// Record returns what the broker records in a directory when it starts. The caller adds the directories and the place.
func (s Start) Record() Record {
	return Record{ID: s.ID, Epoch: s.Epoch, Previous: s.Previous, Doubt: s.Doubt, Unflushed: s.Unflushed, ShutdownRequested: s.Leaving}
}

// cleanEpoch returns the broker epoch under which all directories were shut down cleanly, or kafka.NoBrokerEpoch if there is no such epoch (KIP-966).
func cleanEpoch(dirs []Directory) kafka.BrokerEpoch {
	epoch, seen := kafka.NoBrokerEpoch, false
	for _, d := range dirs {
		switch {
		case d.Synced:
			continue // this directory has no clean shutdown marker
		case !d.Clean, seen && d.CleanEpoch != epoch, d.Record != nil && d.CleanEpoch < d.Record.Epoch: // An outdated epoch would denote a copy.
			return kafka.NoBrokerEpoch
		}
		epoch, seen = d.CleanEpoch, true
	}
	return epoch
}

// moved reports whether any directory is a copy of one that was shut down cleanly by an incarnation that may since have resumed elsewhere with the
// same epoch. The clean shutdown marker of such a copy does not prove that no data is missing.
func moved(dirs []Directory) bool {
	return slices.ContainsFunc(dirs, func(d Directory) bool {
		return d.Clean && d.Record != nil && !d.Record.ShutdownRequested && d.Place.Known() && !d.Record.Place.sameFile(d.Place)
	})
}

// Intact reports whether the directories have everything that the previous process wrote, even without an fsync.
func Intact(dirs []Directory) bool {
	if m, _ := intactRecord(dirs); m == nil {
		return false
	}
	doubt, _ := greatestDoubt(dirs)
	return doubt == NoDoubt
}

// intactRecord returns the recorded identity if the directories are intact, meaning that all belong to one incarnation and none is missing anything
// that this incarnation has fsynced. Otherwise it returns nil and the reason.
func intactRecord(dirs []Directory) (*Record, string) {
	var first *Record
	for _, d := range dirs {
		if why := d.whyNotIntact(); why != "" {
			return nil, d.Path + ": " + why
		}
		if first == nil {
			first = d.Record
		}
		if m := d.Record; m.ID != first.ID || m.Epoch != first.Epoch || m.Previous != first.Previous || m.Doubt != first.Doubt ||
			m.ShutdownRequested != first.ShutdownRequested {
			return nil, fmt.Sprintf("%s: directory belongs to incarnation %s with epoch %d, but %s belongs to %s with epoch %d", d.Path, m.ID, m.Epoch, dirs[0].Path,
				first.ID, first.Epoch)
		}
	}
	for _, d := range dirs {
		for _, other := range dirs {
			if !slices.Contains(d.Record.Directories, other.ID) && !planted.Is(planted.ForgetFailure) {
				return nil, fmt.Sprintf("%s: directory was offline or missing when %s was last written", other.Path, d.Path)
			}
		}
	}
	return first, ""
}

// whyNotIntact returns the reason the directory is not intact, or "" if it is intact.
func (d *Directory) whyNotIntact() string {
	switch m := d.Record; {
	case d.Unusable != "":
		return d.Unusable
	case m == nil && d.ReadError != "":
		return d.ReadError
	case m == nil:
		return "directory does not record which broker incarnation wrote it"
	case !d.Place.Known():
		return "the operating system does not report a boot ID, so a reboot cannot be ruled out"
	case !m.Place.sameFile(d.Place):
		return "directory is a copy of the one that the broker used, or is on a different device"
	case d.Clean && d.CleanEpoch == m.Epoch, d.Synced:
		return ""
	case d.Clean && d.CleanEpoch == kafka.NoBrokerEpoch:
		return "directory was shut down by a broker that was not registered"
	case d.Clean && m.Epoch == kafka.NoBrokerEpoch:
		return fmt.Sprintf("directory was shut down with broker epoch %d, and the broker's latest registration did not succeed", d.CleanEpoch)
	case d.Clean:
		return fmt.Sprintf("directory was shut down by another program, with broker epoch %d", d.CleanEpoch)
	}
	return ""
}

// sameFile reports whether p and q identify the same file. It compares device numbers only within one boot, because a reboot may reassign them.
func (p Place) sameFile(q Place) bool {
	return p.Inode == q.Inode && p.Born == q.Born && (p.Device == q.Device || p.Boot != q.Boot)
}

// Outdated reports whether the resumed incarnation has requested a controlled shutdown. It records that first, so its file must be an older version.
func (s Start) Outdated(r *Registration) bool {
	return r != nil && (r.ID == s.ID || s.Interim() && r.Epoch == s.Previous) && r.InControlledShutdown
}

// Serves reports whether a resumed or interim broker may serve from an image that no controller has confirmed. r is the broker's registration in that image, or
// nil if it has none. If ok is false, why is a human-readable reason.
func (s Start) Serves(r *Registration) (ok bool, why string) {
	switch {
	case !s.Resumes() && !s.Interim():
		return false, s.Reason
	case planted.Is(planted.ServeUnregistered):
		return true, ""
	case r == nil:
		return false, "the broker is not registered in its copy of the metadata log"
	case s.Interim() && r.Epoch != s.Previous:
		return false, fmt.Sprintf("the broker's copy of the metadata log has broker epoch %d, but the logs were written with epoch %d", r.Epoch, s.Previous)
	case s.Resumes() && (r.ID != s.ID || r.Epoch != s.Epoch):
		return false,
			fmt.Sprintf("the broker's copy of the metadata log has incarnation %s with epoch %d, but the broker is %s with epoch %d", r.ID, r.Epoch, s.ID, s.Epoch)
	case r.InControlledShutdown:
		return false, "the broker is in controlled shutdown in its copy of the metadata log"
	case r.Fenced:
		return false, "the broker is fenced in its copy of the metadata log"
	case !r.Same:
		return false, "the broker's listeners, log directories, rack or version differ from its registration"
	}
	return true, ""
}
