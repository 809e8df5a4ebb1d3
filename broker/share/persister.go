package share

import (
	"context"

	sharestate "kvorum/broker/coordinator/share/core"
	"kvorum/broker/share/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Coordinators implements Persister with the cluster's share coordinators.
type Coordinators struct {
	// Client locates the coordinators and retries for a limited time (persister.Client).
	Client interface {
		Ask(context.Context, []sharestate.Op) []sharestate.Result
	}
}

var _ Persister = Coordinators{}

// Read implements Persister.
func (c Coordinators) Read(ctx context.Context, k Key, leader kafka.LeaderEpoch) (State, error) {
	a, err := c.call(ctx, sharestate.Op{Type: sharestate.Read, Part: k.part(), LeaderEpoch: int32(leader)})
	s := State{Epoch: a.StateEpoch, Writer: a.Writer, Stored: core.Stored{Start: a.Start, Done: a.Complete}}
	for _, b := range a.Batches {
		s.Batches = append(s.Batches, core.Batch{
			Range: core.Range{First: b.First, Last: b.Last}, State: core.State(b.State), Deliveries: b.Deliveries,
		})
	}
	return s, err
}

// Write implements Persister.
func (c Coordinators) Write(ctx context.Context, k Key, leader kafka.LeaderEpoch, s State) error {
	q := sharestate.Op{
		Type: sharestate.Write, Part: k.part(), LeaderEpoch: int32(leader), StateEpoch: s.Epoch, Start: s.Start, Complete: s.Done,
		Batches: make([]sharestate.Batch, len(s.Batches)), Writer: s.Writer,
	}
	for i, b := range s.Batches {
		q.Batches[i] = sharestate.Batch{First: b.First, Last: b.Last, State: int8(b.State), Deliveries: b.Deliveries}
	}
	_, err := c.call(ctx, q)
	return err
}

// Reset implements Persister.
func (c Coordinators) Reset(ctx context.Context, k Key, stateEpoch int32, start kafka.Offset) error {
	_, err := c.call(ctx, sharestate.Op{Type: sharestate.Initialize, Part: k.part(), StateEpoch: stateEpoch, Start: start})
	return err
}

func (k Key) part() sharestate.Part {
	return sharestate.Part{Group: k.Group, Topic: k.Topic, Partition: int32(k.Partition)}
}

// call runs one operation and converts its error to the error that members receive (SharePartition.fetchPersisterError).
func (c Coordinators) call(ctx context.Context, q sharestate.Op) (sharestate.Result, error) {
	a := c.Client.Ask(ctx, []sharestate.Op{q})[0]
	switch code := errcode.CodeOf(a.Err); code {
	case errcode.None, errcode.GroupIDNotFound, errcode.UnknownTopicOrPartition:
		return a, a.Err
	case errcode.NotCoordinator, errcode.CoordinatorNotAvailable, errcode.CoordinatorLoadInProgress:
		return a, errcode.New(errcode.CoordinatorNotAvailable, "share coordinator is not available")
	case errcode.FencedLeaderEpoch, errcode.FencedStateEpoch:
		return a, errcode.New(errcode.NotLeaderOrFollower, "share coordinator has a later leader epoch or state epoch: %v", a.Err)
	default:
		return a, errcode.New(errcode.UnknownServerError, "share coordinator rejected the request: %v", a.Err)
	}
}
