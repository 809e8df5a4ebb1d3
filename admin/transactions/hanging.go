package transactions

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/advice"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawgroups"
	"kvorum/admin/internal/topicpart"
	"kvorum/internal/kafka"
)

// Hanging is a transaction that is open in a partition but unknown to its coordinator, so it never ends on its own. Consumers with
// read_committed isolation cannot advance past its first record.
type Hanging struct {
	Topic         string `json:"topic"`
	Partition     int32  `json:"partition"`
	StartOffset   int64  `json:"start_offset"`
	ProducerID    int64  `json:"producer_id"`
	ProducerEpoch int16  `json:"producer_epoch"`
	// CoordinatorEpoch is the coordinator epoch of the producer's last marker in the partition, or -1 if there is none.
	CoordinatorEpoch int32 `json:"coordinator_epoch"`
	// LastWriteMs is the time of the producer's last write, in Unix milliseconds.
	LastWriteMs int64 `json:"last_write_ms"`
	// Groups counts the consumer groups that have not read past the start of the transaction, or is -1 if unknown.
	Groups int `json:"groups"`
}

// written identifies a producer and a partition that it has written to.
type written struct {
	producer int64
	topicpart.Key
}

func (t *Hanging) written() written {
	return written{t.ProducerID, topicpart.Key{Topic: t.Topic, Partition: t.Partition}}
}

// FindHanging finds the hanging transactions in the given topics, or in all topics if none is given. It queries the partitions both before
// and after the coordinators, so a transaction that ends in between is not reported.
//
// Coordinators omit transactional IDs that the caller may not describe, so those transactions appear to hang. If some partitions cannot be queried,
// FindHanging returns the results for the others together with an error.
func FindHanging(ctx context.Context, cl connection.Cluster, topics ...string) ([]Hanging, error) {
	c := conn.Of(cl)
	partitions, err := candidates(ctx, c, topics)
	if err != nil {
		return nil, err
	}
	open, queryErr := ListOpen(ctx, c, partitions)
	coordinated, err := coordinated(ctx, c, open)
	if err != nil {
		return nil, err
	}
	suspects := slices.DeleteFunc(open, func(t Hanging) bool { return coordinated[t.written()] })
	if len(suspects) == 0 {
		return suspects, queryErr
	}
	var suspectPartitions kadm.TopicsSet
	for _, t := range suspects {
		suspectPartitions.Add(t.Topic, t.Partition)
	}
	still, err := ListOpen(ctx, c, suspectPartitions)
	hanging := slices.DeleteFunc(suspects, func(t Hanging) bool {
		return !slices.ContainsFunc(still, func(s Hanging) bool {
			return s.written() == t.written() && s.StartOffset == t.StartOffset
		})
	})
	countGroups(ctx, c, hanging)
	return hanging, errors.Join(queryErr, err)
}

// ListOpen returns the open transactions that the leaders of the given partitions report.
//
// Unstable: ListOpen is exported only for kvorum's own packages.
func ListOpen(ctx context.Context, c *conn.Cluster, in kadm.TopicsSet) ([]Hanging, error) {
	open := []Hanging{}
	if len(in) == 0 {
		return open, nil // an empty set would request all partitions
	}
	ctx, cancel := c.Within(ctx)
	defer cancel()
	described, err := c.Admin.DescribeProducers(ctx, in)
	if err != nil {
		err = fmt.Errorf("describe open transactions%s: %w", inUndescribed(in, described), err)
	}
	for _, p := range described.SortedPartitions() {
		if p.Err != nil {
			err = errors.Join(err, fmt.Errorf("describe open transactions in %s-%d: %w", p.Topic, p.Partition, p.Err))
		}
		for _, t := range p.ActiveProducers.Sorted() {
			if t.CurrentTxnStartOffset >= 0 {
				open = append(open, Hanging{
					Topic: t.Topic, Partition: t.Partition, StartOffset: t.CurrentTxnStartOffset, ProducerID: t.ProducerID,
					ProducerEpoch: t.ProducerEpoch, LastWriteMs: t.LastTimestamp, CoordinatorEpoch: t.CoordinatorEpoch,
				})
			}
		}
	}
	return open, err
}

// inUndescribed names the requested partitions that have no result, as in " in orders-0 and 2 more". It returns "" if there are none.
func inUndescribed(requested kadm.TopicsSet, described kadm.DescribedProducersTopics) string {
	var names []string
	requested.Each(func(topic string, partition int32) {
		if _, ok := described[topic].Partitions[partition]; !ok {
			names = append(names, topicpart.Name(topic, partition))
		}
	})
	switch len(names) {
	case 0:
		return ""
	case 1:
		return " in " + names[0]
	}
	return fmt.Sprintf(" in %s and %d more", slices.Min(names), len(names)-1)
}

// coordinated returns the producer and partition pairs that the coordinators know, for the producers in open.
func coordinated(ctx context.Context, c *conn.Cluster, open []Hanging) (map[written]bool, error) {
	known := map[written]bool{}
	if len(open) == 0 {
		return known, nil // an empty filter would list all producers
	}
	var producers []int64
	for _, t := range open {
		producers = append(producers, t.ProducerID)
	}
	slices.Sort(producers)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	listed, err := listTransactions(ctx, c, slices.Compact(producers), nil)
	if err == nil { // Without this check, the transactions of an offline coordinator would count as hanging.
		err = c.RequireCoordinators(ctx, kafka.TransactionsTopic)
	}
	if err != nil {
		return nil, fmt.Errorf("list transactions: %w", err)
	}
	if len(listed) == 0 {
		return known, nil
	}
	described, err := describeTransactions(ctx, c, listed.TransactionalIDs())
	if err != nil {
		return nil, fmt.Errorf("describe transactions: %w", err)
	}
	for _, t := range described {
		if t.Err != nil && !errors.Is(t.Err, kerr.TransactionalIDNotFound) {
			return nil, fmt.Errorf("describe transactional ID %s: %w", t.TxnID, t.Err)
		}
		t.Topics.Each(func(topic string, p int32) {
			known[written{t.ProducerID, topicpart.Key{Topic: topic, Partition: p}}] = true
		})
	}
	return known, nil
}

// countGroups counts the groups that each transaction blocks.
func countGroups(ctx context.Context, c *conn.Cluster, hanging []Hanging) {
	if len(hanging) == 0 {
		return
	}
	ctx, cancel := c.Within(ctx)
	defer cancel()
	listed, err := rawgroups.ListReachable(ctx, c)
	var offsets kadm.FetchOffsetsResponses
	if err == nil {
		offsets = rawgroups.OffsetsOf(ctx, c, listed.Groups()...)
	}
	for _, g := range offsets {
		err = errors.Join(err, g.Err)
	}
	for i := range hanging {
		t := &hanging[i]
		if err != nil {
			t.Groups = -1
			continue
		}
		for _, g := range offsets {
			if o, ok := g.Fetched.Lookup(t.Topic, t.Partition); ok && o.At >= 0 && o.At <= t.StartOffset {
				t.Groups++
			}
		}
	}
}

// HangingAt returns the hanging transaction that starts at an offset of a partition.
func HangingAt(ctx context.Context, c connection.Cluster, topic string, partition int32, start int64) (Hanging, error) {
	all, err := FindHanging(ctx, c, topic)
	for _, t := range all {
		if t.Partition == partition && t.StartOffset == start {
			return t, nil
		}
	}
	if err == nil {
		err = advice.Errorf(advice.FindHanging, "no hanging transaction starts at offset %d of %s-%d", start, topic, partition)
	}
	return Hanging{}, err
}

// Abort returns the marker that aborts the transaction. It does not write the marker.
func (t *Hanging) Abort() kadm.TxnMarkers {
	var in kadm.TopicsSet
	in.Add(t.Topic, t.Partition)
	return kadm.TxnMarkers{ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch, CoordinatorEpoch: t.CoordinatorEpoch, Topics: in}
}

// AbortHanging aborts a hanging transaction by writing an abort marker to its partition.
func AbortHanging(ctx context.Context, c connection.Cluster, t Hanging) error {
	if err := WriteMarker(ctx, conn.Of(c), t.Abort()); err != nil {
		return fmt.Errorf("abort the transaction at offset %d of %s-%d: %w", t.StartOffset, t.Topic, t.Partition, err)
	}
	return nil
}
