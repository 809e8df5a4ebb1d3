package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/clock"
	"kvorum/internal/sorting"
)

// Moving is a partition that is being moved.
type Moving struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Replicas are those that it shall have, and behind them those that go at the end.
	Replicas []int32 `json:"replicas"`
	Adding   []int32 `json:"adding"`
	Removing []int32 `json:"removing"`
	// What follows is filled in by Measure. CaughtUp are the added replicas that are in
	// sync; Bytes is what all added ones have to fetch, Copied what they have of it, and
	// both are -1 while that is not known.
	CaughtUp []int32 `json:"caught_up"`
	Bytes    int64   `json:"bytes"`
	Copied   int64   `json:"copied_bytes"`
}

// Before are the replicas without those that are added: what a cancelled move leaves.
func (m Moving) Before() []int32 { return without(m.Replicas, m.Adding) }

// Move is the move that is under way.
func (m Moving) Move() Move {
	return Move{Topic: m.Topic, Partition: m.Partition, From: m.Before(), To: without(m.Replicas, m.Removing), Bytes: -1}
}

func without(ids, those []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return slices.Contains(those, id) })
}

// Moves lists the moves under way, by topic and partition.
func (c *Cluster) Moves(ctx context.Context) ([]Moving, error) {
	ctx, cancel := c.within(ctx)
	defer cancel()
	return ListMoves(ctx, c.client)
}

// ListMoves is Moves by any client. The request is made here because kadm's
// ListPartitionReassignments asks nobody when no topic is named.
func ListMoves(ctx context.Context, client *kgo.Client) ([]Moving, error) {
	resp, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("list the moves under way: %w", err)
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
	sorting.By(moving, func(a, b Moving) int {
		if n := strings.Compare(a.Topic, b.Topic); n != 0 {
			return n
		}
		return int(a.Partition - b.Partition)
	})
	return moving, nil
}

// MovesOf lists the moves of topics, none for all, and how far they are.
func (c *Cluster) MovesOf(ctx context.Context, topics []string) ([]Moving, error) {
	if err := c.known(ctx, topics); err != nil {
		return nil, err
	}
	moving, err := c.Moves(ctx)
	if err != nil {
		return nil, err
	}
	if len(topics) > 0 {
		moving = slices.DeleteFunc(moving, func(m Moving) bool { return !slices.Contains(topics, m.Topic) })
	}
	if _, err := c.noteThrottled(ctx, moving); err != nil {
		return nil, err
	}
	return moving, c.Measure(ctx, moving)
}

// Measure fills in how far the moves are.
func (c *Cluster) Measure(ctx context.Context, moving []Moving) error {
	if len(moving) == 0 {
		return nil // no name would mean all topics
	}
	var set kadm.TopicsSet
	for _, m := range moving {
		set.Add(m.Topic, m.Partition)
	}
	within, cancel := c.within(ctx)
	defer cancel()
	topics, err := c.admin.ListTopics(within, set.Topics()...)
	if err != nil {
		return fmt.Errorf("read the metadata of the topics that move: %w", err)
	}
	sizes := c.sizes(ctx, set)
	for i := range moving {
		m := &moving[i]
		m.measure(topics[m.Topic].Partitions[m.Partition], sizes[place{m.Topic, m.Partition}])
	}
	return nil
}

// measure compares the added replicas with the leader's, or with the largest one where
// the leader's is not known.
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

// CancelMoves takes moves back; the partitions keep the replicas they had. Where another
// move has taken the place of one of them it is ErrOvertaken, and none of its step is
// taken back.
func (c *Cluster) CancelMoves(ctx context.Context, moving []Moving) error {
	for some := range slices.Chunk(moving, movesPerRequest) {
		if err := c.replaced(ctx, some); err != nil {
			return err
		}
		var req kadm.AlterPartitionAssignmentsReq
		for _, m := range some {
			req.CancelAssign(m.Topic, m.Partition)
		}
		if err := c.reassign(ctx, req); err != nil {
			return err
		}
	}
	return nil
}

// Undone are those of the moves, none of which is under way, that did not end as
// planned: somebody has cancelled them or has given the partition other replicas, which
// are in From. Brokers hear of the end of a move a moment after the controllers, so they
// are asked again for a while.
func (c *Cluster) Undone(ctx context.Context, moves []Move) ([]Move, error) {
	const patience = 2 * time.Second
	for deadline := time.Now().Add(patience); ; {
		m, err := c.metadata(ctx)
		if err != nil {
			return nil, err
		}
		undone := []Move{}
		for _, one := range moves {
			if one.From = m.Topics[one.Topic].Partitions[one.Partition].Replicas; !slices.Equal(one.From, one.To) {
				undone = append(undone, one)
			}
		}
		if len(undone) == 0 || time.Now().After(deadline) {
			return undone, nil
		}
		if !clock.Rest(ctx, 200*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
}

// place names a partition.
type place struct {
	topic     string
	partition int32
}

func partitionsOf(moves []Move) kadm.TopicsSet {
	var set kadm.TopicsSet
	for _, m := range moves {
		set.Add(m.Topic, m.Partition)
	}
	return set
}

// sizesPatience bounds the wait for sizes: they are good to know, and no reason to
// wait for a broker that does not answer.
const sizesPatience = 3 * time.Second

// sizes are the bytes of partitions' replicas by broker. Those of brokers that do not
// answer are missing.
func (c *Cluster) sizes(ctx context.Context, set kadm.TopicsSet) map[place]map[int32]int64 {
	found := map[place]map[int32]int64{}
	if len(set) == 0 {
		return found // an empty set would mean all partitions
	}
	ctx, cancel := context.WithTimeout(ctx, min(c.access.Timeout, sizesPatience))
	defer cancel()
	all, _ := c.admin.DescribeAllLogDirs(ctx, set) // the error is of brokers that are missing
	all.Each(func(d kadm.DescribedLogDir) {
		d.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			at := place{p.Topic, p.Partition}
			if p.IsFuture {
				return // a copy in another directory of the same broker
			}
			if found[at] == nil {
				found[at] = map[int32]int64{}
			}
			found[at][d.Broker] = p.Size
		})
	})
	return found
}

// refuseMoving is an error if one of the partitions is being moved.
func refuseMoving(moving []Moving, has func(topic string, partition int32) bool) error {
	for _, m := range moving {
		if has(m.Topic, m.Partition) {
			return advise(EndMoves, "%s-%d is being moved: wait for it, or take it back", m.Topic, m.Partition)
		}
	}
	return nil
}
