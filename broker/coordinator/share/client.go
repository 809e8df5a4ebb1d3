package share

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"kvorum/broker/batcher"
	"kvorum/broker/coordinator/share/core"
	"kvorum/internal/backoff"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// retryBackoff stays short, because a coordinator that is being elected or is loading its log becomes available after anything from tens of
// milliseconds to several seconds.
var retryBackoff = backoff.Schedule{Initial: 10 * time.Millisecond, Max: 100 * time.Millisecond}

const (
	// retryTimeout limits the total time spent retrying, because an admin client may be waiting for the response.
	retryTimeout = 20 * time.Second
	// requestTimeout limits one request.
	requestTimeout = 5 * time.Second
	// maxOpsPerRequest limits the operations in one request. Each operation writes one record, and a megabyte holds roughly ten thousand records.
	maxOpsPerRequest = 5000
)

// Client sends requests to the cluster's share coordinators on behalf of partition leaders, group coordinators and admin clients. It is safe for
// concurrent use.
type Client struct {
	// find returns the coordinator of a share-partition, given the ID of its sharestate.Part.
	find    func(ctx context.Context, id string) (kafka.BrokerID, bool)
	batches *batcher.Batcher[*call]
}

// call is a set of operations of one type and one share group, addressed to one broker.
type call struct {
	ops     []core.Op
	results []core.Result
}

// NewClient returns a Client. The caller must close it.
func NewClient(dial batcher.Dial, find func(ctx context.Context, id string) (kafka.BrokerID, bool)) *Client {
	return &Client{find, batcher.New(batcher.Options[*call]{
		Dial: dial, SendBatch: sendCalls, Key: func(e *call) any { return e.key() }, MaxInFlight: 4, Timeout: requestTimeout,
	})}
}

// Close cancels all requests.
func (c *Client) Close() { c.batches.Close() }

// Ask runs operations of one type for one share group and returns their results in the same order. If a share-partition has no coordinator, it
// retries for up to retryTimeout. Only the last operation for each share-partition runs, and the others get its result.
func (c *Client) Ask(ctx context.Context, ops []core.Op) []core.Result {
	ctx, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	results, left := make([]core.Result, len(ops)), make([]int, 0, len(ops))
	last := make(map[core.Part]int, len(ops))
	for i := range ops {
		last[ops[i].Part] = i
	}
	for i := range ops {
		if last[ops[i].Part] == i {
			left = append(left, i)
			results[i].Err = errcode.CoordinatorNotAvailable.Err()
		}
	}
	for attempt := 1; ; attempt++ {
		left = c.try(ctx, ops, results, left)
		if len(left) == 0 || !clock.Sleep(ctx, retryBackoff.Jittered(attempt, rand.Float64())) {
			break
		}
	}
	for i := range ops {
		results[i] = results[last[ops[i].Part]]
	}
	return results
}

// try makes one attempt at the operations with the given indexes and returns the indexes to retry.
func (c *Client) try(ctx context.Context, ops []core.Op, results []core.Result, indexes []int) (again []int) {
	byBroker := map[kafka.BrokerID][]int{}
	for _, i := range indexes {
		if to, ok := c.find(ctx, ops[i].ID()); ok {
			byBroker[to] = append(byBroker[to], i)
		}
	}
	var wg sync.WaitGroup
	for to, mine := range byBroker {
		for some := range slices.Chunk(mine, maxOpsPerRequest) {
			wg.Go(func() { c.send(ctx, to, ops, results, some) })
		}
	}
	wg.Wait()
	for _, i := range indexes {
		if retriable(ops[i].Type, errcode.CodeOf(results[i].Err)) {
			again = append(again, i)
		}
	}
	return again
}

func (c *Client) send(ctx context.Context, to kafka.BrokerID, ops []core.Op, results []core.Result, indexes []int) {
	e := &call{results: make([]core.Result, len(indexes))}
	for n, i := range indexes {
		e.ops = append(e.ops, ops[i])
		e.results[n].Err = errcode.CoordinatorNotAvailable.Err()
	}
	// An operation that was sent twice to the same coordinator could overwrite a later write, so the request is abandoned only when all have moved.
	moved := func() bool {
		return !slices.ContainsFunc(indexes, func(i int) bool {
			now, ok := c.find(ctx, ops[i].ID())
			return ok && now == to
		})
	}
	if c.batches.SendUnlessMoved(ctx, to, e, moved) != nil {
		return // results still holds retriable errors
	}
	for n, i := range indexes {
		results[i] = e.results[n]
	}
}

// retriable reports whether another attempt may succeed. Initialization is retried for an unknown partition because the coordinator may learn of a
// new topic slightly later than the caller.
func retriable(verb core.OpType, code errcode.Code) bool {
	switch code {
	case errcode.NotCoordinator, errcode.CoordinatorNotAvailable, errcode.CoordinatorLoadInProgress:
		return true
	case errcode.UnknownTopicOrPartition:
		return verb == core.Initialize
	}
	return false
}

// sendCalls sends one request for each combination of operation type and share group in the batch.
func sendCalls(ctx context.Context, conn batcher.Link, calls []*call) error {
	type kind struct {
		verb  core.OpType
		group string
	}
	type opKey struct {
		kind
		topic     kafka.TopicID
		partition int32
	}
	ops, results := map[kind][]core.Op{}, map[opKey]*core.Result{}
	for _, e := range calls {
		k := kind{e.ops[0].Type, e.ops[0].Group}
		ops[k] = append(ops[k], e.ops...)
		for i, q := range e.ops {
			results[opKey{k, q.Topic, q.Partition}] = &e.results[i]
		}
	}
	for k, some := range ops {
		a, err := conn.Do(ctx, core.Request(some))
		if err != nil {
			return err
		}
		core.ParseResponse(a, func(topic kafka.TopicID, partition int32, a core.Result) {
			if to := results[opKey{k, topic, partition}]; to != nil {
				*to = a
			}
		})
	}
	return nil
}

// key returns the batching key. Calls for the same share-partition must not share a request. Calls for multiple share-partitions all have the same
// key, because their contents are not compared.
func (e *call) key() any {
	if len(e.ops) == 1 {
		return e.ops[0].Part
	}
	return multiPartitionKey{}
}

type multiPartitionKey struct{}
