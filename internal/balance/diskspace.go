package balance

import "math"

// mark is a level of disk usage. The distances between the marks keep the goals from undoing each other.
type mark int

const (
	balanceMark mark = iota // the goals that even out load fill any disk up to here
	lowMark                 // DiskUsage empties a disk down to here, and fills any other disk up to here
	levelMark               // both fill a disk up to here if the replica comes from a disk that is as full
	highMark                // the threshold: DiskUsage starts above it, and RackPlacement fills a disk up to it
	lastMark                // as a last resort, ReplicationFactor and Drain fill a disk up to here
	marks
)

// belowThreshold is the distance of each mark from the default threshold. It scales with the threshold.
var belowThreshold = [marks]float64{balanceMark: 0.10, lowMark: 0.05, levelMark: 0.01}

// of returns the used bytes at which d reaches the mark.
func (m mark) of(d Dir, threshold float64) int64 {
	fraction := threshold * (1 - belowThreshold[m]/DefaultDiskThreshold)
	if m == lastMark {
		fraction = (threshold + 1) / 2
	}
	return int64(math.Round(fraction * float64(d.Capacity)))
}

// unlimited is the free space of a broker whose disks are unknown. Sums of sizes can be subtracted from it without overflow.
const unlimited = math.MaxInt64 / 2

// diskSpace tracks the bytes that a broker can still receive. The broker chooses the directory of a new replica, so all arrivals must fit into its
// fullest directory. Departures free nothing, because they may happen last.
type diskSpace struct {
	fullest             Dir          // without a capacity if none is known
	available           [marks]int64 // the bytes that may be added until each mark is reached
	arriving, departing int64
	shortfall           int64 // the least additional space that would have let a rejected replica fit
}

func newDiskSpace(dirs []Dir, o Options) diskSpace {
	d := diskSpace{shortfall: unlimited}
	for _, dir := range dirs {
		if dir.Capacity > 0 && float64(dir.Used)/float64(dir.Capacity) >= d.usage(0) {
			d.fullest = dir
		}
	}
	for m := range marks {
		d.available[m] = unlimited
		for _, dir := range dirs {
			if dir.Capacity > 0 && !dir.Cordoned {
				d.available[m] = min(d.available[m], m.of(dir, o.DiskThreshold)-dir.Used)
			}
		}
	}
	if !o.pursues(DiskUsage) {
		d.available[balanceMark] = d.available[highMark] // there is no goal to keep a distance from
	}
	return d
}

// reserve sets space aside for a reassignment in progress.
func (d *diskSpace) reserve(size int64) {
	for m := range d.available {
		d.available[m] -= size
	}
}

// fits reports whether another replica leaves the disk at or below the mark.
func (d *diskSpace) fits(size int64, m mark) bool {
	missing := d.arriving + size - d.available[m]
	if missing > 0 {
		d.shortfall = min(d.shortfall, missing)
	}
	return missing <= 0
}

// usage returns the used fraction of the fullest directory after the plan so far and a further change, or 0 if it is unknown.
func (d *diskSpace) usage(change int64) float64 {
	if d.fullest.Capacity <= 0 {
		return 0
	}
	return float64(d.fullest.Used+d.arriving-d.departing+change) / float64(d.fullest.Capacity)
}

// sameUsage is the difference up to which the goals that even out load consider two disks equally full.
const sameUsage = 0.01

// accepts reports whether the disk may receive a replica from another disk, for a goal that fills any disk up to the mark. Above balanceMark and lowMark,
// the replica must not end up on a fuller disk than it leaves. A cluster whose disks are all fairly full can therefore still be balanced, but a disk that
// DiskUsage has relieved is not filled again from the disks that took its replicas.
func (d *diskSpace) accepts(size int64, from *diskSpace, m mark) bool {
	switch {
	case d.fits(size, m):
		return true
	case m > lowMark || !d.fits(size, levelMark):
		return false
	case m == balanceMark:
		return d.usage(size) <= from.usage(-size)+sameUsage
	}
	return d.usage(size) <= from.usage(-size)
}

// fill returns the lowest mark that the disk stays at or below with another replica, or marks if there is none.
func (d *diskSpace) fill(size int64) (m mark) {
	for m < marks && d.arriving+size > d.available[m] {
		m++
	}
	return m
}

// needsAnotherPlan reports whether executing the plan may let b accept a replica that was rejected, or takes b above the threshold.
func (b *broker) needsAnotherPlan() bool {
	freed := b.disk.departing
	if len(b.Dirs) > 1 {
		freed += b.disk.arriving // they may have gone to another directory than the fullest
	}
	return b.postponed || b.disk.shortfall <= freed || b.disk.arriving > max(b.disk.available[highMark], 0)
}
