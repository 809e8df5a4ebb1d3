// Package ranges reads offset ranges of a topic for the console's record browser, and accounts for every offset in them. Applications should use
// [kvorum/admin/records].
//
// Unstable: this package is exported only for kvorum's own packages.
package ranges

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
	"kvorum/admin/offsets"
	"kvorum/admin/records"
	"kvorum/internal/backoff"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/listoffsets"
)

// Reader reads offset ranges of one topic and accounts for every offset in them. Unlike Read, it reports an unavailable partition and continues
// with the others. It is not safe for concurrent use.
type Reader struct {
	cluster   *conn.Cluster
	topic     string
	id        [16]byte
	committed bool
	leaders   map[int32]int32 // by partition; negative if the partition is offline
}

// Range is the offsets [From, To) of a partition.
type Range struct {
	Partition int32
	From, To  int64
}

// Bounds is the result of Reader.Bounds for one partition.
type Bounds struct {
	Partition int32
	// Start is the log start offset. End is the high watermark, or the last stable offset if the reader reads only committed records.
	Start, End int64
	// HighWatermark exceeds End if an open transaction withholds records from the reader.
	HighWatermark int64
	// Offset is the requested position, between Start and End.
	Offset int64
	// Err explains why the offsets are unknown.
	Err error
}

// errOffline is the error for a partition without a leader.
var errOffline = errors.New("the partition is offline")

// NewReader returns a reader for a topic. If committed is set, the reader omits the records of open and aborted transactions.
func NewReader(ctx context.Context, cl connection.Cluster, topic string, committed bool) (*Reader, error) {
	c := conn.Of(cl)
	r := &Reader{cluster: c, topic: topic, committed: committed}
	if err := r.findLeaders(ctx); err != nil {
		return nil, err
	}
	return r, nil
}

// TopicID returns the ID of the topic. It is zero for brokers that do not support topic IDs.
func (r *Reader) TopicID() [16]byte { return r.id }

// Decode returns record with its key and value converted to JSON, as [records.Decode] does. It does not modify record, and returns record itself if no
// schema registry is configured.
func (r *Reader) Decode(ctx context.Context, record *kgo.Record) *kgo.Record {
	if r.cluster.Access.Schemas == nil {
		return record
	}
	decoded := *record
	records.Decode(ctx, r.cluster, &decoded)
	return &decoded
}

func (r *Reader) findLeaders(ctx context.Context) error {
	m, err := r.cluster.Metadata(ctx, r.topic)
	if err != nil {
		return err
	}
	t, found := m.Topics[r.topic]
	switch {
	case !found, errors.Is(t.Err, kerr.UnknownTopicOrPartition), errors.Is(t.Err, kerr.InvalidTopicException):
		return conn.NoTopic(r.topic)
	case t.Err != nil:
		return fmt.Errorf("look up topic %s: %w", r.topic, t.Err)
	case r.leaders != nil && t.ID != r.id:
		return fmt.Errorf("topic %s was deleted and created again during the read", r.topic)
	}
	r.id, r.leaders = t.ID, make(map[int32]int32, len(t.Partitions))
	for id, p := range t.Partitions {
		r.leaders[id] = p.Leader
	}
	return nil
}

// Bounds returns the current offsets of all partitions in order, and resolves a position in each. A partition that is unavailable has Err set.
func (r *Reader) Bounds(ctx context.Context, at offsets.Position) ([]Bounds, error) {
	if err := r.findLeaders(ctx); err != nil {
		return nil, err
	}
	partitions := slices.Sorted(maps.Keys(r.leaders))
	failed := map[int32]error{}
	list := func(timestamp int64, committed bool) map[int32]int64 {
		return r.listWithRetry(ctx, partitions, timestamp, committed, failed)
	}
	// Offsets only grow, so this order of requests yields start <= stable <= high watermark.
	start, end := list(listoffsets.Earliest, false), list(listoffsets.Latest, r.committed)
	high := end
	if r.committed {
		high = list(listoffsets.Latest, false)
	}
	var timed map[int32]int64
	if ms, ok := offsets.TimestampOf(at); ok {
		timed = list(max(ms, 0), false) // Negative timestamps have special meanings.
	}
	all := make([]Bounds, len(partitions))
	for i, p := range partitions {
		if all[i] = (Bounds{Partition: p, Err: failed[p]}); failed[p] == nil {
			b := &all[i]
			b.Start, b.End, b.HighWatermark = start[p], max(start[p], end[p]), max(start[p], high[p])
			b.Offset = offsets.OffsetIn(at, b.Start, b.End, timed[p])
		} else if errors.Is(failed[p], kerr.TopicAuthorizationFailed) {
			return nil, fmt.Errorf("list the offsets of %s: %w", r.topic, failed[p])
		}
	}
	return all, ctx.Err()
}

// maxListAttempts limits the ListOffsets requests for one partition. The attempts span a leader change, but do not wait for a failover.
const maxListAttempts = 5

// listWithRetry returns the offsets at a timestamp. It skips the partitions in failed, and adds the partitions that fail.
func (r *Reader) listWithRetry(ctx context.Context, partitions []int32, timestamp int64, committed bool, failed map[int32]error) map[int32]int64 {
	found := map[int32]int64{}
	pending := slices.DeleteFunc(slices.Clone(partitions), func(p int32) bool { return failed[p] != nil })
	for attempt := 1; len(pending) > 0; attempt++ {
		var mu sync.Mutex
		var requests sync.WaitGroup
		byLeader := map[int32][]int32{}
		for _, p := range pending {
			byLeader[r.leaders[p]] = append(byLeader[r.leaders[p]], p)
		}
		for leader, led := range byLeader {
			requests.Go(func() {
				listed, errs := r.list(ctx, leader, led, timestamp, committed)
				mu.Lock()
				defer mu.Unlock()
				for _, p := range led {
					found[p], failed[p] = listed[p], errs[p]
				}
			})
		}
		requests.Wait()
		pending = slices.DeleteFunc(pending, func(p int32) bool { return !worthRetrying(failed[p]) })
		if len(pending) == 0 || attempt == maxListAttempts || !clock.Sleep(ctx, retries.Delay(attempt+1)) || r.findLeaders(ctx) != nil {
			break
		}
	}
	return found
}

// list sends one ListOffsets request. Every partition has either an offset or an error in the result.
func (r *Reader) list(ctx context.Context, leader int32, partitions []int32, timestamp int64, committed bool) (map[int32]int64, map[int32]error) {
	req := listoffsets.Request{ReadCommitted: committed}
	for _, p := range partitions {
		req.Add(topicpart.Typed(r.topic, p), kafka.NoEpoch, timestamp)
	}
	results, err := req.Send(ctx, func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) { return r.request(ctx, leader, req) })
	found, errs := map[int32]int64{}, map[int32]error{}
	for _, p := range partitions {
		switch result := results[topicpart.Typed(r.topic, p)]; {
		case err != nil:
			errs[p] = err
		case result.Omitted:
			errs[p] = fmt.Errorf("broker %d omitted the partition from its response", leader)
		default:
			found[p], errs[p] = int64(result.Offset), kerr.ErrorForCode(int16(result.Code))
		}
	}
	return found, errs
}

func (r *Reader) request(ctx context.Context, leader int32, req kmsg.Request) (kmsg.Response, error) {
	if leader < 0 {
		return nil, errOffline
	}
	ctx, cancel := context.WithTimeout(ctx, r.cluster.Access.Timeout)
	defer cancel()
	resp, err := r.cluster.Client.Broker(int(leader)).Request(ctx, req)
	if err != nil {
		return nil, fmt.Errorf("no response from broker %d: %w", leader, err)
	}
	return resp, nil
}

// retries is the backoff between the attempts of a request. The attempts are limited, so it has no jitter.
var retries = backoff.Schedule{Initial: 25 * time.Millisecond, Max: time.Second}

// worthRetrying reports whether another attempt may succeed soon. A request that timed out has already used its time.
func worthRetrying(err error) bool {
	if code := (*kerr.Error)(nil); errors.As(err, &code) {
		return code.Retriable
	}
	return err != nil && !errors.Is(err, errOffline) && !errors.Is(err, context.DeadlineExceeded)
}

func isolationLevel(committed bool) int8 {
	if committed {
		return 1
	}
	return 0
}

// Record is a record whose key, value and headers are bytes, as in Chunk.Records. records.FromClient converts it to its JSON representation.
type Record = kgo.Record

// Header is a header of a Record.
type Header = kgo.RecordHeader
