package syncer

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/mirroring/source"
	"kvorum/broker/mirroring/syncer/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
	"kvorum/protocol/fetch"
	"kvorum/security/link"
)

const (
	// The test fetch ends after sampleTime or maxSampleBytes. A request that is in flight gets until sampleTimeout.
	sampleTime     = 2 * time.Second
	sampleTimeout  = 4 * time.Second
	maxSampleBytes = 64 << 20
	// minRateBytes is the least amount of data from which a rate is calculated.
	minRateBytes = 1 << 20
	// Each request reads sampledPartitions partitions, with at most sampledBytes from each.
	sampledPartitions = 16
	sampledBytes      = 256 << 10
)

// sampler makes the test fetch of a preflight.
type sampler struct {
	ends map[kafka.TopicPartition]kafka.Offset

	mu     sync.Mutex
	topics map[string]core.Sample
	// budget is the number of bytes that may still be requested.
	budget, bytes int64
	// started is the time of the first request for records, and finished is the time of the last response.
	started, finished time.Time
}

// cursor is the next offset to fetch in a partition.
type cursor struct {
	kafka.TopicPartition
	offset kafka.Offset
}

// sample checks the READ permission on every topic, and then fetches from all leaders concurrently for a short time.
func (c *check) sample(ctx context.Context, leaders byLeader, starts, ends map[kafka.TopicPartition]kafka.Offset) (*sampler, error) {
	s := &sampler{ends: ends, topics: map[string]core.Sample{}, budget: maxSampleBytes}
	if limit := c.def.BytesPerSecond; limit > 0 && limit < maxSampleBytes {
		s.budget = min(s.budget, limit*int64(sampleTime/time.Second))
	}
	return s, forEach(maps.Keys(leaders), func(leader kafka.Endpoint) error {
		conn, err := c.cluster.Dial(ctx, leader)
		if err != nil {
			return err
		}
		defer conn.Close()
		var atEnd, queue []cursor
		for _, tp := range leaders[leader] {
			if len(atEnd) == 0 || atEnd[len(atEnd)-1].Topic != tp.Topic {
				atEnd = append(atEnd, cursor{tp, ends[tp]})
			}
			if start, known := starts[tp]; known && start < ends[tp] {
				queue = append(queue, cursor{tp, start})
			}
		}
		if _, _, err := s.fetch(ctx, conn, atEnd, 1); err != nil {
			return err
		}
		// Every topic is sampled before any topic is sampled twice.
		slices.SortStableFunc(queue, func(a, b cursor) int { return cmp.Compare(a.Partition, b.Partition) })
		s.read(ctx, conn, queue)
		return nil
	})
}

// read fetches the partitions in turn. An error only ends the sample early.
func (s *sampler) read(ctx context.Context, conn *link.Conn, queue []cursor) {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	for len(queue) > 0 {
		n := min(len(queue), sampledPartitions)
		reserved := s.reserve(int64(n) * sampledBytes)
		if reserved == 0 {
			return
		}
		unfinished, received, err := s.fetch(ctx, conn, queue[:n], int32(reserved))
		if err != nil {
			return
		}
		s.mu.Lock()
		s.budget, s.bytes, s.finished = s.budget+reserved-received, s.bytes+received, time.Now()
		s.mu.Unlock()
		if queue = queue[n:]; received > 0 {
			queue = append(queue, unfinished...)
		}
	}
}

// reserve takes up to size bytes from the budget. It returns 0 once the sample is complete.
func (s *sampler) reserve(size int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.started.IsZero() {
		s.started = time.Now()
	}
	if size = min(size, s.budget); size <= 0 || time.Since(s.started) > sampleTime {
		return 0
	}
	s.budget -= size
	return size
}

// fetch sends one request for at most maxBytes. It returns the cursors that have more to read, and the size of the records.
func (s *sampler) fetch(ctx context.Context, conn *link.Conn, cursors []cursor, maxBytes int32) (unfinished []cursor, received int64, err error) {
	req, offsets := kmsg.NewPtrFetchRequest(), map[kafka.TopicPartition]kafka.Offset{}
	req.ReplicaID, req.MaxBytes, req.SessionEpoch = -1, maxBytes, -1
	for _, c := range slices.SortedFunc(slices.Values(cursors), func(a, b cursor) int { return a.Compare(b.TopicPartition) }) {
		p := fetch.Add(req, fetch.Key{TopicPartition: c.TopicPartition})
		p.FetchOffset, p.PartitionMaxBytes = int64(c.offset), min(maxBytes, sampledBytes)
		offsets[c.TopicPartition] = c.offset
	}
	body, err := send(ctx, conn, source.Limit(req, source.LastNamedFetch))
	if err != nil {
		return nil, 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range body.(*kmsg.FetchResponse).Topics {
		for _, p := range t.Partitions {
			tp := partition(t.Topic, p.Partition)
			offset, requested := offsets[tp]
			if !requested {
				continue
			}
			delete(offsets, tp)
			received += int64(len(p.RecordBatches))
			if next, ok := s.add(tp.Topic, offset, &p); ok && next < s.ends[tp] {
				unfinished = append(unfinished, cursor{tp, next})
			}
		}
	}
	return unfinished, received, nil
}

// add adds a fetched partition to its topic's sample, and returns the next offset. ok is false if the partition cannot be read further.
func (s *sampler) add(topic string, offset kafka.Offset, p *kmsg.FetchResponseTopicPartition) (next kafka.Offset, ok bool) {
	sample := s.topics[topic]
	sample.Denied = sample.Denied || errcode.Code(p.ErrorCode) == errcode.TopicAuthorizationFailed
	ok = p.ErrorCode == 0
	for b, err := range batch.All(p.RecordBatches) {
		if err != nil {
			sample.OldFormat, ok = sample.OldFormat || errors.Is(err, batch.ErrMagic), ok && errors.Is(err, batch.ErrShort)
		} else if b.EndOffset() > offset {
			sample.Bytes, sample.Offsets, offset = sample.Bytes+int64(b.Size()), sample.Offsets+int64(b.EndOffset()-offset), b.EndOffset()
		}
	}
	s.topics[topic] = sample
	return offset, ok
}

// rate returns the bytes per second, or 0 if there was too little data.
func (s *sampler) rate() int64 {
	elapsed := s.finished.Sub(s.started)
	if s.bytes < minRateBytes || elapsed <= 0 {
		return 0
	}
	return int64(float64(s.bytes) / elapsed.Seconds())
}
