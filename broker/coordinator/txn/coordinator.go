package txn

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/batcher"
	"kvorum/broker/coordinator/statelog"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/coordinator/txn/core"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Topic is the name of the topic that stores transaction state (Topic.TRANSACTION_STATE_TOPIC_NAME).
const Topic = kafka.TransactionsTopic

// Config configures a Coordinator.
type Config struct {
	Self kafka.BrokerID
	// World holds the initial configs. Configure changes them.
	World core.World
	// NewID allocates an unused producer ID.
	NewID func(context.Context) (kafka.ProducerID, error)
	// Leader returns a partition's leader in the latest metadata image, or kafka.NoLeader if it has none. It returns false if the partition does not
	// exist.
	Leader func(kafka.TopicPartition) (kafka.BrokerID, bool)
	// Dial connects to any broker, including this one.
	Dial batcher.Dial
	// RequestTimeout limits one request to another broker (request.timeout.ms).
	RequestTimeout time.Duration
	Clock          clock.Clock  // nil means clock.System
	Logger         *slog.Logger // nil disables logging
}

// maxMarkerRequests limits the in-flight WriteTxnMarkers requests per broker. A request completes only when all of its markers are replicated, so
// with a limit of one, a stalled follower would block all transactions for replica.lag.time.max.ms.
const maxMarkerRequests = 4

// Coordinator is a broker's transaction coordinator for the partitions of __transaction_state that the broker leads. It is safe for concurrent use.
type Coordinator struct {
	*statelog.Runtime
	cfg     Config
	world   atomic.Pointer[core.World]
	markers *batcher.Batcher[*markerWrite]
	adds    *batcher.Batcher[*addRequest]
	// tasks tracks one goroutine for each transaction that is being completed.
	tasks   sync.WaitGroup
	metrics Metrics
}

// New returns a coordinator that owns no partitions. The caller must close it.
func New(cfg Config) *Coordinator {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	c := &Coordinator{cfg: cfg}
	c.Configure(cfg.World)
	c.markers = batcher.New(batcher.Options[*markerWrite]{
		Dial: cfg.Dial, SendBatch: writeMarkers, Key: func(p *markerWrite) any { return p.marker.ProducerID }, MaxInFlight: maxMarkerRequests,
		Timeout: cfg.RequestTimeout,
	})
	c.adds = batcher.New(batcher.Options[*addRequest]{
		Dial: cfg.Dial, SendBatch: sendAddPartitions, Key: func(q *addRequest) any { return q.TransactionalID }, MaxInFlight: 1, Timeout: cfg.RequestTimeout,
	})
	c.Runtime = statelog.New(statelog.Options{
		Topic: Topic, New: core.New, NoopRecord: core.NoopRecord(), World: func() any { return c.world.Load() }, Do: c.do, Clock: cfg.Clock, Logger: cfg.Logger,
		Notify: countExpiry,
	})
	c.metrics.Metrics = c.Runtime.Metrics()
	return c
}

// Configure replaces the coordinator's configs.
func (c *Coordinator) Configure(w core.World) { c.world.Store(&w) }

// Close resigns from all partitions and cancels their background work.
func (c *Coordinator) Close() {
	c.Runtime.Close()
	c.tasks.Wait()
	c.markers.Close()
	c.adds.Close()
}

// submit passes an event to the partition that owns a transactional ID. If the event needs a new producer ID, submit allocates one and resubmits the
// event.
func (c *Coordinator) submit(ctx context.Context, id string, event func(fresh kafka.ProducerID) logcore.Event) core.Result {
	p, err := c.PartitionOf(id)
	if err != nil {
		return core.Result{Code: errcode.CodeOf(err), Producer: core.NoProducer}
	}
	return c.submitToPartition(ctx, p, event)
}

func (c *Coordinator) submitToPartition(ctx context.Context, p kafka.PartitionID, event func(fresh kafka.ProducerID) logcore.Event) core.Result {
	var err error
	for fresh := core.NoProducer.ID; err == nil; fresh, err = c.cfg.NewID(ctx) {
		a, code := c.Submit(ctx, p, logcore.Request{Event: event(fresh)})
		if code != errcode.None {
			return core.Result{Code: code, Producer: core.NoProducer}
		}
		if response := a.(core.Result); !response.NeedsID {
			return response
		}
	}
	return core.Result{Code: errcode.CodeOf(err), Producer: core.NoProducer}
}

// InitProducerID assigns a producer ID and epoch to a transactional ID. It ignores q.Fresh.
func (c *Coordinator) InitProducerID(ctx context.Context, q core.Init) core.Result {
	return c.submit(ctx, q.TransactionalID, func(fresh kafka.ProducerID) logcore.Event {
		q.Fresh = fresh
		return q
	})
}

// AddPartitions adds partitions to a transaction, starting the transaction if necessary.
func (c *Coordinator) AddPartitions(ctx context.Context, q core.Add) errcode.Code {
	return c.submit(ctx, q.TransactionalID, func(kafka.ProducerID) logcore.Event { return q }).Code
}

// EndTransaction commits or aborts a transaction. It returns once the decision is committed, with the producer ID and epoch for the next transaction.
// It ignores q.Fresh.
func (c *Coordinator) EndTransaction(ctx context.Context, q core.End) core.Result {
	return c.submit(ctx, q.TransactionalID, func(fresh kafka.ProducerID) logcore.Event {
		q.Fresh = fresh
		return q
	})
}

// Resolve ends the last known transaction of a transactional ID whose state partition has lost records. It ignores q.Fresh.
func (c *Coordinator) Resolve(ctx context.Context, p kafka.PartitionID, q core.Resolve) errcode.Code {
	return c.submitToPartition(ctx, p, func(fresh kafka.ProducerID) logcore.Event {
		q.Fresh = fresh
		return q
	}).Code
}

// VerifyPartitions reports, for each partition, whether it is part of the producer's transaction.
func (c *Coordinator) VerifyPartitions(ctx context.Context, q core.Add) []errcode.Code {
	codes, code := read(ctx, c, q.TransactionalID, func(s logcore.State) []errcode.Code { return core.Verify(s, q) })
	if code != errcode.None {
		codes = slices.Repeat([]errcode.Code{code}, len(q.Partitions))
	}
	return codes
}

// Find responds to a leader's inquiry about open transactions.
func (c *Coordinator) Find(ctx context.Context, q core.Inquiry) []core.InquiryResult {
	findings, code := read(ctx, c, q.TransactionalID, func(s logcore.State) []core.InquiryResult { return core.Find(s, q) })
	if code != errcode.None {
		findings = slices.Repeat([]core.InquiryResult{{Code: code}}, len(q.Reports))
	}
	return findings
}

// Describe returns the state of a transactional ID.
func (c *Coordinator) Describe(ctx context.Context, id string) kmsg.DescribeTransactionsResponseTransactionState {
	d, code := read(ctx, c, id, func(s logcore.State) kmsg.DescribeTransactionsResponseTransactionState { return core.Describe(s, id) })
	if code != errcode.None {
		d.TransactionalID, d.ErrorCode = id, int16(code)
	}
	return d
}

// read runs f on the state of the partition that owns a transactional ID. The state includes every write that the previous coordinator acknowledged.
func read[T any](ctx context.Context, c *Coordinator, id string, f func(logcore.State) T) (found T, _ errcode.Code) {
	p, err := c.PartitionOf(id)
	if err != nil {
		return found, errcode.CodeOf(err)
	}
	a, code := c.Submit(ctx, p, logcore.Request{Read: func(s logcore.State) any { return f(s) }, Settled: true})
	if code == errcode.None {
		found = a.(T)
	}
	return found, code
}

// List returns the transactional IDs of all partitions that this broker leads. If a partition is still loading, the whole call fails, so that a
// partial list is not mistaken for a complete one. A partition whose leadership was just lost is skipped.
func (c *Coordinator) List(ctx context.Context, f core.Filter) ([]kmsg.ListTransactionsResponseTransactionState, errcode.Code) {
	all, now := []kmsg.ListTransactionsResponseTransactionState{}, time.Now().UnixMilli()
	for _, p := range c.Led() {
		found, code := c.Submit(ctx, p, logcore.Request{Read: func(s logcore.State) any { return core.List(s, f, now) }})
		switch code {
		case errcode.None:
			all = append(all, found.([]kmsg.ListTransactionsResponseTransactionState)...)
		case errcode.NotCoordinator:
		default:
			return nil, code
		}
	}
	return all, errcode.None
}
