//go:build linux

package steps

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"kvorum/integration/kit/disk"
	"kvorum/integration/kit/network"
	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
)

var diskFaults = []kind{
	{plan.Kind{Name: "stalled-disk", Weight: 2}, step.stallDisk},
	{plan.Kind{Name: "full-disk", Class: plan.Damaging, Weight: 2}, step.fillDisk},
	{plan.Kind{Name: "power-loss", Class: plan.Damaging, Weight: 3, Longest: 20}, step.losePower},
	{plan.Kind{Name: "old-copy", Class: plan.Damaging, Weight: 2}, step.restoreOldCopy},
	{plan.Kind{Name: "blackout", Class: plan.Exclusive, Weight: 6, Longest: 5, Needs: func(l plan.Layout) bool { return !l.Unflushed }}, step.blackout},
}

func (s step) pickDisk() (d site.Disk, name string) {
	d = plan.Pick(s.rand, s.node.Disks...)
	return d, fmt.Sprint(s.node, "/", filepath.Base(d.Dir))
}

func (s step) stallDisk(ctx context.Context) error {
	if !s.node.DiskAccess.TryLock() {
		return errSkipped
	}
	defer s.node.DiskAccess.Unlock()
	d, name := s.pickDisk()
	disk.Freeze(d.Image)
	defer d.Thaw()
	defer s.node.Unavailable("has a stalled disk")()
	return s.hold(ctx, name)
}

func (s step) fillDisk(ctx context.Context) error {
	if !s.node.DiskAccess.TryLock() {
		return errSkipped
	}
	defer s.node.DiskAccess.Unlock()
	s.node.Damaged.Store(true)
	d, name := s.pickDisk()
	d.Fill()
	defer d.Free()
	defer s.node.Unavailable("has a full disk")()
	return s.hold(ctx, name)
}

func (s step) losePower(ctx context.Context) error { return s.cutPower(ctx, s.node) }

// blackout runs on a cluster without any flush config, and excuses no loss. A cluster that has opted out of flushing may lose all recent records.
func (s step) blackout(ctx context.Context) error { return s.cutPower(ctx, s.Main.Nodes()...) }

// cutPower cuts the network first, because a machine without power does not close its connections.
func (s step) cutPower(ctx context.Context, nodes ...*site.Node) error {
	var links []network.Link
	for _, n := range nodes {
		n.DiskAccess.Lock()
		defer n.DiskAccess.Unlock()
		links = append(links, n.AllLinks()...)
	}
	reconnect := s.Cut(site.BothWays(links))
	defer stopTogether(nodes, syscall.SIGKILL)()
	defer reconnect()
	for _, n := range nodes {
		for _, d := range n.Disks {
			d.LosePower()
		}
	}
	return s.hold(ctx, nodes)
}

// restoreOldCopy takes a file backup of a stopped node, lets the node run, and then restores the backup to empty disks.
func (s step) restoreOldCopy(ctx context.Context) error {
	backup, err := os.MkdirTemp("", "backup")
	s.Must(err)
	defer os.RemoveAll(backup)
	onStoppedDisks := func(change func(d site.Disk, saved string)) {
		s.node.DiskAccess.Lock()
		defer s.node.DiskAccess.Unlock()
		defer s.node.Stop(s.signal())()
		for _, d := range s.node.Disks {
			change(d, filepath.Join(backup, filepath.Base(d.Dir)))
		}
	}
	onStoppedDisks(func(d site.Disk, saved string) { s.Must(CopyFiles(d.Dir, saved)) })
	defer onStoppedDisks(func(d site.Disk, saved string) {
		s.node.Damaged.Store(true)
		s.node.Cluster.AllowForks(site.AllPartitions)
		// The manual forbids the use of a metadata log from before a repair, which replaces the controller. Converge adds the node to the quorum again.
		if identityOf(d.Dir) != identityOf(saved) {
			s.Must(os.RemoveAll(filepath.Join(saved, site.MetadataDir)))
		}
		s.Must(d.Erase())
		s.Must(CopyFiles(saved, d.Dir))
	})
	return s.hold(ctx, s.node)
}

// identityOf returns what identifies the controller of a log directory in the quorum, if there is one.
func identityOf(dir string) string {
	text, err := os.ReadFile(filepath.Join(dir, site.MetadataDir, "kvorum.node"))
	if err != nil {
		return ""
	}
	return string(text)
}

// CopyFiles copies the content of a directory with its modification times, and flushes the copy.
func CopyFiles(from, to string) error {
	if out, err := exec.Command("sh", "-c", `cp -a --sparse=always "$1/." "$2" && sync -f "$2"`, "sh", from, to).CombinedOutput(); err != nil {
		return fmt.Errorf("copy %s: %w: %s", from, err, out)
	}
	return nil
}
