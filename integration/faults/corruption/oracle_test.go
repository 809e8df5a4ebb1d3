//go:build processes

package corruption

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// errWrong marks a response that would mislead a client. It fails a test immediately, whereas any other error may last until the repair.
var errWrong = errors.New("wrong result")

type isolation int8

const (
	readUncommitted isolation = iota
	readCommitted
)

// The special timestamps and replica IDs of a ListOffsets request.
const (
	latest, earliest        = -1, -2
	consumerID, debuggingID = -1, -2
)

// replica reads a partition from one broker, which may be a follower. Like librdkafka, it does not check CRCs.
type replica struct {
	*partition
	broker *kgo.Broker
}

func (p *partition) on(id int32) replica { return replica{p, p.topic.f.client.Broker(int(id))} }

// fetch returns the records of one response, and the offset at which a consumer would continue.
func (r replica) fetch(ctx context.Context, at int64, level isolation, maxBytes int32) ([]*kgo.Record, int64, error) {
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = r.index, at, maxBytes
	req.IsolationLevel = int8(level)
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.topic.name, TopicID: r.topic.id, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, r.broker)
	if err == nil && len(resp.Topics) != 1 {
		err = fmt.Errorf("the response has error code %d and no topic", resp.ErrorCode)
	}
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	}
	if err != nil {
		return nil, at, fmt.Errorf("fetch offset %d: %w", at, err)
	}
	options := kgo.ProcessFetchPartitionOpts{DisableCRCValidation: true, Offset: at}
	if level == readCommitted {
		options.IsolationLevel = kgo.ReadCommitted()
	}
	got, next := kgo.ProcessFetchPartition(options, &resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
	if got.Err != nil {
		return nil, at, fmt.Errorf("%w: fetch offset %d: %w", errWrong, at, got.Err)
	}
	return got.Records, next, r.compare(got.Records, at, next, level)
}

// compare checks that got holds the acknowledged records in [from, to), except for those that compaction may remove.
func (p *partition) compare(got []*kgo.Record, from, to int64, level isolation) error {
	for i, want := range p.records {
		switch {
		case want.Offset < from || want.Offset >= to || want.aborted && level == readCommitted:
		case len(got) > 0 && got[0].Offset == want.Offset:
			g := got[0]
			if !bytes.Equal(g.Key, want.Key) || !bytes.Equal(g.Value, want.Value) || !g.Timestamp.Equal(want.Timestamp) {
				return fmt.Errorf("%w: the record at offset %d is altered", errWrong, g.Offset)
			}
			got = got[1:]
		case !p.removable(i) && (len(got) == 0 || got[0].Offset > want.Offset):
			return fmt.Errorf("%w: a fetch from offset %d skips offset %d", errWrong, from, want.Offset)
		}
	}
	if len(got) > 0 {
		return fmt.Errorf("%w: a fetch from offset %d returns offset %d, which is aborted, uncommitted or unknown", errWrong, from, got[0].Offset)
	}
	return nil
}

// removable reports whether compaction may remove a record.
func (p *partition) removable(i int) bool {
	r := p.records[i]
	return p.topic.compacts && (r.aborted || r.Value == nil ||
		slices.ContainsFunc(p.records[i+1:], func(later record) bool { return !later.aborted && bytes.Equal(later.Key, r.Key) }))
}

// end returns the offset after the last record that a consumer must receive.
func (p *partition) end(level isolation) int64 {
	for _, r := range slices.Backward(p.records) {
		if !r.aborted || level == readUncommitted {
			return r.Offset + 1
		}
	}
	return p.start
}

func (r replica) readAll(ctx context.Context, level isolation) (all []*kgo.Record, _ error) {
	for at := r.start; at < r.end(level); {
		got, next, err := r.fetch(ctx, at, level, 1<<20)
		if err != nil || next == at {
			return all, cmp.Or(err, fmt.Errorf("no records at offset %d", at))
		}
		all, at = append(all, got...), next
	}
	return all, nil
}

func (r replica) listOffset(ctx context.Context, as int32, timestamp int64) (int64, error) {
	req, p := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = r.index, timestamp
	req.ReplicaID, req.Topics = as, []kmsg.ListOffsetsRequestTopic{{Topic: r.topic.name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, r.broker)
	if err != nil {
		return 0, err
	}
	return resp.Topics[0].Partitions[0].Offset, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// checkOffset checks that ListOffsets returns an offset in [low, high]. Only a leader responds to consumers, so a follower may be behind.
func (r replica) checkOffset(ctx context.Context, timestamp, low, high int64) error {
	verdict := errWrong
	got, err := r.listOffset(ctx, consumerID, timestamp)
	if errors.Is(err, kerr.NotLeaderForPartition) {
		verdict = errors.New("the follower differs")
		got, err = r.listOffset(ctx, debuggingID, timestamp)
	}
	if err == nil && (got < low || got > high) {
		return fmt.Errorf("%w: ListOffsets returns %d for timestamp %d, want %d to %d", verdict, got, timestamp, low, high)
	}
	return err
}

// checkRecords reads the whole log at both isolation levels, and checks its bounds.
func (r replica) checkRecords(ctx context.Context) error {
	const markers = 2 // Both transactions may have ended after the last record.
	end := r.end(readUncommitted)
	bounds := errors.Join(r.checkOffset(ctx, earliest, r.start, r.start), r.checkOffset(ctx, latest, end, end+markers))
	got, err := r.readAll(ctx, readCommitted)
	got = slices.DeleteFunc(got, func(r *kgo.Record) bool { return string(r.Key) != "deleted" })
	if err == nil && r.topic.compacts && len(got) == 1 && got[0].Value != nil {
		return fmt.Errorf("%w: the deleted record at offset %d has returned without its tombstone", errWrong, got[0].Offset)
	}
	_, uncommitted := r.readAll(ctx, readUncommitted)
	return errors.Join(bounds, cmp.Or(err, uncommitted), onlyWrong(uncommitted))
}

// checkSeeks searches by timestamp and by offset in every interval of the indexes. It continues after an error, because a consumer may start anywhere.
func (r replica) checkSeeks(ctx context.Context) (first error) {
	for i := 0; i < len(r.records); i += 3 {
		want, kept := r.records[i], i
		for kept < len(r.records)-1 && r.removable(kept) {
			kept++
		}
		byTime := r.checkOffset(ctx, want.Timestamp.UnixMilli(), want.Offset, r.records[kept].Offset)
		_, _, byOffset := r.fetch(ctx, want.Offset, readCommitted, 1)
		if err := onlyWrong(errors.Join(byTime, byOffset)); err != nil {
			return err
		}
		first = cmp.Or(first, byTime, byOffset)
	}
	return first
}

func (r replica) checkReads(ctx context.Context) error {
	return errors.Join(r.checkSeeks(ctx), r.checkRecords(ctx))
}

func onlyWrong(err error) error {
	if errors.Is(err, errWrong) {
		return err
	}
	return nil
}

// producers describes the state that detects duplicates and holds back the last stable offset.
func (r replica) producers(ctx context.Context) (states []string, _ error) {
	req := kmsg.NewPtrDescribeProducersRequest()
	req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: r.topic.name, Partitions: []int32{r.index}}}
	resp, err := req.RequestWith(ctx, r.broker)
	if err != nil {
		return nil, err
	}
	for _, p := range resp.Topics[0].Partitions[0].ActiveProducers {
		states = append(states, fmt.Sprintf("ID %d epoch %d sequence %d transaction %d", p.ProducerID, p.ProducerEpoch, p.LastSequence, p.CurrentTxnStartOffset))
	}
	slices.Sort(states)
	return states, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// checkReplicas checks that all replicas have the records and the same producer state.
func (p *partition) checkReplicas(ctx context.Context) error {
	var previous []string
	for i, id := range p.replicas {
		states, err := p.on(id).producers(ctx)
		if err = errors.Join(err, p.on(id).checkRecords(ctx)); err != nil {
			return fmt.Errorf("broker %d: %w", id, err)
		}
		if i > 0 && !slices.Equal(states, previous) {
			return fmt.Errorf("broker %d has the producers %q, but broker %d has %q", id, states, p.replicas[i-1], previous)
		}
		previous = states
	}
	return nil
}

// failures holds the error of each partition that has failed a check.
type failures map[*partition]error

func (all failures) err() (joined error) {
	for p, err := range all {
		joined = errors.Join(joined, fmt.Errorf("%s: %w", p, err))
	}
	return joined
}

// verify repeats a check for each partition until it succeeds or returns a wrong result.
func (f *fixture) verify(partitions []*partition, check func(*partition) error) failures {
	failed, pending := failures{}, slices.Clone(partitions)
	pass := func(context.Context) error {
		var checks sync.WaitGroup
		results := make([]error, len(pending))
		for i, p := range pending {
			checks.Go(func() { results[i] = check(p) })
		}
		checks.Wait()
		for i, p := range pending {
			failed[p] = results[i]
		}
		pending = slices.DeleteFunc(pending, func(p *partition) bool { return failed[p] == nil || errors.Is(failed[p], errWrong) })
		if len(pending) > 0 {
			return failed[pending[0]]
		}
		return nil
	}
	if pass(f.ctx) != nil { // The first pass starts the repairs, so it does not count toward their timeout.
		_ = f.until(pass) // failed has the errors.
	}
	maps.DeleteFunc(failed, func(_ *partition, err error) bool { return err == nil })
	return failed
}

func (f *fixture) verifyEverywhere(topics ...*topic) error {
	return f.verify(partitionsOf(topics...), func(p *partition) error { return p.checkReplicas(f.ctx) }).err()
}

func (f *fixture) verifyOn(id int32, topics ...*topic) error {
	return f.verify(partitionsOf(topics...), func(p *partition) error { return p.on(id).checkReads(f.ctx) }).err()
}
