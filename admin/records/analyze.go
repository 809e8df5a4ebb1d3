package records

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawfetch"
	"kvorum/admin/internal/rawoffsets"
	"kvorum/admin/offsets"
	"kvorum/internal/clock"
	"kvorum/protocol/batch"
)

// Analyze holds the options for AnalyzeTopic.
type Analyze struct {
	Topic string
	// Partitions are the partitions to read; nil means all.
	Partitions []int32
	// Span is the range to read from each partition. If Span has no end, the read stops at the end of the partition.
	Span offsets.Span
	// For limits the duration of the read; 0 means no limit. The result covers the records read by then.
	For time.Duration
	// Progress, if set, is called with the number of offsets read and the total.
	Progress func(offsets, total int64)
}

// AnalyzeTopic reads a topic and returns statistics about its records. If ctx ends, it returns a partial result and no error. It reads the partitions
// round-robin, so that a partial result samples all of them.
func AnalyzeTopic(ctx context.Context, c connection.Cluster, o *Analyze) (*TopicAnalysis, error) {
	r, err := newAnalyzer(ctx, conn.Of(c), o)
	if err != nil {
		return nil, err
	}
	if o.For > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.For)
		defer cancel()
	}
	for ctx.Err() == nil && slices.ContainsFunc(r.parts, (*analyzedPart).unread) {
		if err := r.round(ctx); err != nil && ctx.Err() == nil {
			return nil, err
		}
		if o.Progress != nil {
			o.Progress(r.count.Offsets, r.count.Total)
		}
	}
	partitions := make([]PartitionAnalysis, len(r.parts))
	for i, p := range r.parts {
		partitions[i] = p.PartitionAnalysis
	}
	return r.count.result(partitions), nil
}

// analyzer holds the state of an analysis in progress.
type analyzer struct {
	cluster *conn.Cluster
	topic   string
	parts   []*analyzedPart

	mu    sync.Mutex
	count analysis
}

// analyzedPart is a partition being analyzed. The field at is the next offset to read.
type analyzedPart struct {
	PartitionAnalysis
	at     int64
	failed int // consecutive responses without records
}

func (p *analyzedPart) unread() bool { return p.at < p.End }

func newAnalyzer(ctx context.Context, c *conn.Cluster, o *Analyze) (*analyzer, error) {
	if err := c.CheckTopics(ctx, []string{o.Topic}); err != nil {
		return nil, err
	}
	b, err := rawoffsets.ListBounds(ctx, c, false, o.Topic)
	if err != nil {
		return nil, err
	}
	if err := b.Lacks(o.Partitions); err != nil {
		return nil, err
	}
	to := offsets.EndOfPartition
	if o.Span.To != nil {
		to = *o.Span.To
	}
	first, err := rawoffsets.Resolve(ctx, c, b, o.Span.From)
	if err != nil {
		return nil, err
	}
	last, err := rawoffsets.Resolve(ctx, c, b, to)
	if err != nil {
		return nil, err
	}
	r := &analyzer{cluster: c, topic: o.Topic}
	r.count.Topic = o.Topic
	for _, id := range b.Partitions(o.Topic) {
		if o.Partitions != nil && !slices.Contains(o.Partitions, id) {
			continue
		}
		p := &analyzedPart{PartitionAnalysis: PartitionAnalysis{Partition: id, Start: first[o.Topic][id], End: last[o.Topic][id]}}
		p.End = max(p.Start, p.End)
		p.at = p.Start
		r.count.Total += p.End - p.Start
		r.parts = append(r.parts, p)
	}
	return r, nil
}

// analyzeConcurrency is the number of partitions read concurrently. Each holds a response of up to gapBytes in memory.
const analyzeConcurrency = 4

// round reads a chunk of each partition that has unread records.
func (r *analyzer) round(ctx context.Context) error {
	m, err := r.cluster.Metadata(ctx, r.topic)
	if err != nil {
		return err
	}
	topic := m.Topics[r.topic]
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(analyzeConcurrency)
	for _, p := range r.parts {
		if p.unread() {
			group.Go(func() error {
				g := rawfetch.Gap{Topic: r.topic, ID: topic.ID, Partition: p.Partition}
				for range 16 { // fetches per metadata refresh
					if !p.unread() {
						return nil
					}
					response := rawfetch.FetchPartition(ctx, r.cluster.Client.Broker(int(topic.Partitions[p.Partition].Leader)), g.Request(p.at))
					if more, err := r.take(p, response); err != nil {
						return err
					} else if !more {
						clock.Sleep(ctx, 100*time.Millisecond)
						return nil
					}
				}
				return nil
			})
		}
	}
	return group.Wait()
}

// maxEmptyResponses is the maximum number of consecutive responses without records. It allows time for a leader change.
const maxEmptyResponses = 50

// take counts the records in a fetch response. more is false if the response made no progress, in which case the leader may have changed.
func (r *analyzer) take(p *analyzedPart, response *kmsg.FetchResponseTopicPartition) (more bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := p.at
	switch {
	case response == nil:
		err = errors.New("no response from the partition leader")
	case kerr.ErrorForCode(response.ErrorCode) == kerr.OffsetOutOfRange && response.LogStartOffset > p.at:
		p.at = min(response.LogStartOffset, p.End) // deleted since the read started
	case response.ErrorCode != 0:
		err = kerr.ErrorForCode(response.ErrorCode)
	default:
		err = r.batches(p, response.RecordBatches)
	}
	r.count.Offsets += p.at - before
	if p.at > before {
		p.failed = 0
		return true, nil
	}
	if p.failed++; p.failed > maxEmptyResponses || errors.Is(err, batch.ErrMagic) || errors.Is(err, batch.ErrCorrupt) {
		if err == nil {
			err = errors.New("the leader returned no records below the end offset that it reported")
		}
		return false, fmt.Errorf("read %s-%d at offset %d: %w", r.topic, p.Partition, p.at, err)
	}
	return false, nil
}

// batches counts the complete batches in data. The last batch may be truncated.
func (r *analyzer) batches(p *analyzedPart, data []byte) error {
	for v, err := range batch.All(data) {
		if errors.Is(err, batch.ErrShort) || err == nil && int64(v.BaseOffset()) >= p.End {
			if err == nil {
				p.at = p.End
			}
			return nil
		}
		if err == nil {
			err = r.count.add(&p.PartitionAnalysis, v, p.at, p.End)
		}
		if err != nil {
			return err
		}
		p.at = min(max(p.at, int64(v.EndOffset())), p.End)
		if p.at == p.End {
			return nil
		}
	}
	return nil
}
