package core

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/consumer"
	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/errcode"
)

// groupType describes a supported group type other than classic.
type groupType struct {
	name  string // as reported by ListGroups
	types []kind.Type
	make  func(id string) kind.Group
	rules func(*Config) any // for kind.World
	// classic is set if an empty group of this type converts to a classic group when a classic member joins, and if its offsets behave like a classic
	// group's offsets.
	classic bool
	// rebalances returns the rebalance counter of this group type.
	rebalances func(*Counters) *int
}

var consumers = &groupType{
	name: "Consumer", types: consumer.Types, make: consumer.New, rules: func(c *Config) any { return &c.Consumer }, classic: true,
	rebalances: func(d *Counters) *int { return &d.ConsumerRebalances },
}

// byType maps each record type to its group type. Unsupported record types map to nil.
var byType = func() (of [32]*groupType) {
	for _, p := range []*groupType{consumers, streamsGroups, shareGroups} {
		for _, t := range p.types {
			of[t] = p
		}
	}
	return of
}()

func groupTypeOf(t kind.Type) *groupType {
	if int(t) < len(byType) {
		return byType[t]
	}
	return nil
}

// firstModernTimer is the first timer kind that does not belong to classic groups. Each group type has a range of 16 kinds.
const firstModernTimer logcore.TimerKind = 16

// modernGroup is a consumer, share or streams group. Only the State that owns it may modify it. Any other State must copy it first.
type modernGroup struct {
	kind.Group
	id        string
	groupType *groupType
	owner     *owner
}

// owner is compared by address, so it must not be zero-sized.
type owner struct{ _ byte }

// modern returns the non-classic group with the given ID, or nil.
func (s *State) modern(id string) *modernGroup { return s.modernGroups.Find(id) }

// typed returns the non-classic group with the given ID if it has type G, or else nil.
func (s *State) typed[G kind.Group](id string) (g G) {
	if o := s.modern(id); o != nil {
		g, _ = o.Group.(G)
	}
	return g
}

func (s *State) consumers(id string) *consumer.Group { return s.typed[*consumer.Group](id) }

// hasClassicOffsets reports whether a non-classic group has offsets like a classic group, which members commit and which expire.
func (s *State) hasClassicOffsets(id string) bool {
	o := s.modern(id)
	return o != nil && o.groupType.classic
}

// editModern returns a modifiable version of the non-classic group with the given ID, or nil.
func (s *State) editModern(id string) *modernGroup {
	o := s.modern(id)
	if o != nil && o.owner != s.owner {
		o = &modernGroup{o.Copy(), id, o.groupType, s.owner}
		s.modernGroups.Set(id, o)
	}
	return o
}

// createModern creates a non-classic group that has no records yet.
func (s *State) createModern(id string, p *groupType) *modernGroup {
	o := &modernGroup{p.make(id), id, p, s.owner}
	s.addModern(o)
	return o
}

// addModern adds a non-classic group to the State, replacing any non-classic group with the same ID.
func (s *State) addModern(o *modernGroup) {
	s.modernGroups.Set(o.id, o)
	if !s.groups.Has(o.id) {
		s.groups.Set(o.id, newGroup(o.id, -1))
	}
}

// loadModern folds a record of a non-classic group into the State.
func (s *State) loadModern(p *groupType, key, value []byte) error {
	k, err := kind.ReadKey(key)
	if err != nil {
		return err
	}
	if err := s.fold(p, k, value); err != nil {
		return fmt.Errorf("group %q: invalid record of type %d: %w", k.Group, k.Type, err)
	}
	s.removeIfDeleted(k.Group)
	return nil
}

func (s *State) fold(p *groupType, k kind.Key, value []byte) error {
	if o := s.editModern(k.Group); o != nil && o.groupType == p {
		return o.Fold(k, value)
	}
	if value == nil {
		return nil // tombstone for a group that is already deleted
	}
	o := &modernGroup{p.make(k.Group), k.Group, p, s.owner}
	if err := o.Fold(k, value); err != nil {
		return err
	}
	s.addModern(o)
	return nil
}

// removeIfDeleted removes a non-classic group that has no records left. If the group has offsets, it remains as a group that only stores offsets.
func (s *State) removeIfDeleted(id string) {
	if o := s.modern(id); o == nil || !o.IsDeleted() {
		return
	}
	s.modernGroups.Delete(id)
	s.removeIfNoOffsets(id)
}

// put writes a record of a non-classic group and folds it into the State.
func (t *step) put(k kind.Key, value []byte) {
	if err := t.fold(groupTypeOf(k.Type), k, value); err != nil {
		panic(fmt.Sprintf("group: cannot decode newly written record of type %d: %v", k.Type, err))
	}
	t.write(logcore.Record{Key: k.Append(nil), Value: value})
}

// turn runs do on a non-classic group and applies the results.
func (t *step) turn(o *modernGroup, r Request, do func(*kind.Turn)) {
	turn := kind.Turn{
		World: kind.World{
			NowMs: t.env.NowMs, WallMs: t.env.WallMs, Random: t.env.Random, Topics: t.env.Config.Topics, Rules: o.groupType.rules(t.env.Config),
			Ranges: t.env.Config.Ranges, TotalMembers: t.env.Config.TotalMembers, StaleMetadata: t.env.StaleMetadata,
		},
		Group: o.id, Token: r.Token, Client: r.Client, Effects: &t.out.Effects, Write: t.put,
	}
	do(&turn)
	if turn.Rebalanced {
		*o.groupType.rebalances(&t.out.Counters)++
	}
	for _, c := range turn.Causes {
		t.addCause(o.id, c)
	}
	if turn.Assigned != 0 {
		t.recordRebalance(o.id, turn.Assigned, o.Members())
	}
	if c, ok := turn.Next.(*consumer.Downgrade); ok {
		t.downgrade(&turn, c)
	}
	t.removeIfDeleted(turn.Group)
}

// deliver passes a request to an existing non-classic group.
func (t *step) deliver(r Request, id string) {
	o := t.editModern(id)
	t.turn(o, r, func(turn *kind.Turn) { o.HandleRequest(turn, r.Body) })
}

// notify passes an event to a non-classic group, if the group exists.
func (t *step) notify(id string, event any) {
	if o := t.editModern(id); o != nil {
		t.turn(o, Request{}, func(turn *kind.Turn) { o.HandleEvent(turn, event) })
	}
}

// consumerHeartbeat routes a ConsumerGroupHeartbeat to its group. If necessary, it creates the group or converts a classic group
// (GroupMetadataManager.getOrMaybeCreateConsumerGroup).
func (t *step) consumerHeartbeat(r Request, q *kmsg.ConsumerGroupHeartbeatRequest) {
	g, exists := t.groups.Get(q.Group)
	var err error
	switch {
	case t.consumers(q.Group) != nil:
	case t.isModern(q.Group), exists && q.MemberEpoch != 0:
		err = errcode.New(errcode.GroupIDNotFound, "Group %s is not a consumer group.", q.Group)
	case !exists && q.MemberEpoch < 0:
		err = errcode.New(errcode.GroupIDNotFound, "Group %s not found.", q.Group)
	case !exists && q.MemberEpoch != 0:
		err = errcode.New(errcode.GroupIDNotFound, "Consumer group %s not found.", q.Group)
	case q.SubscribedTopicRegex != nil && consumer.CheckExpression(*q.SubscribedTopicRegex) != nil:
		err = consumer.CheckExpression(*q.SubscribedTopicRegex) // reject before any record is written
	case exists && g.phase != Empty:
		err = t.upgrade(t.edit(q.Group), q)
	case exists:
		t.dropGroup(g)
		t.createModern(q.Group, consumers)
	default:
		t.createModern(q.Group, consumers)
	}
	if err != nil {
		t.respond(r.Token, consumer.ErrorResponse(err))
		return
	}
	t.deliver(r, q.Group)
}

// subscribed reports whether any member of the group is subscribed to the topic.
func (t *step) subscribed(g *group, topic string) bool {
	if o := t.modern(g.id); o != nil {
		return o.Subscribed(topic)
	}
	return g.subscribed(topic)
}

// DescribeConsumers describes one consumer group.
func (s *State) DescribeConsumers(c *Config, id string) kmsg.ConsumerGroupDescribeResponseGroup {
	if g := s.consumers(id); g != nil {
		return g.Describe(c.Topics, c.Consumer.Assignors)
	}
	a := kmsg.NewConsumerGroupDescribeResponseGroup()
	a.Group = id
	a.ErrorCode, a.ErrorMessage = s.notFound(id, "consumer")
	return a
}
