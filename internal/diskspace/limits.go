// Package diskspace owns the free space of a disk. It detects early that the disk is filling up, grants space to background work, and keeps a reserve for the
// work that must continue on a full disk. Limits and Status contain the pure decision logic; a Disk measures a directory's file system, manages the reserve and
// the reservations, and logs problems.
package diskspace

// Usage is how full a file system is, in bytes and in files.
type Usage struct {
	Free  int64 // available to unprivileged processes
	Total int64 // used and free bytes

	FreeFiles, Files int64 // inodes; Files is 0 if the file system does not count them
}

// State describes how much free space a disk has.
type State uint8

const (
	// Enough means that all writes are accepted.
	Enough State = iota
	// Low means that client writes are rejected so that other work can continue.
	Low
	// Full is like Low, but the reserve is also released for metadata, deletions and retention.
	Full
)

// String returns the state's name as used in logs and JSON.
func (s State) String() string { return [...]string{"enough", "low", "full"}[s] }

// MarshalText returns the state's name, for JSON.
func (s State) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Limits holds the limits of a disk in bytes. A value of 0 disables that limit.
type Limits struct {
	// MinFree is the free space below which client writes are rejected, or Automatic.
	MinFree int64
	// Reserve is the size of the reserve file.
	Reserve int64
}

// maxFraction caps each limit at 1/maxFraction of the file system, so that the limits do not consume a small volume: 2 MiB of 64 MiB.
const maxFraction = 32

// Automatic is the MinFree that follows the size of the disk and its write rate.
const Automatic = -1

// The automatic threshold is the largest of a fixed size, a fraction of the disk, and the writes of a few seconds. That is the time in which a controller
// moves the leadership away, and in which the broker reclaims space.
const (
	autoMinFree  = 64 << 20
	autoFraction = 1000
	autoSeconds  = 5
)

// On returns the effective limits on an idle file system of total bytes.
func (l Limits) On(total int64) Limits { return l.at(total, 0) }

// at returns the effective limits at a write rate in bytes per second.
func (l Limits) at(total int64, rate float64) Limits {
	if l.MinFree == Automatic {
		l.MinFree = max(autoMinFree, total/autoFraction, int64(rate*autoSeconds))
	}
	return Limits{MinFree: min(l.MinFree, total/maxFraction), Reserve: min(l.Reserve, total/maxFraction)}
}

// critical returns the free space below which the reserve is released. It is above zero because other writers continue until the next measurement.
func (l Limits) critical() int64 { return max(l.MinFree, l.Reserve) / 4 }

// Resume returns how much space must be free, in addition to the full reserve, before writes are accepted again. It is higher than the threshold for
// rejecting writes, so that a disk at the limit does not change state with every deleted file.
func (l Limits) Resume() int64 { return max(l.MinFree, l.critical()) / 4 * 5 }

// Next returns the state that follows was, given the measurement u and a reserve of held bytes. Space that the reserve will reclaim does not count as
// free.
func (l Limits) Next(was State, u Usage, held int64) State {
	switch {
	case l == Limits{}:
		return Enough
	case u.Free < l.critical():
		return Full
	case was != Enough && u.Free-l.missing(held) < l.Resume():
		return was
	case was == Enough && u.Free < l.MinFree:
		return Low
	}
	return Enough
}

// missing returns how many bytes the reserve is short of its full size.
func (l Limits) missing(held int64) int64 { return max(0, l.Reserve-held) }

// spare reports whether the reserve can grow to its full size and still leave enough free space to accept writes.
func (l Limits) spare(u Usage, held int64) bool {
	return held < l.Reserve && u.Free-l.missing(held) >= l.Resume()
}
