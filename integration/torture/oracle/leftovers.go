//go:build linux

package oracle

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/admin/health"
	"kvorum/integration/torture/age"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/timeline"
)

// NeverDeleted is the check that the data of deleted topics and moved replicas is removed, or that health reports it.
const NeverDeleted timeline.Check = "leftover-data"

// restoreHold is how long a broker keeps a log for a pending restore, counted again from each start. It covers a request, so it is not scaled.
const restoreHold = 2 * time.Minute

// Leftovers tracks the partition directories and remote segments that belong to no replica.
type Leftovers struct {
	Cluster *site.Cluster

	since  map[leftover]time.Time
	failed []leftover
}

// leftover is a directory or a prefix of the bucket, with the finding that would report it.
type leftover struct {
	path, kind, partition string
	broker                int32 // 0 for the bucket
}

func (l leftover) reportedIn(h site.Health) bool {
	return slices.ContainsFunc(h.All(), func(f health.Finding) bool {
		return f.Kind == l.kind && slices.Contains(f.Partitions, l.partition) && (l.broker == 0 || slices.Contains(f.ReportedBy, l.broker))
	})
}

func (l leftover) String() string { return l.path }

// Audit requires the leftovers that have outlasted every retention to disappear. Faults can have delayed that, so it allows the same time again.
func (l *Leftovers) Audit(ctx context.Context) {
	client, overdueBefore := l.Cluster.NewClient(), time.Now().Add(-2*age.Week)
	defer client.Close()
	var overdue []leftover
	err := site.RetryFor(ctx, restoreHold+2*age.Week, func(ctx context.Context) error {
		found, err := l.find(ctx, kadm.NewClient(client))
		if err != nil {
			return err
		}
		overdue = nil
		for each := range found {
			found[each] = cmp.Or(l.since[each], found[each])
			if found[each].Before(overdueBefore) && !slices.Contains(l.failed, each) {
				overdue = append(overdue, each)
			}
		}
		if l.since = found; len(overdue) > 0 {
			h := l.Cluster.Health(ctx) // The operator deletes what it reports.
			overdue = slices.DeleteFunc(overdue, func(each leftover) bool { return each.reportedIn(h) })
		}
		if len(overdue) > 0 {
			return fmt.Errorf("neither deleted nor reported: %v", overdue)
		}
		return nil
	})
	if err != nil {
		l.failed = append(l.failed, overdue...)
		l.Cluster.Site.Timeline.Fail(NeverDeleted, "%.1000s", err)
	}
}

var partitionDir = regexp.MustCompile(`^(.+?-\d+)($|\.)`)

func (l *Leftovers) find(ctx context.Context, admin *kadm.Client) (map[leftover]time.Time, error) {
	topics, err := admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	found := map[leftover]time.Time{}
	for _, n := range l.Cluster.Brokers() {
		assigned := map[string]bool{site.MetadataDir: true}
		topics.EachPartition(func(p kadm.PartitionDetail) {
			assigned[fmt.Sprint(p.Topic, "-", p.Partition)] = slices.Contains(p.Replicas, n.ID)
		})
		for _, d := range n.Disks {
			entries, err := os.ReadDir(d.Dir)
			if err != nil {
				return nil, err
			}
			for _, e := range entries {
				if match := partitionDir.FindStringSubmatch(e.Name()); e.IsDir() && match != nil && !assigned[e.Name()] {
					found[leftover{filepath.Join(n.String(), filepath.Base(d.Dir), e.Name()), "stray-logs", match[1], n.ID}] = time.Now()
				}
			}
		}
	}
	objects, err := l.Cluster.SegmentObjects(ctx)
	for _, o := range objects {
		if topics[o.Partition.Topic].ID != kadm.TopicID(o.Partition.TopicID) {
			found[leftover{"s3:" + filepath.Dir(o.Key), "remote-topic-unknown", o.Partition.TopicPartition.String(), 0}] = time.Now()
		}
	}
	return found, err
}
