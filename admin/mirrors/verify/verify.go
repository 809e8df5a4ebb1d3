// Package verify compares mirror topics with their source, by offset and checksum. It reads both clusters as a consumer, so it does not rely on the
// brokers' own account. Unlike admin, this package can change in any release.
package verify

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"kvorum/admin"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/offsets"
	"kvorum/admin/mirrors"
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

// concurrency is the number of partitions that are compared concurrently. It bounds the memory, because each needs two cursors.
const concurrency = 4

// Counts classifies the records and offsets of a comparison.
type Counts struct {
	// Identical counts the records that both sides have with the same offset and content. Transaction markers are compared, but not counted.
	Identical int64 `json:"identical"`
	// Different counts the offsets at which the sides differ.
	Different int64 `json:"different"`
	// Compacted counts the records that could not be compared, because they are missing on a side that compacts the topic.
	Compacted int64 `json:"compacted"`
	// Deleted counts the offsets that could not be compared, because they precede the log start offset of one side only.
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
	// compacted has no entry for a topic whose configs cannot be read.
	compacted map[string]bool
}

func describe(ctx context.Context, c *admin.Cluster, topics []string) (*side, error) {
	s := &side{cluster: conn.Of(c), compacted: map[string]bool{}}
	m, err := s.cluster.Metadata(ctx, topics...)
	if err != nil {
		return nil, err
	}
	s.topics = m.Topics
	ctx, cancel := s.cluster.Within(ctx)
	defer cancel()
	configs, _ := s.cluster.Admin.DescribeTopicConfigs(ctx, topics...) // A consumer's permissions do not include DESCRIBE_CONFIGS.
	for _, topic := range configs {
		for _, config := range topic.Configs {
			if config.Key == "cleanup.policy" {
				s.compacted[topic.Name] = strings.Contains(config.MaybeValue(), "compact")
			}
		}
	}
	return s, nil
}

// compacts reports whether a side compacts a topic. A mirror copies cleanup.policy, so the other side's value is used if this side's is unknown.
func (s *side) compacts(topic string, other *side) bool {
	if compacted, known := s.compacted[topic]; known {
		return compacted
	}
	return other.compacted[topic]
}

// Run compares the topics up to their high watermarks, or up to their stop points. It requires READ on the topics in both clusters. A partition that
// cannot be read has an Error in its result. progress is called by one goroutine at a time.
func Run(ctx context.Context, destination, source *admin.Cluster, topics []mirrors.Topic, progress func(Progress)) ([]Partition, error) {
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
		atSource := len(from.topics[t.Name].Partitions)
		for id := range max(len(t.Partitions), atSource) {
			if id < atSource || t.Phase != mirror.Promoted || t.Partitions[id].Stop != nil { // Others were added here after the promotion.
				results = append(results, Partition{Topic: t.Name, Partition: kafka.PartitionID(id)})
			}
		}
	}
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
			if err := results[i].compare(ctx, from, to, topicOf[results[i].Topic], func(bytes int) { advance(0, bytes) }); err != nil {
				results[i].Error = strings.ReplaceAll(err.Error(), "\n", "; ")
			}
			advance(1, 0)
			return nil
		})
	}
	_ = group.Wait() // The goroutines return no errors.
	return results, ctx.Err()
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
	source, destination := newReplica(from.cluster, original, p.Partition), newReplica(to.cluster, to.topics[t.Name], p.Partition)
	// The destination's end is read first, so that it cannot exceed the source's end merely because both advance.
	mirrored, err := destination.offset(ctx, offsets.LatestTimestamp)
	if err != nil {
		return fmt.Errorf("read the destination's end offset: %w", err)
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
	sourceEnd, err := source.offset(ctx, offsets.LatestTimestamp)
	if err != nil {
		return fmt.Errorf("read the source's end offset: %w", err)
	}
	p.EndOffset, p.Unmirrored = min(mirrored, sourceEnd), int64(max(0, sourceEnd-mirrored))
	c := comparison{
		source:      cursor{side: "source", fetch: source.fetch, compacted: from.compacts(t.Name, to)},
		destination: cursor{side: "destination", fetch: destination.fetch, compacted: to.compacts(t.Name, from)}, result: p,
	}
	earlier, later, err := startOffsets(ctx, source, destination, p.EndOffset)
	if err != nil {
		return err
	}
	p.StartOffset, p.Deleted, c.next = later, int64(later-earlier), later
	for err = c.run(ctx, p.EndOffset, advance); errors.Is(err, errDeleted); err = c.run(ctx, p.EndOffset, advance) {
		if _, later, _ = startOffsets(ctx, source, destination, p.EndOffset); later <= c.next {
			break // Retention is not the cause.
		}
		p.Deleted, c.next = p.Deleted+int64(later-c.next), later
	}
	if mirrored > sourceEnd {
		p.differs(sourceEnd, int64(mirrored-sourceEnd), "the source's log ends before the mirrored log")
	}
	return err
}

// startOffsets returns the log start offsets of two replicas in ascending order, but at most end.
func startOffsets(ctx context.Context, a, b *replica, end kafka.Offset) (earlier, later kafka.Offset, _ error) {
	first, err := a.offset(ctx, offsets.EarliestTimestamp)
	second, failed := b.offset(ctx, offsets.EarliestTimestamp)
	if err = errors.Join(err, failed); err != nil {
		return 0, 0, fmt.Errorf("read the log start offsets: %w", err)
	}
	return min(first, second, end), min(max(first, second), end), nil
}
