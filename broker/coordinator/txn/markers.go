package txn

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/batcher"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/coordinator/txn/core"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Retry backoff limits. An election takes tens of milliseconds, but a broker can be down for days.
const (
	initialBackoff = 10 * time.Millisecond
	maxBackoff     = time.Second
)

// backoffSince returns the backoff for an operation that has been failing since start. It stays at 100 ms or less for the two seconds of a failover.
func backoffSince(start time.Time) time.Duration {
	return min(max(time.Since(start)/20, initialBackoff), maxBackoff)
}

// markerWrite is a transaction's marker for the partitions that one broker leads.
type markerWrite struct {
	marker     kmsg.WriteTxnMarkersRequestMarker
	partitions []kafka.TopicPartition
	// codes holds the result for each partition once the broker has responded. err is set if the request failed.
	codes []errcode.Code
	err   error
	// reports holds the transactions that the leader has found. It is nil if the leader runs Apache Kafka or release 0.10.0.
	reports map[kafka.TopicPartition]core.Report
}

// markerTask is a running core.Markers task. The goroutines for its leaders share it.
type markerTask struct {
	core.Markers
	epoch kafka.LeaderEpoch

	mu        sync.Mutex
	confirmed map[kafka.TopicPartition]core.Report
}

// confirm stores the outcomes of the transactions that a leader has reported, and reports whether any is new.
func (m *markerTask) confirm(p *markerWrite) (changed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, tp := range p.partitions {
		r, reported := p.reports[tp]
		if !reported {
			continue
		}
		if r.Outcome = m.Confirm(r); r.Outcome != core.Undecided && r != m.confirmed[tp] {
			m.confirmed[tp] = r
			changed = true
		}
	}
	return changed
}

// confirmedIn returns the confirmed transactions of the given partitions.
func (m *markerTask) confirmedIn(partitions []kafka.TopicPartition) (reports []core.Report) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, tp := range partitions {
		if r, ok := m.confirmed[tp]; ok {
			reports = append(reports, r)
		}
	}
	return reports
}

// do starts a task of the state machine. The goroutine exits when ctx is done, which happens when this broker stops coordinating the partition.
func (c *Coordinator) do(ctx context.Context, p kafka.PartitionID, epoch kafka.LeaderEpoch, task any) {
	c.tasks.Go(func() {
		switch task := task.(type) {
		case core.Markers:
			c.metrics.Ending.Add(1)
			defer c.metrics.Ending.Add(-1)
			m := &markerTask{Markers: task, epoch: epoch, confirmed: map[kafka.TopicPartition]core.Report{}}
			if c.mark(ctx, m) {
				c.submitUntilWritten(ctx, p, core.Marked{Markers: task, Ended: m.confirmedIn(m.Partitions)})
			}
		case core.Abort:
			if id, err := c.cfg.NewID(ctx); err == nil { // on error, the timer fires again
				task.Fresh = id
				c.submitUntilWritten(ctx, p, task)
			}
		}
	})
}

// submitUntilWritten retries an event until it is written or this broker is no longer the coordinator.
func (c *Coordinator) submitUntilWritten(ctx context.Context, p kafka.PartitionID, e logcore.Event) {
	for start := time.Now(); ; {
		_, code := c.Submit(ctx, p, logcore.Request{Event: e})
		if code == errcode.None || code == errcode.NotCoordinator || !clock.Sleep(ctx, backoffSince(start)) {
			return
		}
	}
}

// mark writes a transaction's markers, retrying until every partition has one. It returns false if ctx is done first. The partitions of each leader
// are retried independently, so that an unresponsive broker does not hold back the last stable offset on other brokers.
func (c *Coordinator) mark(ctx context.Context, m *markerTask) bool {
	var sending sync.WaitGroup
	var route func([]kafka.TopicPartition)
	route = func(partitions []kafka.TopicPartition) {
		for leader, led := range c.byLeader(partitions) {
			sending.Go(func() {
				if left := c.markOn(ctx, m, leader, led); ctx.Err() == nil {
					route(left)
				}
			})
		}
	}
	route(m.Partitions)
	sending.Wait()
	return ctx.Err() == nil
}

// byLeader groups partitions by their current leader, which may be kafka.NoLeader. It omits deleted partitions, which need no marker.
func (c *Coordinator) byLeader(partitions []kafka.TopicPartition) map[kafka.BrokerID][]kafka.TopicPartition {
	led := map[kafka.BrokerID][]kafka.TopicPartition{}
	for _, p := range partitions {
		if leader, exists := c.cfg.Leader(p); core.NeedsMarker(leader, exists) {
			led[leader] = append(led[leader], p)
		}
	}
	return led
}

// moved reports whether any of the partitions has been deleted or has a different leader.
func (c *Coordinator) moved(leader kafka.BrokerID, partitions ...kafka.TopicPartition) bool {
	return slices.ContainsFunc(partitions, func(p kafka.TopicPartition) bool {
		now, exists := c.cfg.Leader(p)
		return !exists || now != leader
	})
}

// markOn sends markers to one leader until all are written, a partition's leader changes, or ctx is done. It returns the partitions that still need a
// marker. For kafka.NoLeader, it only waits.
func (c *Coordinator) markOn(ctx context.Context, m *markerTask, leader kafka.BrokerID, left []kafka.TopicPartition) []kafka.TopicPartition {
	if leader == kafka.NoLeader {
		c.metrics.Leaderless.Add(int64(len(left)))
		defer c.metrics.Leaderless.Add(-int64(len(left)))
	}
	moved := func() bool { return c.moved(leader, left...) }
	abandon := moved
	if m.Version < 2 {
		// The producer's next transaction has the same epoch, so an abandoned marker that reaches a leader late would end that transaction if
		// the leader runs Apache Kafka or release 0.10.0.
		abandon = func() bool {
			return !slices.ContainsFunc(left, func(p kafka.TopicPartition) bool { return !c.moved(leader, p) })
		}
	}
	for start := time.Now(); ; {
		if leader != kafka.NoLeader {
			p := &markerWrite{marker: markerOf(m.Markers, m.epoch, left), partitions: left}
			core.SetReports(&p.marker.UnknownTags, m.confirmedIn(left))
			core.SetStarts(&p.marker.UnknownTags, m.Starts.Of(left))
			p.err = c.markers.SendUnlessMoved(ctx, leader, p, abandon)
			left = c.unmarked(m.Markers, leader, p)
			if ctx.Err() != nil { // A task that has ended must not confirm, because the leader may have found the producer's next transaction.
				return left
			}
			if p.err == nil && m.confirm(p) && slices.Contains(p.codes, errcode.ConcurrentTransactions) {
				continue
			}
		}
		if len(left) == 0 || batcher.Backoff(ctx, backoffSince(start), moved) != nil {
			return left
		}
	}
}

// unmarked returns the partitions of a marker write that still need a marker.
func (c *Coordinator) unmarked(m core.Markers, leader kafka.BrokerID, p *markerWrite) (left []kafka.TopicPartition) {
	if p.err != nil {
		c.cfg.Logger.Debug("failed to send transaction markers", "transactional_id", m.TransactionalID, "broker", leader, "error", p.err)
		return p.partitions
	}
	for i, tp := range p.partitions {
		switch code := p.codes[i]; {
		case !core.MarkerDone(code):
			left = append(left, tp)
		case code == errcode.InvalidProducerEpoch: // the transaction was already ended with a later epoch
			c.cfg.Logger.Warn("transaction marker rejected: partition has a later producer epoch", "transactional_id", m.TransactionalID,
				"partition", tp.String(), "producer_id", int64(m.Producer.ID), "producer_epoch", m.Producer.Epoch, "error", code)
		}
	}
	return left
}

func markerOf(m core.Markers, epoch kafka.LeaderEpoch, partitions []kafka.TopicPartition) kmsg.WriteTxnMarkersRequestMarker {
	out := kmsg.NewWriteTxnMarkersRequestMarker()
	out.ProducerID, out.ProducerEpoch, out.Committed = int64(m.Producer.ID), m.Producer.Epoch, m.Commit
	out.CoordinatorEpoch, out.TransactionVersion = int32(epoch), int8(m.Version)
	for topic, numbers := range kafka.ByTopic(partitions) {
		out.Topics = append(out.Topics, kmsg.WriteTxnMarkersRequestMarkerTopic{Topic: topic, Partitions: numbers})
	}
	return out
}

// writeMarkers sends one WriteTxnMarkers request. The response is keyed by producer ID, so each item must have a different ID.
func writeMarkers(ctx context.Context, conn batcher.Link, writes []*markerWrite) error {
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	for _, p := range writes {
		req.Markers = append(req.Markers, p.marker)
	}
	body, err := conn.Do(ctx, req)
	if err != nil {
		return err
	}
	type resultKey struct {
		producer  int64
		topic     string
		partition int32
	}
	results := map[resultKey]errcode.Code{}
	reports := map[int64]map[kafka.TopicPartition]core.Report{}
	for _, m := range body.(*kmsg.WriteTxnMarkersResponse).Markers {
		if reports[m.ProducerID], err = core.ReadReports(&m.UnknownTags); err != nil {
			return err
		}
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				results[resultKey{m.ProducerID, t.Topic, p.Partition}] = errcode.Code(p.ErrorCode)
			}
		}
	}
	for _, p := range writes {
		p.reports = reports[p.marker.ProducerID]
		p.codes = make([]errcode.Code, len(p.partitions))
		for i, tp := range p.partitions {
			code, ok := results[resultKey{p.marker.ProducerID, tp.Topic, int32(tp.Partition)}]
			if !ok {
				code = errcode.UnknownServerError
			}
			p.codes[i] = code
		}
	}
	return nil
}
