package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/internal/rawoffsets"
	"kvorum/admin/internal/topicpart"
	"kvorum/admin/offsets"
	"kvorum/protocol/listoffsets"
)

const (
	// stallDelay is how long REPLICA_NOT_AVAILABLE must last to be reported. It is brief during a reassignment or while a broker loads its catalog.
	// A leader holds each failed fetch for the client's maximum wait of 5 seconds, so the second error triggers the report.
	stallDelay = 4 * time.Second
	// stallGap is the time without the error after which a new error belongs to a new stall. A leader needs up to a minute to give up on a download.
	stallGap = 2 * time.Minute
	// stallLookupTimeout limits the lookup of a stalled partition's offset, which delays the other partitions.
	stallLookupTimeout = 2 * time.Second
	// defaultFetchWait and minFetchWait are franz-go's default and minimum for the maximum wait of a fetch.
	defaultFetchWait = 5 * time.Second
	minFetchWait     = 10 * time.Millisecond
)

// Stall describes a partition whose leader keeps responding with REPLICA_NOT_AVAILABLE, as it does if it cannot read remote records.
type Stall struct {
	Topic     string
	Partition int32
	// Offset is the offset that the consumer waits for, or -1 if it is unknown.
	Offset int64
}

// stallState describes the consecutive REPLICA_NOT_AVAILABLE errors of a partition.
type stallState struct {
	first, last time.Time
	reported    bool
}

// watchStall calls Stalled if a fetched partition shows that a stall has lasted for stallDelay.
func (r *reading) watchStall(ctx context.Context, client *kgo.Client, p kgo.FetchTopicPartition) {
	at := topicpart.Key{Topic: p.Topic, Partition: p.Partition}
	if len(p.Records) > 0 {
		delete(r.stalls, at)
		return
	}
	if !errors.Is(p.Err, kerr.ReplicaNotAvailable) {
		return
	}
	s, now := r.stalls[at], time.Now()
	if now.Sub(s.last) > stallGap {
		s = stallState{first: now}
	}
	if s.last = now; !s.reported && r.Stalled != nil && now.Sub(s.first) >= stallDelay {
		s.reported = true
		r.Stalled(Stall{Topic: p.Topic, Partition: p.Partition, Offset: r.awaitedOffset(ctx, client, at)})
	}
	r.stalls[at] = s
}

// unfinishedStall returns an error if a partition has records that its leader has failed to serve. A read that ends at its time limit would otherwise
// look as if there were no more records.
func (r *reading) unfinishedStall(ctx context.Context, client *kgo.Client) error {
	ctx, cancel := context.WithTimeout(ctx, stallLookupTimeout)
	defer cancel()
	for _, at := range slices.SortedFunc(maps.Keys(r.stalls), func(a, b topicpart.Key) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	}) {
		where := topicpart.Name(at.Topic, at.Partition)
		if offset := r.awaitedOffset(ctx, client, at); offset >= 0 {
			ends, err := rawoffsets.ListAt(ctx, r.cluster, map[string]map[int32]int64{at.Topic: {at.Partition: listoffsets.Latest}})
			if err == nil && ends[at.Topic][at.Partition] <= offset {
				continue // The error was brief, and the partition has had no new records since.
			}
			where += fmt.Sprint(" at offset ", offset)
		}
		return fmt.Errorf("the time limit expired while the leader could not serve %s: %w", where, kerr.ReplicaNotAvailable)
	}
	return nil
}

// awaitedOffset returns the consumer's position in a partition, or -1. A group without a committed offset is at the start of the span.
func (r *reading) awaitedOffset(ctx context.Context, client *kgo.Client, at topicpart.Key) int64 {
	if offset, ok := r.positions.known(client, at.Topic, at.Partition); ok {
		return offset
	}
	ctx, cancel := context.WithTimeout(ctx, stallLookupTimeout)
	defer cancel()
	found, _, err := rawoffsets.ResolveEach(ctx, r.cluster, map[string]map[int32]offsets.Position{at.Topic: {at.Partition: r.Span.From}})
	if err != nil {
		return -1
	}
	return found[at.Topic][at.Partition]
}
