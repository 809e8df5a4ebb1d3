// Package retentionholds manages the holds with which a quorum recovery or a restore suspends the retention and compaction of topics. Call [List] to see
// what the configs of each held topic would remove, correct the configs, and call [Release].
package retentionholds

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
	"kvorum/protocol"
)

// Topic is a held topic. Its totals are the sums over the partitions that their leaders have measured.
type Topic struct {
	protocol.HeldTopic
	Records            int64 `json:"records"`
	Bytes              int64 `json:"bytes"`
	ExpiredRecords     int64 `json:"expired_records"`
	ExpiredBytes       int64 `json:"expired_bytes"`
	CompactableRecords int64 `json:"compactable_records"`
	CompactableBytes   int64 `json:"compactable_bytes"`
	// Unmeasured counts the other partitions. Such a partition is offline, or its leader did not respond, cannot read the log, or does not support holds.
	Unmeasured int `json:"unmeasured_partitions"`
}

// List returns the held topics with the given names, or all of them, ordered by name. It fails if no broker lists its holds.
func List(ctx context.Context, c connection.Cluster, names []string) ([]Topic, error) {
	brokers, err := cluster.Registered(ctx, c)
	if err != nil {
		return nil, err
	}
	reports, failures := make([][]protocol.HeldTopic, len(brokers)), make([]error, len(brokers))
	conn.EachBroker(brokers, func(i int, b *cluster.BrokerInfo) {
		if reports[i], failures[i] = listOn(ctx, conn.Of(c), b.Address(), names); failures[i] != nil {
			failures[i] = fmt.Errorf("broker %d did not list the retention holds: %w", b.ID, failures[i])
		}
	})
	if !slices.Contains(failures, nil) {
		return nil, errors.Join(failures...)
	}
	return merge(slices.Concat(reports...), names), nil
}

func listOn(ctx context.Context, c *conn.Cluster, address string, names []string) (topics []protocol.HeldTopic, _ error) {
	if serves, err := c.Access.ServesOwn(ctx, address, conn.ResponseTimeout, protocol.KeyDescribeRetentionHolds); !serves {
		return nil, cmp.Or(err, errors.New("it runs Apache Kafka or a release without retention holds"))
	}
	var q protocol.RetentionHoldsQuery
	if len(names) <= protocol.MaxRetentionHoldTopics { // Otherwise merge selects them.
		q.Topics = names
	}
	for {
		document, err := json.Marshal(q)
		if err != nil {
			return nil, err
		}
		body, err := c.Access.QueryNode(ctx, "broker", address, protocol.NewDocumentRequest(protocol.KeyDescribeRetentionHolds, "", document))
		if err != nil {
			return nil, err
		}
		resp := body.(*protocol.DocumentResponse)
		if err := conn.DocumentError(resp); err != nil {
			return nil, err
		}
		var page protocol.RetentionHolds
		if err := jsondoc.Decode(resp.Document, &page); err != nil {
			return nil, fmt.Errorf("invalid response: %w", err)
		}
		if topics = append(topics, page.Topics...); page.Next == "" {
			return topics, nil
		}
		if page.Next <= q.From {
			return nil, fmt.Errorf("the list does not continue after topic %s", q.From)
		}
		q.From = page.Next
	}
}

// merge combines the brokers' reports on the selected topics. The configs come from a broker that leads a partition, because defaults can differ between
// brokers.
func merge(reports []protocol.HeldTopic, names []string) []Topic {
	names = slices.Sorted(slices.Values(names))
	byID := map[kafka.TopicID]protocol.HeldTopic{}
	for _, r := range reports {
		if _, selected := slices.BinarySearch(names, r.Name); !selected && len(names) > 0 {
			continue
		}
		if known := byID[r.ID]; len(known.Partitions) > 0 {
			known.Partitions = append(known.Partitions, r.Partitions...)
			r = known
		}
		byID[r.ID] = r
	}
	topics := make([]Topic, 0, len(byID))
	for _, held := range slices.SortedFunc(maps.Values(byID), func(a, b protocol.HeldTopic) int { return cmp.Compare(a.Name, b.Name) }) {
		// Two brokers report a partition whose leader is changing. The report with more expired records is used.
		slices.SortFunc(held.Partitions, func(a, b protocol.HeldPartition) int {
			return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(b.ExpiredRecords, a.ExpiredRecords))
		})
		held.Partitions = slices.CompactFunc(held.Partitions, func(a, b protocol.HeldPartition) bool { return a.Partition == b.Partition })
		t := Topic{HeldTopic: held, Unmeasured: max(held.PartitionCount-len(held.Partitions), 0)}
		for _, p := range held.Partitions {
			t.Records, t.Bytes = t.Records+p.Records, t.Bytes+p.Bytes
			t.ExpiredRecords, t.ExpiredBytes = t.ExpiredRecords+p.ExpiredRecords, t.ExpiredBytes+p.ExpiredBytes
			t.CompactableRecords, t.CompactableBytes = t.CompactableRecords+p.CompactableRecords, t.CompactableBytes+p.CompactableBytes
		}
		topics = append(topics, t)
	}
	return topics
}

// Release resumes the retention and compaction of topics that List returned. If dryRun is set, it only validates the change. After an error, some of the
// topics may have been released.
func Release(ctx context.Context, c connection.Cluster, topics []Topic, dryRun bool) error {
	for some := range slices.Chunk(topics, protocol.MaxRetentionHoldTopics) {
		change := protocol.RetentionHoldsChange{ValidateOnly: dryRun}
		for _, t := range some {
			change.Release = append(change.Release, t.NamedTopic)
		}
		if err := alter(ctx, conn.Of(c), change); err != nil {
			return fmt.Errorf("release retention holds: %w", err)
		}
	}
	return nil
}

// HoldAll suspends the retention and compaction of all existing user topics. The error wraps conn.ErrNotServed if the active controller does not support holds.
//
// Unstable: HoldAll is exported only for kvorum's own packages.
func HoldAll(ctx context.Context, c *conn.Cluster, dryRun bool) error {
	return alter(ctx, c, protocol.RetentionHoldsChange{HoldAll: true, ValidateOnly: dryRun})
}

func alter(ctx context.Context, c *conn.Cluster, change protocol.RetentionHoldsChange) error {
	client := conn.ControllerClient{Cluster: c, Key: protocol.KeyAlterRetentionHolds}
	return client.Query(ctx, change.Subject(), change, nil)
}
