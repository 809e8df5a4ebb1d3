package broker

import (
	"context"
	"errors"
	"sync"
	"time"

	"kvorum/broker/batcher"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/listoffsets"
)

// endOffsets queries partition leaders for their end offsets (NetworkPartitionMetadataClient).
type endOffsets struct {
	leader  func(kafka.TopicPartition) (kafka.BrokerID, bool)
	batcher *batcher.Batcher[*endQuery]
}

// endQuery is the end offset query for one partition, and its result.
type endQuery struct {
	kafka.TopicPartition
	end kafka.Offset
	err error
}

func newEndOffsets(dial batcher.Dial, leader func(kafka.TopicPartition) (kafka.BrokerID, bool), within time.Duration) *endOffsets {
	return &endOffsets{leader, batcher.New(batcher.Options[*endQuery]{
		Dial: dial, SendBatch: listEnds, Key: func(e *endQuery) any { return e.TopicPartition }, MaxInFlight: 2, Timeout: within,
	})}
}

// EndOffsets implements handler.EndOffsets.
func (e *endOffsets) EndOffsets(ctx context.Context, of []kafka.TopicPartition) ([]kafka.Offset, []error) {
	ends, errs := make([]kafka.Offset, len(of)), make([]error, len(of))
	var wg sync.WaitGroup
	for i, tp := range of {
		wg.Go(func() { ends[i], errs[i] = e.endOffset(ctx, tp) })
	}
	wg.Wait()
	return ends, errs
}

// endOffset queries a partition's leader, and starts over if the leader changes before it responds.
func (e *endOffsets) endOffset(ctx context.Context, tp kafka.TopicPartition) (kafka.Offset, error) {
	for {
		to, ok := e.leader(tp)
		if !ok || to == kafka.NoLeader {
			return 0, errcode.LeaderNotAvailable.Err()
		}
		one := &endQuery{TopicPartition: tp}
		err := e.batcher.SendUnlessMoved(ctx, to, one, func() bool {
			now, _ := e.leader(tp)
			return now != to
		})
		if err == nil {
			return one.end, one.err
		}
		if !errors.Is(err, batcher.ErrMoved) {
			return 0, errcode.New(errcode.NetworkException, "no response from broker %d, the leader of %s", to, tp)
		}
	}
}

// listEnds sends one ListOffsets request for the given partitions and stores the results in them.
func listEnds(ctx context.Context, by batcher.Link, queries []*endQuery) error {
	var req listoffsets.Request
	for _, e := range queries {
		req.Add(e.TopicPartition, kafka.NoEpoch, listoffsets.Latest)
	}
	results, err := req.Send(ctx, by.Do)
	if err != nil {
		return err
	}
	for _, e := range queries {
		r := results[e.TopicPartition]
		e.end, e.err = r.Offset, r.Code.Err()
	}
	return nil
}
