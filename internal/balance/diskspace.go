package balance

import "math"

// mark is a level of disk usage. The distances between the marks keep the goals from undoing each other.
type mark int

const (
	balanceMark mark = iota // the goals that even out load fill a disk only up to here
	lowMark                 // DiskUsage empties a disk down to here, and fills other disks up to here
	highMark                // the threshold: DiskUsage starts above it, and RackPlacement fills a disk up to it
	lastMark                // as a last resort, ReplicationFactor and Drain fill a disk up to here
	marks
)

// markStep is the distance between the lower marks as a fraction of the threshold: five percentage points at the default.
const markStep = 0.05 / DefaultDiskThreshold

// of returns the used bytes at which d reaches the mark.
func (m mark) of(d Dir, threshold float64) int64 {
	fraction := threshold * (1 - markStep*float64(highMark-m))
	if m == lastMark {
		fraction = (threshold + 1) / 2
	}
	return int64(math.Round(fraction * float64(d.Capacity)))
}

// unlimited is the room on a broker whose disks are unknown. Sums of sizes can be subtracted from it without overflow.
const unlimited = math.MaxInt64 / 2

// diskSpace tracks the bytes that a broker can still receive. The broker chooses the directory of a new replica, so all arrivals must fit into its
// fullest directory. Departures free nothing, because they may happen last.
type diskSpace struct {
	room                [marks]int64
	arriving, departing int64
	shortfall           int64 // the least additional room that would have let a rejected replica fit
}

func newDiskSpace(dirs []Dir, threshold float64) diskSpace {
	d := diskSpace{shortfall: unlimited}
	for m := range marks {
		d.room[m] = unlimited
		for _, dir := range dirs {
			if dir.Capacity > 0 && !dir.Cordoned {
				d.room[m] = min(d.room[m], m.of(dir, threshold)-dir.Used)
			}
		}
	}
	return d
}

// reserve sets space aside for a reassignment in progress.
func (d *diskSpace) reserve(size int64) {
	for m := range d.room {
		d.room[m] -= size
	}
}

// fits reports whether another replica leaves the disk at or below the mark.
func (d *diskSpace) fits(size int64, m mark) bool {
	missing := d.arriving + size - d.room[m]
	if missing > 0 {
		d.shortfall = min(d.shortfall, missing)
	}
	return missing <= 0
}

// fill returns the lowest mark that the disk stays at or below with another replica, or marks if there is none.
func (d *diskSpace) fill(size int64) (m mark) {
	for m < marks && d.arriving+size > d.room[m] {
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
	return b.postponed || b.disk.shortfall <= freed || b.disk.arriving > max(b.disk.room[highMark], 0)
}
