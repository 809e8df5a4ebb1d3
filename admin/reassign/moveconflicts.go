package reassign

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/advice"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/topicpart"
	"kvorum/internal/clock"
)

// A reassignment plan is applied in steps, and other clients may change the same partitions between planning and each step. Each step therefore
// checks the partitions again. It starts nothing if they differ from the state that the plan saw or that its earlier steps produced.

// propagationWait is how long that check waits for brokers to catch up with the controller's latest changes.
const propagationWait = 2 * time.Second

// Continue starts the first n moves of later, which holds the moves of plan that have not started. If another client has changed one of those
// partitions, or a partition whose move has already started, Continue starts nothing and returns an error that wraps ErrOvertaken. The error
// describes the planned and the actual state.
func Continue(ctx context.Context, cl connection.Cluster, plan, later []Move, n int) error {
	c := throttlerOf(cl)
	waiting := map[topicpart.Key]bool{}
	for _, m := range later {
		waiting[topicpart.Key{Topic: m.Topic, Partition: m.Partition}] = true
	}
	begun := slices.DeleteFunc(slices.Clone(plan), func(m Move) bool { return waiting[topicpart.Key{Topic: m.Topic, Partition: m.Partition}] })
	return c.begin(ctx, later[:n], begun)
}

// overtaken returns an error if partitions differ from what a plan expects. next holds the moves that are about to start, and begun holds the moves
// that have started or finished.
func overtaken(ctx context.Context, c *conn.Cluster, next, begun []Move) error {
	for deadline := time.Now().Add(propagationWait); ; {
		now, err := readReplicaState(ctx, c, append(slices.Clone(next), begun...))
		if err != nil {
			return err
		}
		err = now.compare(next, begun)
		if err == nil || time.Now().After(deadline) {
			return err
		}
		if !clock.Sleep(ctx, 100*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// replicaState holds the current replicas of partitions and the reassignments in progress.
type replicaState struct {
	replicas map[topicpart.Key][]int32
	moving   map[topicpart.Key]Move
	used     map[int32]bool // brokers that have replicas
}

// readReplicaState reads the reassignments from the controller and the current replicas from a broker.
func readReplicaState(ctx context.Context, c *conn.Cluster, moves []Move) (*replicaState, error) {
	a := &replicaState{replicas: map[topicpart.Key][]int32{}, moving: map[topicpart.Key]Move{}, used: map[int32]bool{}}
	moving, err := Moves(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, m := range moving {
		a.moving[topicpart.Key{Topic: m.Topic, Partition: m.Partition}] = m.Move()
	}
	req := kmsg.NewPtrMetadataRequest() // bypasses kadm, whose metadata may be cached
	if !slices.ContainsFunc(moves, func(m Move) bool { return m.seen != nil }) {
		for _, topic := range partitionsOf(moves).Topics() {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: kmsg.StringPtr(topic)})
		}
	}
	ctx, cancel := c.Within(ctx)
	defer cancel()
	resp, err := req.RequestWith(ctx, c.Client)
	if err != nil {
		return nil, fmt.Errorf("fetch metadata for the partitions to reassign: %w", err)
	}
	return a, a.addReplicas(resp)
}

// addReplicas records the replicas of each partition. A deleted topic has none.
func (a *replicaState) addReplicas(resp *kmsg.MetadataResponse) error {
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return fmt.Errorf("fetch metadata for topic %s before reassigning it: %w", conn.OrEmpty(t.Topic), err)
		}
		for _, p := range t.Partitions {
			a.replicas[topicpart.Key{Topic: conn.OrEmpty(t.Topic), Partition: p.Partition}] = p.Replicas
			for _, r := range p.Replicas {
				a.used[r] = true
			}
		}
	}
	return nil
}

// compare returns an error that describes the first difference from the plan.
func (a *replicaState) compare(next, begun []Move) error {
	for _, m := range next {
		if err := a.planned(m, begun); err != nil {
			return err
		}
	}
	for _, m := range begun {
		at := topicpart.Key{Topic: m.Topic, Partition: m.Partition}
		now := a.replicas[at]
		if under, moves := a.moving[at]; moves {
			now = under.To
		}
		// A broker that has not seen the reassignment complete still reports the target replicas followed by the replicas being removed.
		if !slices.Equal(now, m.To) && !slices.Equal(now, slices.Concat(m.To, topicpart.Without(m.From, m.To))) {
			return changed(m, "which this plan reassigned to %s, %s", topicpart.IDList(m.To), a.describe(at))
		}
	}
	return nil
}

// planned checks a partition against the state that the plan saw.
func (a *replicaState) planned(m Move, begun []Move) error {
	at := topicpart.Key{Topic: m.Topic, Partition: m.Partition}
	under, moves := a.moving[at]
	was := "which at planning time was on " + topicpart.IDList(m.From)
	switch {
	case m.From == nil: // built by the caller, so there is no earlier state
		return nil
	case m.Replaces != nil:
		was += " and moving to " + topicpart.IDList(m.Replaces)
		if moves && slices.Equal(under.To, m.Replaces) || !moves && (slices.Equal(a.replicas[at], m.From) || slices.Equal(a.replicas[at], m.Replaces)) {
			return m.seen.checkNotDrained(m, a.used, begun)
		}
	case moves && slices.Equal(under.To, m.To), !moves && (slices.Equal(a.replicas[at], m.From) || slices.Equal(a.replicas[at], m.To)):
		return m.seen.checkNotDrained(m, a.used, begun)
	}
	return changed(m, "%s, %s", was, a.describe(at))
}

func (a *replicaState) describe(at topicpart.Key) string {
	if under, ok := a.moving[at]; ok {
		return fmt.Sprintf("is now being reassigned from %s to %s", topicpart.IDList(under.From), topicpart.IDList(under.To))
	}
	if len(a.replicas[at]) == 0 {
		return "no longer exists"
	}
	return "is now on " + topicpart.IDList(a.replicas[at])
}

// ErrOvertaken is wrapped by the error of a step whose plan is out of date.
var ErrOvertaken = advice.Errorf(advice.ShowMoves,
	"the plan is out of date because of a concurrent change, so its remaining steps were not applied: check the current state and plan again")

func changed(m Move, format string, args ...any) error {
	return fmt.Errorf("%s-%d, %s: %w", m.Topic, m.Partition, fmt.Sprintf(format, args...), ErrOvertaken)
}

// replaced returns an error if one of the seen reassignments has been superseded by another. It skips entries without replicas, which were never
// observed, and finished reassignments, whose cancellation the controller rejects.
func replaced(ctx context.Context, c *conn.Cluster, seen []Moving) error {
	moving, err := Moves(ctx, c)
	if err != nil {
		return err
	}
	a := replicaState{moving: map[topicpart.Key]Move{}}
	for _, m := range moving {
		a.moving[topicpart.Key{Topic: m.Topic, Partition: m.Partition}] = m.Move()
	}
	for _, m := range seen {
		at, was := topicpart.Key{Topic: m.Topic, Partition: m.Partition}, m.Move()
		if now, ok := a.moving[at]; ok && m.Replicas != nil && !slices.Equal(now.To, was.To) {
			return changed(was, "which was being reassigned to %s, %s", topicpart.IDList(was.To), a.describe(at))
		}
	}
	return nil
}

// planSnapshot records how many replicas each broker had at planning time.
type planSnapshot struct{ replicas map[int32]int }

func planSnapshotOf(topics kadm.TopicDetails) *planSnapshot {
	s := &planSnapshot{replicas: map[int32]int{}}
	topics.EachPartition(func(p kadm.PartitionDetail) {
		for _, r := range p.Replicas {
			s.replicas[r]++
		}
	})
	return s
}

// checkNotDrained returns an error if a move adds a replica to a broker that has been drained since planning. That broker is probably being decommissioned,
// unless the plan's own moves in begun emptied it.
func (s *planSnapshot) checkNotDrained(m Move, used map[int32]bool, begun []Move) error {
	if s == nil {
		return nil
	}
	for _, id := range m.New() {
		if !used[id] && s.replicas[id] > departures(begun, id) {
			return changed(m, "which this plan reassigns to %s, targets broker %d, which was drained after planning", topicpart.IDList(m.To), id)
		}
	}
	return nil
}

// departures returns the number of replicas that the moves take off a broker.
func departures(moves []Move, broker int32) (n int) {
	for _, m := range moves {
		if slices.Contains(m.From, broker) && !slices.Contains(m.To, broker) {
			n++
		}
	}
	return n
}
