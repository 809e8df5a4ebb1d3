package records

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin/internal/offsets"
	"kvorum/admin/internal/topicpart"
)

const (
	// stallDelay is how long REPLICA_NOT_AVAILABLE must last to be reported. It is brief during a reassignment or while a broker loads its catalog.
	// A leader holds each failed fetch for the client's maximum wait of 5 seconds, so the second error triggers the report.
	stallDelay = 4 * time.Second
	// stallGap is the time without the error after which a new error belongs to a new stall. A leader needs up to a minute to give up on a download.
	stallGap = 2 * time.Minute
	// stallLookupTimeout limits the lookup of a stalled partition's offset, which delays the other partitions.
	stallLookupTimeout = 2 * time.Second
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
	if r.Stalled == nil || !errors.Is(p.Err, kerr.ReplicaNotAvailable) {
		return
	}
	s, now := r.stalls[at], time.Now()
	if now.Sub(s.last) > stallGap {
		s = stallState{first: now}
	}
	if s.last = now; !s.reported && now.Sub(s.first) >= stallDelay {
		s.reported = true
		r.Stalled(Stall{Topic: p.Topic, Partition: p.Partition, Offset: r.awaitedOffset(ctx, client, at)})
	}
	r.stalls[at] = s
}

// awaitedOffset returns the consumer's position in a partition, or -1. A group without a committed offset is at the start of the span.
func (r *reading) awaitedOffset(ctx context.Context, client *kgo.Client, at topicpart.Key) int64 {
	if offset, ok := r.positions.known(client, at.Topic, at.Partition); ok {
		return offset
	}
	ctx, cancel := context.WithTimeout(ctx, stallLookupTimeout)
	defer cancel()
	found, _, err := offsets.ResolveEach(ctx, r.cluster, map[string]map[int32]offsets.Position{at.Topic: {at.Partition: r.Span.From}})
	if err != nil {
		return -1
	}
	return found[at.Topic][at.Partition]
}
