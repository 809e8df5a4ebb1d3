//go:build linux

package oracle

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/integration/torture/age"
	"kvorum/integration/torture/site"
	"kvorum/integration/torture/timeline"
)

// NeverDeleted is the check that the data of deleted topics and moved replicas is removed, or that health reports it.
const NeverDeleted timeline.Check = "leftover-data"

// Leftovers tracks the partition directories and remote segments that belong to no replica.
type Leftovers struct {
	Cluster *site.Cluster

	since    map[string]time.Time
	reported []string
}

// Audit requires the leftovers that have outlasted every retention to disappear. Faults can have delayed that, so it allows the same time again.
func (l *Leftovers) Audit(ctx context.Context) {
	client, overdueBefore := l.Cluster.NewClient(), time.Now().Add(-2*age.Week)
	defer client.Close()
	var overdue []string
	err := site.RetryFor(ctx, 2*age.Week, func(ctx context.Context) error {
		found, err := l.find(ctx, kadm.NewClient(client))
		if err != nil {
			return err
		}
		for name := range found {
			if first, known := l.since[name]; known {
				found[name] = first
			}
		}
		l.since, overdue = found, slices.DeleteFunc(slices.Sorted(maps.Keys(found)), func(name string) bool {
			return found[name].After(overdueBefore) || slices.Contains(l.reported, name)
		})
		if len(overdue) == 0 {
			return nil
		}
		if h := l.Cluster.Health(ctx); h.Mentions("stray-logs") || h.Mentions("remote-topic-unknown") {
			return nil // The operator deletes them after the next round.
		}
		return errors.New(strings.Join(overdue, "\n"))
	})
	if err != nil {
		l.reported = append(l.reported, overdue...)
		l.Cluster.Site.Timeline.Fail(NeverDeleted, "%.1000s", err)
	}
}

var partitionDir = regexp.MustCompile(`-\d+($|\.)`)

func (l *Leftovers) find(ctx context.Context, admin *kadm.Client) (map[string]time.Time, error) {
	topics, err := admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	found := map[string]time.Time{}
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
				if e.IsDir() && partitionDir.MatchString(e.Name()) && !assigned[e.Name()] {
					found[filepath.Join(n.String(), filepath.Base(d.Dir), e.Name())] = time.Now()
				}
			}
		}
	}
	objects, err := l.Cluster.SegmentObjects(ctx)
	for _, o := range objects {
		if topics[o.Partition.Topic].ID != kadm.TopicID(o.Partition.TopicID) {
			found["the objects in "+filepath.Dir(o.Key)] = time.Now()
		}
	}
	return found, err
}
