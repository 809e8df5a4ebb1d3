package consumer

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/assignor"
	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// reconciler is one reconciliation step of a member (CurrentAssignmentBuilder). A member must first revoke the partitions that are not in its target, and
// receives new partitions only after that.
type reconciler struct {
	g      *Group
	m      *Member
	target []assignor.Topic
	topics *kind.Topics
	// owned lists the partitions that the member reports as owned. It is nil if the member did not report them.
	owned []kmsg.ConsumerGroupHeartbeatRequestTopic
}

// reconcile advances a member toward its target and writes its new state. changed reports whether the member's subscription has changed.
func (g *Group) reconcile(t *kind.Turn, m *Member, changed bool, owned []kmsg.ConsumerGroupHeartbeatRequestTopic) *Member {
	if !changed && m.reconciled(g.target.Epoch) {
		return m
	}
	s := reconciler{g: g, m: m, target: ordered(g.target.Of.Find(m.ID)), owned: owned, topics: t.Topics}
	next := s.next(changed)
	if next.sameAssignment(m) {
		return m
	}
	t.Write(kind.Key{Type: typeCurrent, Group: g.id, Part: m.ID}, next.current())
	if next.Classic == nil { // classic members are covered by the join and sync timers
		if next.State == Unrevoked {
			t.SetTimer(RebalanceTimer, m.ID, next.RebalanceTimeoutMs)
		} else {
			t.StopTimer(RebalanceTimer, m.ID)
		}
	}
	return g.member(m.ID)
}

// waitingMembers returns the number of members that are waiting for the same thing as m: the next target assignment, an expression lookup, or a partition
// transfer. It returns 0 if m is fully reconciled.
func (g *Group) waitingMembers(m *Member) int {
	switch e := m.expression(); {
	case g.target.Epoch < g.epoch, e != "" && !g.resolved.Has(e):
		return g.members.Len()
	case m.State != Stable:
		return g.unreconciled
	}
	return 0
}

// subscribes reports whether the member subscribes to a topic by name or through a resolved expression.
func (s *reconciler) subscribes(id kafka.TopicID) bool {
	topic := s.topics.Topic(id)
	if topic == nil {
		return false
	}
	if has(s.m.Topics, topic.Name) {
		return true
	}
	e := s.g.resolved.Find(s.m.expression())
	return e != nil && has(e.Topics, topic.Name)
}

func (s *reconciler) next(changed bool) *Member {
	switch {
	case s.m.State == Stable && s.m.Epoch == s.g.target.Epoch, s.m.State == Unrevoked && s.owns(s.m.Revoking):
		if changed {
			return s.shrink()
		}
		return s.m
	default:
		return s.advance()
	}
}

// owns reports whether the member still owns any of the partitions. A member that did not report its partitions is assumed to own them.
func (s *reconciler) owns(list []Held) bool {
	return s.owned == nil || slices.ContainsFunc(s.owned, func(topic kmsg.ConsumerGroupHeartbeatRequestTopic) bool {
		h := heldOf(list, topic.TopicID)
		return slices.ContainsFunc(topic.Partitions, func(n int32) bool { return has(h.Partitions, n) })
	})
}

// shrink revokes the topics that the member no longer subscribes to.
func (s *reconciler) shrink() *Member {
	next := *s.m
	next.Assigned = nil
	for _, h := range s.m.Assigned {
		if s.subscribes(h.ID) {
			next.Assigned = append(next.Assigned, h)
		} else {
			next.Revoking = withPartitions(next.Revoking, h)
		}
	}
	if len(next.Assigned) == len(s.m.Assigned) {
		return s.m
	}
	if s.owns(next.Revoking) {
		next.State = Unrevoked
	} else {
		next.Revoking = s.m.Revoking // the member has already released them
	}
	next.SetEpoch(s.m.Epoch)
	return &next
}

// withPartitions returns a copy of list with more partitions added.
func withPartitions(list []Held, more Held) []Held {
	i, found := slices.BinarySearchFunc(list, more.ID, func(h Held, id kafka.TopicID) int { return h.ID.Compare(id) })
	if !found {
		return slices.Insert(slices.Clone(list), i, more)
	}
	list = slices.Clone(list)
	list[i] = Held{
		ID: more.ID, Partitions: slices.Concat(list[i].Partitions, more.Partitions), Epochs: slices.Concat(list[i].Epochs, more.Epochs),
	}.sorted()
	return list
}

// advance revokes the partitions that are not in the target. Once the member has released them, advance assigns the rest of the target, except for
// partitions that other members still own.
func (s *reconciler) advance() *Member {
	next := *s.m
	next.Assigned, next.Revoking = s.split()
	if len(next.Revoking) > 0 && s.owns(next.Revoking) {
		next.State = Unrevoked
		next.SetEpoch(s.m.Epoch)
		return &next
	}
	next.Revoking, next.State = nil, Stable
	for _, t := range s.target {
		if !s.subscribes(t.ID) {
			continue
		}
		kept, revoking := heldOf(next.Assigned, t.ID), heldOf(s.m.Revoking, t.ID)
		added := Held{ID: t.ID}
		for _, n := range t.Partitions {
			switch {
			case has(kept.Partitions, n):
			case s.g.isOwned(t.ID, n) && !has(revoking.Partitions, n) && !planted.Is(planted.AssignUnrevoked):
				next.State = Unreleased
			default:
				added.Partitions, added.Epochs = append(added.Partitions, n), append(added.Epochs, s.g.target.Epoch)
			}
		}
		if len(added.Partitions) > 0 {
			next.Assigned = withPartitions(next.Assigned, added)
		}
	}
	next.SetEpoch(s.g.target.Epoch)
	return &next
}

// split divides the member's partitions into those that it keeps and those that it must revoke.
func (s *reconciler) split() (keeps, revokes []Held) {
	for _, h := range s.m.Assigned {
		var target []int32
		if i := slices.IndexFunc(s.target, func(t assignor.Topic) bool { return t.ID == h.ID }); i >= 0 && s.subscribes(h.ID) {
			target = s.target[i].Partitions
		}
		if slices.Equal(target, h.Partitions) {
			keeps = append(keeps, h)
			continue
		}
		kept, revoked := Held{ID: h.ID}, Held{ID: h.ID}
		for i, n := range h.Partitions {
			to := &revoked
			if has(target, n) {
				to = &kept
			}
			to.Partitions, to.Epochs = append(to.Partitions, n), append(to.Epochs, h.Epochs[i])
		}
		if len(kept.Partitions) > 0 {
			keeps = append(keeps, kept)
		}
		if len(revoked.Partitions) > 0 {
			revokes = append(revokes, revoked)
		}
	}
	return keeps, revokes
}

// has reports whether a sorted list contains v.
func has[T cmp.Ordered](list []T, v T) bool {
	_, ok := slices.BinarySearch(list, v)
	return ok
}
