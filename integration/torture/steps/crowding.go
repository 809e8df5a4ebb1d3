//go:build linux

package steps

import (
	"context"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"kvorum/admin/health"
	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/workload"
)

// In a crowded layout, other files keep each broker's disks 50 to 97% full, also between the rounds. They always leave the space for the live data, so the
// brokers must become healthy with what they can reclaim.

var crowding = []kind{
	{plan.Kind{Name: "crowd-disk", Weight: 5, Longest: 1, Needs: crowded}, step.crowdDisk},
	{plan.Kind{Name: "miss-purge", Weight: 3, Longest: 1, Needs: crowded, Restarts: true}, step.missPurge},
}

func crowded(l plan.Layout) bool { return l.Crowded }

const (
	leastPercent, mostPercent = 50, 97
	// healthyBytes is the default reserve, and the free space below which health fails with the default threshold.
	healthyBytes = (32 + 112) << 20
	// slackBytes covers the records that wait for their compaction, and the blocks of directories and small files.
	slackBytes = 16 << 20
)

// CrowdDisks fills all disks of a crowded layout to the lowest level.
func (sys *System) CrowdDisks() {
	for _, n := range sys.Main.Brokers() {
		for _, d := range n.Disks {
			if sys.Main.Layout.Crowded {
				d.SetBallast(d.Size() / 100 * leastPercent)
			}
		}
	}
}

func (s step) crowdDisk(context.Context) error {
	if s.node.Roles == site.Controller || !s.node.DiskAccess.TryLock() {
		return errSkipped
	}
	defer s.node.DiskAccess.Unlock()
	d, name := s.pickDisk()
	percent := plan.Pick(s.rand, mostPercent, mostPercent, leastPercent+s.rand.Int64N(mostPercent-leastPercent))
	d.SetBallast(min(d.Size()/100*percent, mostBallast(s.node, d)))
	s.note("%s, leaving %d MiB for the node", name, (d.Size()-d.Ballast())>>20)
	return nil
}

// missPurge stops a broker until the other replicas of the large topic have purged tombstones. It usually crowds the broker's disks too, so that the rebuild
// does not fit.
func (s step) missPurge(ctx context.Context) error {
	if s.node.Roles == site.Controller || !s.missingPurge.TryLock() {
		return errSkipped
	}
	defer s.missingPurge.Unlock()
	defer s.node.Stop(s.signal())()
	s.For = plan.Seconds(workload.BulkPurgeTime.Seconds())
	if err := s.hold(ctx, s.node); err != nil || s.oneIn(4) || !s.node.DiskAccess.TryLock() {
		return err
	}
	defer s.node.DiskAccess.Unlock()
	for _, d := range s.node.Disks {
		d.SetBallast(min(d.Size()/100*mostPercent, mostBallast(s.node, d)))
	}
	s.note("crowds the disks of %v", s.node)
	return nil
}

// reclaimable matches the paths of files that a broker must remove if it needs their space.
var reclaimable = regexp.MustCompile(`-(delete|future)/|\.(deleted|cleaned|swap)$|/kvorum-(wal/|reserve$)`)

// mostBallast returns the ballast that leaves a healthy amount of free space next to the live data.
func mostBallast(n *site.Node, d site.Disk) int64 {
	var live, bulk int64
	n.WalkFiles(func(path string, info fs.FileInfo) {
		switch {
		case !strings.HasPrefix(path, d.Dir+"/") || reclaimable.MatchString(path):
		case filepath.Base(filepath.Dir(path)) == workload.BulkTopic+"-0":
			bulk = workload.BulkBytes // The replica may still be catching up.
		default:
			live += info.Sys().(*syscall.Stat_t).Blocks * 512 // Pebble preallocates its logs.
		}
	})
	return d.Size() - healthyBytes - slackBytes - live - bulk
}

// beyondReclamation matches what health reports about a copy that a broker cannot make in steps, and for which it may remove nothing.
var beyondReclamation = regexp.MustCompile(`free disk space in|may have records that the other replicas lack|disk space for a second copy|partitions cancel`)

// makeRoom enlarges the disks of a node if its live data has outgrown them, or if health asks for space that the node cannot reclaim. The balancer
// needs that on any broker, because it fills no disk beyond 90%. The caller must hold DiskAccess.
func makeRoom(n *site.Node, h site.Health) {
	asked := h.Mentions("no suitable broker has enough disk space") || slices.ContainsFunc(h.All(), func(f health.Finding) bool {
		return slices.Contains(f.ReportedBy, n.ID) && beyondReclamation.MatchString(f.Remedy)
	})
	for _, d := range n.Disks {
		if d.Ballast() == 0 {
			continue
		}
		most := mostBallast(n, d)
		if asked {
			most = d.Size() / 100 * leastPercent
		}
		if d.Ballast() > most+1<<20 { // The slack covers less, which is not worth a line in the timeline.
			n.Cluster.Site.Timeline.Note("operator", "frees %d MiB on %s of %v", (d.Ballast()-most)>>20, filepath.Base(d.Dir), n)
			d.SetBallast(most)
		}
	}
}
