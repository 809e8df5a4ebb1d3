//go:build linux

package steps

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"kvorum/admin/health"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/timeline"
)

// Converge returns nil if a cluster is healthy and all of its nodes take part. It first does what the manual leaves to an operator, which is little:
// any other finding must end by itself.
func Converge(ctx context.Context, c *site.Cluster) error {
	if !c.Recovery.TryRLock() { // Stray logs must remain until their topics are adopted.
		return fmt.Errorf("%s is being recovered", c.Name)
	}
	defer c.Recovery.RUnlock()
	h := c.Health(ctx)
	for _, n := range c.Nodes() {
		attendNode(ctx, n, h)
	}
	failures := []error{h.Err()}
	if h.Mentions("stray-logs") {
		failures = append(failures, exportAndDelete(ctx, c, "partitions strays"))
	}
	if h.Mentions("records-set-aside") {
		checkSetAside(c, h)
		failures = append(failures, exportAndDelete(ctx, c, "partitions set-aside"))
	}
	failures = append(failures, attendLosses(ctx, c, h))
	for _, f := range h.All() {
		if command := confirmation.FindString(f.Remedy); command != "" {
			failures = append(failures, c.Run(ctx, "%s --yes", command).Err())
		}
		if lostOnlyCopy(f, c.Brokers()) && !mayBeInBucket(ctx, c, f.Partitions[0]) {
			failures = append(failures, c.Run(ctx, "%s --yes", site.Commands(f)[0]).Err())
		}
	}
	if err := errors.Join(failures...); err != nil {
		return err
	}
	for _, n := range c.Brokers() {
		if !slices.Contains(h.Brokers, n.ID) {
			return fmt.Errorf("%v is missing from the brokers %v", n, h.Brokers)
		}
	}
	return c.Query(ctx, "quorum status").Err()
}

var (
	confirmation = regexp.MustCompile(`topic purge [\w-]{22}|mirror resume \S+ --topics \S+ --accept-configs`)
	damagedCopy  = regexp.MustCompile(`incomplete|corrupt|truncated`)
	listedID     = regexp.MustCompile(`"id": "([^"]+)"`)
)

// Forked is the check that committed records are set aside only after damage to a node's files, a quorum recovery, or a mirror's truncation.
const Forked timeline.Check = "forked-log"

func checkSetAside(c *site.Cluster, h site.Health) {
	for _, f := range h.Findings {
		for _, partition := range f.Partitions {
			if f.Kind == "records-set-aside" && !c.MayHaveForked(partition) {
				c.Site.Timeline.Fail(Forked, "%s of %s, on the brokers %v: %s", partition, c.Name, f.ReportedBy, f.Problem)
			}
		}
	}
}

// exportAndDelete discards copies that the cluster does not serve. If one held the last copy of an acknowledged record, the audit reports the loss.
func exportAndDelete(ctx context.Context, c *site.Cluster, command string) error {
	var ids []string
	list := c.Run(ctx, "%s list -o json", command)
	for _, match := range listedID.FindAllStringSubmatch(list.Stdout, -1) {
		ids = append(ids, match[1])
	}
	if len(ids) == 0 {
		return list.Err()
	}
	// A failback leaves a copy on every replica, and one export tests the command.
	if export := c.Run(ctx, "%s export -- %s", command, ids[0]); export.Status != 0 && !damagedCopy.MatchString(export.Stderr) {
		return export.Err()
	}
	return c.Run(ctx, "%s delete --yes -- %s", command, strings.Join(ids, " ")).Err()
}

// attendNode follows the runbooks of docs/operate/repair.md for a node whose disk has had a fault.
func attendNode(ctx context.Context, n *site.Node, h site.Health) {
	if !n.DiskAccess.TryLock() {
		return
	}
	defer n.DiskAccess.Unlock()
	makeRoom(n, h)
	s, refusal, metadata := n.Cluster.Site, n.TakeRefusal(), filepath.Join(n.Disks[0].Dir, site.MetadataDir)
	reports := func(kind string) bool {
		return slices.ContainsFunc(h.All(), func(f health.Finding) bool { return f.Kind == kind && slices.Contains(f.ReportedBy, n.ID) })
	}
	switch {
	case reports("metadata-log-repaired") && h.Healthy || strings.Contains(refusal, "the disk is probably failing"):
		s.Timeline.Note("operator", "deletes the corrupt metadata log of %v", n)
		s.Must(os.RemoveAll(filepath.Join(metadata, "corrupt")))
	case !n.Damaged.Load():
	case reports("controller-storage-lost") || strings.Contains(refusal, "replace-controller"):
		defer n.Stop(syscall.SIGTERM)()
		s.Must(os.RemoveAll(metadata))
		n.Run(ctx, "storage replace-controller -c server.properties")
	case h.Mentions(fmt.Sprintf("of broker %d is offline", n.ID)):
		s.Timeline.Note("operator", "restarts %v, which has an offline log directory", n)
		n.Stop(syscall.SIGTERM)()
	}
}
