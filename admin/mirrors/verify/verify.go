// Package verify compares mirror topics with their source, by offset and checksum, and compacted topics also by the latest value of each key. Call [Run]
// with a connection to each cluster. It reads both clusters as a consumer, so it does not rely on the status that the brokers report.
package verify

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/mirrors"
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

// concurrency is the number of partitions that are compared concurrently. It bounds the memory, because each needs two cursors and a keySet.
const concurrency = 4

// Counts classifies the records and offsets of a comparison.
type Counts struct {
	// Identical counts the records that both sides have with the same offset and content. Transaction markers are compared, but not counted.
	Identical int64 `json:"identical"`
	// Different counts the offsets at which the sides differ, and the keys whose latest committed values differ.
	Different int64 `json:"different"`
	// Compacted counts the records that are missing on a side that compacts the topic. The latest values of their keys are compared instead.
	Compacted int64 `json:"compacted"`
	// Deleted counts the offsets that only the source has deleted, or that only the destination has deleted and that have expired at the source too.
	Deleted int64 `json:"deleted"`
	// Unmirrored counts the source's offsets beyond the mirrored log: the lag, or the offsets beyond a stop point.
	Unmirrored int64 `json:"unmirrored"`
}

// Add adds other to c.
func (c *Counts) Add(other Counts) {
	c.Identical += other.Identical
	c.Different += other.Different
	c.Compacted += other.Compacted
	c.Deleted += other.Deleted
	c.Unmirrored += other.Unmirrored
}

// Partition is the result for one partition.
type Partition struct {
	Topic     string            `json:"topic"`
	Partition kafka.PartitionID `json:"partition"`
	// StartOffset and EndOffset delimit the offsets that both sides have.
	StartOffset kafka.Offset `json:"start_offset"`
	EndOffset   kafka.Offset `json:"end_offset"`
	Counts
	// Final is true if the partition is sealed or stopped, so that its unmirrored offsets are missing rather than delayed.
	Final           bool        `json:"final"`
	FirstDifference *Difference `json:"first_difference,omitempty"`
	// Error is why the comparison is incomplete, or empty.
	Error string `json:"error,omitempty"`
	// Denied is true if Error is caused by a missing ACL on the topic.
	Denied bool `json:"-"`
}

// Difference describes an offset at which the sides differ.
type Difference struct {
	Offset kafka.Offset `json:"offset"`
	Reason string       `json:"reason"`
}

func (p *Partition) differs(offset kafka.Offset, count int64, reason string) {
	if p.Different += count; p.FirstDifference == nil {
		p.FirstDifference = &Difference{offset, reason}
	}
}

// Progress is the state of a running comparison.
type Progress struct {
	Done, Partitions int
	Bytes            int64
}

// side is one of the two clusters.
type side struct {
	cluster *conn.Cluster
	topics  kadm.TopicDetails
	// configs has no entry for a topic whose configs cannot be read.
	configs map[string]map[string]string
}

func describe(ctx context.Context, c connection.Cluster, topics []string) (*side, error) {
	s := &side{cluster: conn.Of(c), configs: map[string]map[string]string{}}
	m, err := s.cluster.Metadata(ctx, topics...)
	if err != nil {
		return nil, err
	}
	s.topics = m.Topics
	ctx, cancel := s.cluster.Within(ctx)
	defer cancel()
	configs, _ := s.cluster.Admin.DescribeTopicConfigs(ctx, topics...) // A consumer's permissions do not include DESCRIBE_CONFIGS.
	for _, topic := range configs {
		values := map[string]string{}
		for _, config := range topic.Configs {
			values[config.Key] = config.MaybeValue()
		}
		if len(values) > 0 {
			s.configs[topic.Name] = values
		}
	}
	return s, nil
}

// cursor returns a cursor for a partition. If this side's configs cannot be read, the values that the mirror has stored apply.
func (s *side) cursor(name string, t *mirrors.Topic, id kafka.PartitionID) cursor {
	configs, known := s.configs[t.Name]
	if !known {
		configs = t.Configs
	}
	detail, policy := s.topics[t.Name], cleanupOf(configs)
	return cursor{side: name, cleanup: policy, log: &replica{
		cluster: s.cluster, topic: t.Name, topicID: detail.ID, partition: int32(id), leader: detail.Partitions[int32(id)].Leader, compacted: policy.compacted,
	}}
}

func (p *Partition) comparison(from, to *side, t *mirrors.Topic) *comparison {
	return &comparison{source: from.cursor("source", t, p.Partition), destination: to.cursor("destination", t, p.Partition), result: p, now: time.Now}
}

// Run compares the topics up to their high watermarks, or up to their stop points. It requires READ on the topics in both clusters. A partition that
// cannot be read has an Error in its result. progress is called by one goroutine at a time.
func Run(ctx context.Context, destination, source connection.Cluster, topics []mirrors.Topic, progress func(Progress)) ([]Partition, error) {
	if len(topics) == 0 {
		return []Partition{}, nil
	}
	to, err := describe(ctx, destination, mirrors.Names(topics))
	if err != nil {
		return nil, err
	}
	from, err := describe(ctx, source, mirrors.Names(topics))
	if err != nil {
		return nil, fmt.Errorf("the source: %w", err)
	}
	results, topicOf := []Partition{}, map[string]*mirrors.Topic{}
	for i, t := range topics {
		topicOf[t.Name] = &topics[i]
		sourceCount := len(from.topics[t.Name].Partitions)
		for id := range max(len(t.Partitions), sourceCount) {
			if id < sourceCount || t.Phase != mirror.Promoted || t.Partitions[id].Stop != nil { // Others were added here after the promotion.
				results = append(results, Partition{Topic: t.Name, Partition: kafka.PartitionID(id)})
			}
		}
	}
	return results, compareAll(ctx, results, progress, func(i int, advance func(bytes int)) error {
		return results[i].compare(ctx, from, to, topicOf[results[i].Topic], advance)
	})
}

// compareAll calls compare for each index of results, and stores its error there.
func compareAll(ctx context.Context, results []Partition, progress func(Progress), compare func(i int, advance func(bytes int)) error) error {
	var mu sync.Mutex
	state := Progress{Partitions: len(results)}
	advance := func(done, bytes int) {
		mu.Lock()
		defer mu.Unlock()
		state.Done, state.Bytes = state.Done+done, state.Bytes+int64(bytes)
		progress(state)
	}
	var group errgroup.Group
	group.SetLimit(concurrency)
	for i := 0; i < len(results) && ctx.Err() == nil; i++ {
		group.Go(func() error {
			if err := compare(i, func(bytes int) { advance(0, bytes) }); err != nil {
				results[i].Error, results[i].Denied = strings.ReplaceAll(err.Error(), "\n", "; "), errors.Is(err, kerr.TopicAuthorizationFailed)
			}
			advance(1, 0)
			return nil
		})
	}
	_ = group.Wait() // The goroutines return no errors.
	return ctx.Err()
}

func (p *Partition) compare(ctx context.Context, from, to *side, t *mirrors.Topic, advance func(bytes int)) error {
	original := from.topics[t.Name]
	switch _, exists := original.Partitions[int32(p.Partition)]; {
	case original.Err != nil:
		return fmt.Errorf("describe the topic at the source: %w", original.Err)
	case to.topics[t.Name].Err != nil:
		return fmt.Errorf("describe the topic at the destination: %w", to.topics[t.Name].Err)
	case !t.SourceID.IsZero() && t.SourceID != kafka.TopicID(original.ID):
		return errors.New("the source topic was deleted and created again")
	case !exists:
		return errors.New("the source does not have the partition")
	case int(p.Partition) >= len(t.Partitions):
		return errors.New("the destination does not have the partition")
	}
	c := p.comparison(from, to, t)
	c.promoted = t.Phase == mirror.Promoted
	// The destination's end is read first, so that it cannot exceed the source's end merely because both advance.
	mirrored, err := c.destination.offset(ctx, highWatermark)
	if err != nil {
		return err
	}
	status := t.Partitions[p.Partition]
	switch p.Final = t.Phase != mirror.Mirroring || status.State.Stopped(); {
	case status.Stop != nil:
		mirrored = min(mirrored, status.Stop.EndOffset)
	case t.Phase == mirror.Promoted: // Both clusters have added the partition since the promotion.
		mirrored = 0
	case t.Phase == mirror.Sealing:
		return errors.New("the partition is being sealed; repeat the command when it has a stop point")
	}
	return c.compareUpTo(ctx, mirrored, maxKeys, advance)
}
