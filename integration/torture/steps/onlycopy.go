//go:build linux

package steps

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"kvorum/admin/health"
	"kvorum/integration/kit/history"
	"kvorum/integration/torture/site"
)

var offsetRange = regexp.MustCompile(` \d+-\d+`)

// lostOnlyCopy reports whether a finding is about records that a step has damaged and that no other broker has. Replicas expire records at different times,
// so a retention that is raised can leave a single copy, whose repair is not guaranteed. The audit reports the loss of any record that had not expired.
func lostOnlyCopy(f health.Finding, brokers []*site.Node) bool {
	ranges := offsetRange.FindAllString(f.Problem, -1)
	if f.Kind != "records-unrecoverable" || len(ranges) == 0 || len(f.ReportedBy) != 1 || strings.HasPrefix(f.Partitions[0], "__") {
		return false
	}
	return !slices.ContainsFunc(brokers, func(n *site.Node) bool {
		if n.ID == f.ReportedBy[0] {
			return !n.Damaged.Load()
		}
		return slices.ContainsFunc(ranges, func(text string) bool {
			var first, last history.Offset
			_, err := fmt.Sscanf(text, "%d-%d", &first, &last)
			return err != nil || mayHaveBatch(n, f.Partitions[0], first, last)
		})
	})
}

func mayHaveBatch(n *site.Node, partition string, first, last history.Offset) bool {
	paths, err := filepath.Glob(filepath.Join(n.Dir, "data*", partition, "*.log"))
	return err != nil || slices.ContainsFunc(paths, func(path string) bool {
		segment, err := os.ReadFile(path)
		parsed := 0
		for _, b := range batchesIn(segment) {
			if parsed = b.end; first <= b.base && b.base <= last {
				return true
			}
		}
		return err != nil || parsed < len(segment)
	})
}

// mayBeInBucket reports whether a partition has remote segments, from which a broker must be able to repair it.
func mayBeInBucket(ctx context.Context, c *site.Cluster, partition string) bool {
	objects, err := c.SegmentObjects(ctx)
	return err != nil || slices.ContainsFunc(objects, func(o site.SegmentObject) bool { return o.Partition.TopicPartition.String() == partition })
}
