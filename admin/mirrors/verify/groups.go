package verify

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawgroups"
	"kvorum/admin/mirrors"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol/mirror"
)

// Coverage describes what the destination lacks apart from records.
//
// Unstable: Coverage is exported only for kvorum's own packages.
type Coverage struct {
	// MissingTopics lists the source topics that the pattern selects and the mirror could not create.
	MissingTopics []string `json:"missing_topics,omitempty"`
	// NotCopied describes the group offsets, configs and ACLs that differ, in sentences.
	NotCopied []string `json:"not_copied,omitempty"`
	// Warnings describes the differences that the preflight has named.
	Warnings []string `json:"warnings,omitempty"`
}

// AddSync adds what a synchronization has found. It relies on the coordinator, because a client cannot compare the offsets of a running group. m must have
// been read before the synchronization, and compared after it.
func (c *Coverage) AddSync(m *mirrors.Mirror, status *mirror.SyncStatus, compared []Partition) {
	for _, f := range status.Findings {
		switch {
		case m.Lacks(f):
			c.MissingTopics = append(c.MissingTopics, f.Topic)
		case f.Kind.Incomplete():
			c.NotCopied = append(c.NotCopied, f.Message)
		case f.Kind == mirror.GroupNotAtSource, f.Kind == mirror.ACLNotAtSource, f.Kind == mirror.GroupConfigsUnread:
			c.Warnings = append(c.Warnings, f.Message)
		}
	}
	c.MissingTopics = slices.Compact(slices.Sorted(slices.Values(c.MissingTopics)))
	lagging := map[string]bool{}
	for _, p := range compared {
		lagging[p.Topic] = lagging[p.Topic] || p.Error != "" || p.Unmirrored > 0 || m.Topic(p.Topic).Partitions[p.Partition].HighWatermark != p.EndOffset
	}
	for _, g := range status.Groups {
		if g.Skipped != "" {
			c.NotCopied = append(c.NotCopied, fmt.Sprintf("Group %.200q is not copied completely: %s.", g.Name, g.Skipped))
		} else if g.Clamped > 0 && !slices.ContainsFunc(g.Topics, func(t string) bool { return lagging[t] || m.Topic(t) == nil }) {
			c.NotCopied = append(c.NotCopied, fmt.Sprintf("Group %.200q has offsets at the source that are beyond the end of the log.", g.Name))
		}
	}
}

type groupOffsets map[kafka.TopicPartition]kafka.Offset

// AddPromoted compares the offsets of the selected groups in the partitions that have a stop point, which the coordinator no longer reads. A group may be
// further ahead at the destination, because it continues there.
func (c *Coverage) AddPromoted(ctx context.Context, destination, source connection.Cluster, m *mirrors.Mirror) error {
	stops := groupOffsets{}
	for _, t := range m.TopicStatuses {
		for _, p := range t.Partitions {
			if p.Stop != nil {
				stops[kafka.TopicPartition{Topic: t.Name, Partition: p.Partition}] = p.Stop.EndOffset
			}
		}
	}
	if len(stops) == 0 || m.Groups == "" {
		return nil
	}
	to, from := conn.Of(destination), conn.Of(source)
	selected, err := listGroups(ctx, to, from, mirrorstate.Selector(m.Groups, m.ExcludeGroups))
	if err != nil {
		return err
	}
	for _, g := range selected {
		if err := c.compareGroup(ctx, to, from, g, stops); err != nil {
			return fmt.Errorf("read the offsets of group %.200q, which requires DESCRIBE on it in both clusters: %w", g.Group, err)
		}
	}
	return nil
}

// listGroups includes the destination's consumer groups, because some sources list only running groups.
func listGroups(ctx context.Context, to, from *conn.Cluster, selects func(string) bool) ([]kadm.ListedGroup, error) {
	ctx, cancel := to.Within(ctx)
	defer cancel()
	all, err := to.Admin.ListGroups(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the groups of the destination: %w", err)
	}
	maps.DeleteFunc(all, func(_ string, g kadm.ListedGroup) bool { return g.ProtocolType == "share" })
	listed, err := from.Admin.ListGroups(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the groups of the source: %w", err)
	}
	maps.Copy(all, listed)
	return slices.DeleteFunc(all.Sorted(), func(g kadm.ListedGroup) bool { return !selects(g.Group) }), nil
}

func (c *Coverage) compareGroup(ctx context.Context, to, from *conn.Cluster, g kadm.ListedGroup, stops groupOffsets) error {
	there, sourceErr := fetchOffsets(ctx, from, g, stops)
	if sourceErr == nil && len(there) == 0 {
		return nil
	}
	here, err := fetchOffsets(ctx, to, g, stops)
	if err != nil {
		return err
	}
	if sourceErr != nil && (len(here) > 0 || !errors.Is(sourceErr, kerr.GroupAuthorizationFailed)) { // The source also denies the names of unrelated groups.
		return fmt.Errorf("the source: %w; if the group exists only in this cluster, exclude it from the mirror", sourceErr)
	}
	for _, tp := range slices.SortedFunc(maps.Keys(there), kafka.TopicPartition.Compare) {
		if offset, exists := here[tp]; !exists || offset < min(there[tp], stops[tp]) {
			c.NotCopied = append(c.NotCopied, fmt.Sprintf("Group %.200q has reached offset %d of %s only at the source. Stop its consumers there, and reset "+
				"its offsets here.", g.Group, there[tp], tp))
			break
		}
	}
	return nil
}

// fetchOffsets returns the committed offsets or the start offsets that a group has in the stopped partitions.
func fetchOffsets(ctx context.Context, c *conn.Cluster, g kadm.ListedGroup, stops groupOffsets) (found groupOffsets, failure error) {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	found = groupOffsets{}
	add := func(topic string, partition int32, offset int64, err error) {
		if found[kafka.TopicPartition{Topic: topic, Partition: kafka.PartitionID(partition)}] = kafka.Offset(offset); failure == nil {
			failure = err
		}
	}
	if g.ProtocolType == "share" {
		var starts []rawgroups.ShareOffset
		starts, failure = rawgroups.ShareOffsets(ctx, c, g.Group)
		for _, o := range starts {
			add(o.Topic, o.Partition, o.StartOffset, o.Err)
		}
	} else {
		var committed kadm.OffsetResponses
		committed, failure = c.Admin.FetchOffsets(ctx, g.Group)
		committed.Each(func(o kadm.OffsetResponse) { add(o.Topic, o.Partition, o.At, o.Err) })
	}
	maps.DeleteFunc(found, func(tp kafka.TopicPartition, o kafka.Offset) bool { _, stopped := stops[tp]; return !stopped || o < 0 })
	if errors.Is(failure, kerr.GroupIDNotFound) {
		return found, nil
	}
	return found, failure
}
