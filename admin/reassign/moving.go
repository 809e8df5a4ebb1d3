package reassign

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
	"kvorum/internal/clock"
)

// Moving is a reassignment in progress.
type Moving struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Replicas lists the target replicas, followed by the replicas that are removed on completion.
	Replicas []int32 `json:"replicas"`
	Adding   []int32 `json:"adding"`
	Removing []int32 `json:"removing"`
	// Measure sets the remaining fields. CaughtUp lists the added replicas that are in sync. Bytes is the total that the added replicas must fetch, and
	// Copied is the part that they have. Both are -1 if unknown.
	CaughtUp []int32 `json:"caught_up"`
	Bytes    int64   `json:"bytes"`
	Copied   int64   `json:"copied_bytes"`
}

// Before returns the original replicas, which remain if the reassignment is canceled.
func (m Moving) Before() []int32 { return topicpart.Without(m.Replicas, m.Adding) }

// Move returns the reassignment as a Move.
func (m Moving) Move() Move {
	return Move{Topic: m.Topic, Partition: m.Partition, From: m.Before(), To: topicpart.Without(m.Replicas, m.Removing), Bytes: -1}
}

// Moves returns the reassignments in progress, sorted by topic and partition.
func Moves(ctx context.Context, cl connection.Cluster) ([]Moving, error) {
	c := conn.Of(cl)
	ctx, cancel := c.Within(ctx)
	defer cancel()
	return conn.Forward(ctx, c, ListMoves)
}

// ListMoves is like Moves for any franz-go client. It does not use kadm's ListPartitionReassignments, which sends no request if no topic is
// given.
func ListMoves(ctx context.Context, client kmsg.Requestor) ([]Moving, error) {
	resp, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("list reassignments: %w", err)
	}
	moving := []Moving{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			moving = append(moving, Moving{
				Topic: t.Topic, Partition: p.Partition, Replicas: p.Replicas, Adding: p.AddingReplicas, Removing: p.RemovingReplicas,
				CaughtUp: []int32{}, Bytes: -1, Copied: -1,
			})
		}
	}
	slices.SortFunc(moving, func(a, b Moving) int {
		if n := strings.Compare(a.Topic, b.Topic); n != 0 {
			return n
		}
		return int(a.Partition - b.Partition)
	})
	return moving, nil
}

// metadataAfterMoves returns metadata that is at least as recent as an earlier result of Moves. The controller lists the reassignments, and a broker that
// has not applied the end of one still reports both the old and the new replicas. A plan would take their number for the replication factor.
//
// The wait is limited, and Apache Kafka's brokers do not support it.
func metadataAfterMoves(ctx context.Context, c *conn.Cluster) (kadm.Metadata, error) {
	_, _ = cluster.AwaitApplied(ctx, c) // A broker that fails or stays behind must not prevent its own drain.
	return c.Metadata(ctx)
}

// MovesOf returns the reassignments of the given topics with their progress. An empty topics means all topics.
func MovesOf(ctx context.Context, cl connection.Cluster, topics []string) ([]Moving, error) {
	c := throttlerOf(cl)
	if err := c.CheckTopics(ctx, topics); err != nil {
		return nil, err
	}
	moving, err := Moves(ctx, c.Cluster)
	if err != nil {
		return nil, err
	}
	if len(topics) > 0 {
		moving = slices.DeleteFunc(moving, func(m Moving) bool { return !slices.Contains(topics, m.Topic) })
	}
	if _, err := c.noteThrottled(ctx, moving); err != nil {
		return nil, err
	}
	return moving, Measure(ctx, c.Cluster, moving)
}

// Measure sets the progress fields of each reassignment.
func Measure(ctx context.Context, cl connection.Cluster, moving []Moving) error {
	c := conn.Of(cl)
	if len(moving) == 0 {
		return nil // an empty list would request all topics
	}
	var set kadm.TopicsSet
	for _, m := range moving {
		set.Add(m.Topic, m.Partition)
	}
	within, cancel := c.Within(ctx)
	defer cancel()
	topics, err := c.Admin.ListTopics(within, set.Topics()...)
	if err != nil {
		return fmt.Errorf("fetch metadata for the topics being reassigned: %w", err)
	}
	sizes := sizes(ctx, c, set)
	for i := range moving {
		m := &moving[i]
		m.measure(topics[m.Topic].Partitions[m.Partition], sizes[topicpart.Key{Topic: m.Topic, Partition: m.Partition}])
	}
	return nil
}

// measure compares the size of the added replicas with the leader's size or, if that is unknown, with the largest original replica.
func (m *Moving) measure(p kadm.PartitionDetail, sizes map[int32]int64) {
	full, known := sizes[p.Leader]
	if !known {
		for _, id := range m.Before() {
			if size, ok := sizes[id]; ok {
				full, known = max(full, size), true
			}
		}
	}
	m.CaughtUp = []int32{}
	var copied int64
	for _, id := range m.Adding {
		if slices.Contains(p.ISR, id) {
			m.CaughtUp = append(m.CaughtUp, id)
			copied += full
		} else {
			copied += min(sizes[id], full)
		}
	}
	if known {
		m.Bytes, m.Copied = full*int64(len(m.Adding)), copied
	}
}

// CancelMoves cancels reassignments, so the partitions keep their original replicas. If one of them has been superseded by another reassignment,
// CancelMoves returns ErrOvertaken and cancels nothing more, including the rest of the same request.
func CancelMoves(ctx context.Context, cl connection.Cluster, moving []Moving) error {
	c := conn.Of(cl)
	for some := range slices.Chunk(moving, movesPerRequest) {
		if err := replaced(ctx, c, some); err != nil {
			return err
		}
		var req kadm.AlterPartitionAssignmentsReq
		for _, m := range some {
			req.CancelAssign(m.Topic, m.Partition)
		}
		if err := reassign(ctx, c, req); err != nil {
			return err
		}
	}
	return nil
}

// Undone returns the finished moves that did not end as planned, because they were canceled or superseded. From holds the actual replicas. None of
// the moves may be in progress. Brokers learn of a completed reassignment after the controller, so Undone waits for them before it reports a difference.
func Undone(ctx context.Context, cl connection.Cluster, moves []Move) ([]Move, error) {
	c := conn.Of(cl)
	const timeout = 2 * time.Second // for Apache Kafka's brokers, which metadataAfterMoves cannot wait for
	m, err := c.Metadata(ctx)
	if err == nil && len(differing(m, moves)) > 0 {
		m, err = metadataAfterMoves(ctx, c)
	}
	for deadline := time.Now().Add(timeout); err == nil; m, err = c.Metadata(ctx) {
		if undone := differing(m, moves); len(undone) == 0 || time.Now().After(deadline) {
			return undone, nil
		}
		if !clock.Sleep(ctx, 200*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
	return nil, err
}

// differing returns the moves whose partitions do not have the planned replicas, with the actual ones in From.
func differing(m kadm.Metadata, moves []Move) []Move {
	found := []Move{}
	for _, one := range moves {
		if one.From = m.Topics[one.Topic].Partitions[one.Partition].Replicas; !slices.Equal(one.From, one.To) {
			found = append(found, one)
		}
	}
	return found
}

func partitionsOf(moves []Move) kadm.TopicsSet {
	var set kadm.TopicsSet
	for _, m := range moves {
		set.Add(m.Topic, m.Partition)
	}
	return set
}

// sizesTimeout is the timeout for fetching partition sizes. Sizes are informational and not worth waiting for an unresponsive broker.
const sizesTimeout = 3 * time.Second

// sizes returns the size in bytes of each replica, by partition and broker. It omits brokers that do not respond.
func sizes(ctx context.Context, c *conn.Cluster, set kadm.TopicsSet) map[topicpart.Key]map[int32]int64 {
	found := map[topicpart.Key]map[int32]int64{}
	if len(set) == 0 {
		return found // an empty set would request all partitions
	}
	ctx, cancel := context.WithTimeout(ctx, min(c.Access.Timeout, sizesTimeout))
	defer cancel()
	all, _ := c.Admin.DescribeAllLogDirs(ctx, set) // an error only means that some brokers are missing
	all.Each(func(d kadm.DescribedLogDir) {
		d.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			at := topicpart.Key{Topic: p.Topic, Partition: p.Partition}
			if p.IsFuture {
				return // a future replica in another directory of the same broker
			}
			if found[at] == nil {
				found[at] = map[int32]int64{}
			}
			found[at][d.Broker] = p.Size
		})
	})
	return found
}

// checkNotMoving returns an error if a partition that has selects is being reassigned.
func checkNotMoving(moving []Moving, has func(topic string, partition int32) bool) error {
	for _, m := range moving {
		if has(m.Topic, m.Partition) {
			return advice.Errorf(advice.EndMoves, "%s-%d is being reassigned: wait for the reassignment to finish, or cancel it", m.Topic, m.Partition)
		}
	}
	return nil
}
