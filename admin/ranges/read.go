package ranges

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kvorum/admin/internal/rawfetch"
	"kvorum/admin/internal/rawoffsets"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/fetch"
	"kvorum/protocol/listoffsets"
)

// Chunk is a part of a range that Reader.Read has processed. The chunks of a range are contiguous and in order.
type Chunk struct {
	Range
	// Records holds every record in the chunk. Offsets without a record were compacted, hold transaction markers, or belong to aborted transactions that
	// the reader omits. The records share the memory of a fetch response, so copy the records that you retain.
	Records []*kgo.Record
	// Err, if set, explains why the offsets were not read. It is ErrDeleted if they are below the log start offset.
	Err error
	// Unavailable specifies that a later read may succeed in spite of Err. Such a chunk extends to the end of the range.
	Unavailable bool
}

// ErrDeleted is the error for offsets that were deleted before they could be read.
var ErrDeleted = errors.New("the records were deleted by retention or a DeleteRecords request")

const (
	// rangeConcurrency is the number of brokers that are read concurrently, and responseBytes limits a response from each.
	rangeConcurrency, responseBytes = 4, 4 << 20
	// minPartitionBytes and maxPartitionBytes limit the bytes requested for one partition. A short range starts with a small request, because a broker
	// fills the response regardless of where the range ends.
	minPartitionBytes, maxPartitionBytes = 16 << 10, 2 << 20
	// fetchWaitMillis gives a broker time to read from tiered storage. It returns local records immediately.
	fetchWaitMillis = 500
	// maxFetchAttempts is the number of consecutive fetches without progress after which a partition is unavailable.
	maxFetchAttempts = 8
)

// pendingRange is the unread part of a range.
type pendingRange struct {
	Range
	bytes    int32 // size of the next request
	attempts int   // consecutive fetches without progress
}

func (p *pendingRange) done() bool { return p.From >= p.To }

// rangeRead holds the state of a Reader.Read call.
type rangeRead struct {
	*Reader
	mu   sync.Mutex // serializes the calls of each
	each func(Chunk) (more bool)
}

// Read calls each for the chunks of the ranges, one call at a time. There must be at most one range per partition. If each returns false, Read skips
// the rest of that range. Otherwise the chunks cover every offset of the range, unless Read returns an error. The memory that Read uses does not depend on
// the size of the ranges.
func (r *Reader) Read(ctx context.Context, ranges []Range, each func(Chunk) (more bool)) error {
	const assumedRecordBytes = 512
	read := &rangeRead{Reader: r, each: each}
	var pending []*pendingRange
	for _, one := range ranges {
		if _, ok := r.leaders[one.Partition]; !ok {
			return rawoffsets.NoPartition(r.topic, one.Partition, len(r.leaders))
		}
		if one.From < one.To {
			bytes := max(min(one.To-one.From, maxPartitionBytes/assumedRecordBytes)*assumedRecordBytes, minPartitionBytes)
			pending = append(pending, &pendingRange{Range: one, bytes: int32(bytes)})
		}
	}
	for len(pending) > 0 {
		byLeader := map[int32][]*pendingRange{}
		for _, p := range pending {
			byLeader[r.leaders[p.Partition]] = append(byLeader[r.leaders[p.Partition]], p)
		}
		group, fetching := errgroup.WithContext(ctx)
		group.SetLimit(rangeConcurrency)
		for leader, led := range byLeader {
			group.Go(func() error { return read.fromLeader(fetching, leader, led) })
		}
		if err := group.Wait(); err != nil {
			return err
		}
		if pending = slices.DeleteFunc(pending, (*pendingRange).done); len(pending) > 0 {
			clock.Sleep(ctx, retries.Delay(pending[0].attempts+1))
			if err := r.findLeaders(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// fromLeader fetches from one broker until every range is done or has failed an attempt.
func (r *rangeRead) fromLeader(ctx context.Context, leader int32, ranges []*pendingRange) error {
	for len(ranges) > 0 {
		fetched, throttled, err := r.fetch(ctx, leader, ranges)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		var waiting, advanced []*pendingRange
		for _, p := range ranges {
			before, failure := p.From, err
			if failure == nil {
				failure = r.take(ctx, leader, p, fetched[p.Partition])
			}
			p.bytes = min(4*p.bytes, maxPartitionBytes)
			switch {
			case errors.Is(failure, kerr.TopicAuthorizationFailed):
				return fmt.Errorf("read %s-%d: %w", r.topic, p.Partition, failure)
			case p.From > before:
				p.attempts, advanced = 0, append(advanced, p)
			case failure != nil:
				r.failAttempt(p, failure)
			default:
				waiting = append(waiting, p)
			}
		}
		// A partition is empty in a response if others used up the size limit, or the one read from tiered storage that a fetch may cause.
		if len(advanced) == 0 && !throttled {
			for _, p := range waiting {
				r.failAttempt(p, fmt.Errorf("broker %d returned no records at offset %d, which is below the end offset", leader, p.From))
			}
			return nil
		}
		ranges = slices.DeleteFunc(append(waiting, advanced...), (*pendingRange).done) // A broker serves the first partitions of a request first.
	}
	return nil
}

func (r *rangeRead) fetch(ctx context.Context, leader int32, ranges []*pendingRange) (
	fetched map[int32]*kmsg.FetchResponseTopicPartition, throttled bool, err error,
) {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = fetchWaitMillis, 1, responseBytes, -1 // no fetch session
	req.IsolationLevel = isolationLevel(r.committed)
	for _, p := range ranges {
		one := fetch.Add(req, fetch.Key{TopicPartition: kafka.TopicPartition{Topic: r.topic, Partition: kafka.PartitionID(p.Partition)}, TopicID: r.id})
		one.FetchOffset, one.PartitionMaxBytes = p.From, p.bytes
	}
	response, err := r.request(ctx, leader, req)
	if err != nil {
		return nil, false, err
	}
	resp := response.(*kmsg.FetchResponse)
	fetched = map[int32]*kmsg.FetchResponseTopicPartition{}
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			fetched[t.Partitions[i].Partition] = &t.Partitions[i]
		}
	}
	return fetched, resp.ThrottleMillis > 0, kerr.ErrorForCode(resp.ErrorCode)
}

// take delivers what a response holds for a range. It returns the error that prevents progress, if there is one.
func (r *rangeRead) take(ctx context.Context, leader int32, p *pendingRange, fetched *kmsg.FetchResponseTopicPartition) error {
	if fetched == nil {
		return nil
	}
	records, next, err := decodeBatches(r.topic, p.Range, r.committed, fetched)
	var large *oversizedBatchError
	switch {
	case next > p.From: // An error that follows records recurs in the next fetch.
		r.deliver(p, next, Chunk{Records: records})
	case errors.As(err, &large):
		r.deliver(p, large.next, Chunk{Err: err})
	case errors.Is(err, kerr.OffsetOutOfRange):
		start, errs := r.list(ctx, leader, []int32{p.Partition}, listoffsets.Earliest, false)
		if errs[p.Partition] != nil || start[p.Partition] <= p.From {
			return cmp.Or(errs[p.Partition], err)
		}
		r.deliver(p, start[p.Partition], Chunk{Err: ErrDeleted})
	case errors.Is(err, kerr.CorruptMessage), err != nil && fetched.ErrorCode == 0:
		within, cancel := context.WithTimeout(ctx, rawfetch.SearchTimeout)
		defer cancel()
		search := rawfetch.CorruptionSearch{Leader: r.cluster.Client.Broker(int(leader)), Gap: rawfetch.Gap{Topic: r.topic, ID: r.id, Partition: p.Partition}}
		if !search.Damaged(within, p.From) {
			return err
		}
		r.deliver(p, search.After(within, p.From, p.To), Chunk{Err: errCorrupt})
	default:
		return err
	}
	return nil
}

var errCorrupt = errors.New("the records are corrupt")

// failAttempt counts a fetch without progress, and gives up on the range if another attempt is pointless.
func (r *rangeRead) failAttempt(p *pendingRange, err error) {
	if p.attempts++; p.attempts >= maxFetchAttempts || !worthRetrying(err) {
		r.deliver(p, p.To, Chunk{Err: err, Unavailable: true})
	}
}

// deliver passes the offsets of p before next to the caller.
func (r *rangeRead) deliver(p *pendingRange, next int64, chunk Chunk) {
	chunk.Range = Range{p.Partition, p.From, min(next, p.To)}
	r.mu.Lock()
	defer r.mu.Unlock()
	if p.From = chunk.To; !r.each(chunk) {
		p.From = p.To
	}
}
