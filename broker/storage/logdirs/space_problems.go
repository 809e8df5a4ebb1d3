package logdirs

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
)

const (
	// A disk is reported as filling up if less than 1/warnFraction of it is left, or if it will reject writes within warnAhead. The forecast needs
	// minForecastPeriod of measurements, so that a burst does not count as a trend.
	warnFraction      = 10
	warnAhead         = time.Hour
	minForecastPeriod = 5 * time.Minute
	// namedUsers is the number of users of a disk that the warning names.
	namedUsers = 5
)

// SpaceProblems reports the disks that are filling up, with their largest users, and those that reject produce requests.
func (d *Dirs) SpaceProblems(self kafka.NodeID) (all []problem.Problem) {
	for disk, dir := range d.disks {
		s, onDisk := disk.Status(), func(other *directory) bool { return other.disk == disk }
		free := fmt.Sprintf("%s of %s free", diskspace.Size(s.Free), diskspace.Size(s.Total))
		if s.State != diskspace.Enough && !s.LowOnInodes() { // A health check finds a lack of inodes by itself, but does not know the write rate.
			all = append(all, problem.BrokerLowOnSpace(int32(self), free, dir.Path))
		}
		reclaimable := d.reclaimableBytes(onDisk)
		outlook, filling := fillingUp(s, reclaimable)
		if !filling {
			continue
		}
		all = append(all, problem.Problem{
			Kind: problem.DiskFilling, Brokers: []int32{int32(self)},
			Summary: fmt.Sprintf("the disk of %s on broker %d is filling up: %s%s; largest users: %s", dir.Path, self, free, outlook,
				largestUsers(d.topicSizes(onDisk), reclaimable, s.Total-s.Free)),
			Impact: fmt.Sprintf("the broker rejects produce requests once less than %s is free", diskspace.Size(s.MinFree)),
			Remedy: "enlarge the disk, reassign replicas, or shorten the retention of a large topic with `kvorum topic config set TOPIC retention.ms=MS`",
		})
	}
	return all
}

// fillingUp reports whether a disk deserves a warning, and returns a clause with the forecast, if there is one. Space that the broker would reclaim counts
// as free.
func fillingUp(s diskspace.Status, reclaimable int64) (outlook string, filling bool) {
	free := s.Free + reclaimable
	in, grows := s.Growth.TimeFor(free - s.MinFree)
	if grows = grows && s.Growth.Period >= minForecastPeriod && s.State == diskspace.Enough; grows {
		outlook = ", full " + diskspace.Within(in) + " at the current rate"
	}
	return outlook, free < s.Total/warnFraction || grows && in < warnAhead
}

// topicSizes returns the size of each topic's open logs in the selected directories. It does no I/O.
func (d *Dirs) topicSizes(selects func(*directory) bool) map[string]int64 {
	sizes := map[string]int64{}
	for e := range d.entries {
		if l := e.log.Load(); l != nil && selects(e.parent) {
			sizes[e.partition.Topic] += l.Size()
		}
	}
	return sizes
}

// largestUsers describes what takes up most of the used bytes of a disk.
func largestUsers(topics map[string]int64, reclaimable, used int64) string {
	const other = "other files"
	sizes := map[string]int64{"deleted topics and replicas": reclaimable, other: used - reclaimable}
	for topic, size := range topics {
		sizes["topic "+topic] = size
		sizes[other] -= size
	}
	maps.DeleteFunc(sizes, func(_ string, size int64) bool { return size <= 0 })
	names := slices.SortedFunc(maps.Keys(sizes), func(a, b string) int { return cmp.Or(cmp.Compare(sizes[b], sizes[a]), cmp.Compare(a, b)) })
	names = names[:min(len(names), namedUsers)]
	for i, name := range names {
		names[i] = fmt.Sprintf("%s (%s)", name, diskspace.Size(sizes[name]))
	}
	return strings.Join(names, ", ")
}
