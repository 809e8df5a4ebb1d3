package core

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/assignor"
	"kvorum/broker/coordinator/group/core/consumer"
	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/errcode"
	"kvorum/protocol/rebalancelog"
)

// upgrade converts a non-empty classic group to a consumer group when a member that uses the consumer protocol joins. The existing members keep their
// assignments. Members that are waiting for a rebalance must rejoin (GroupMetadataManager.convertToConsumerGroup).
func (t *step) upgrade(g *group, q *kmsg.ConsumerGroupHeartbeatRequest) error {
	if err := t.mayUpgrade(g, q); err != nil {
		return err
	}
	name := g.protocol
	if name == nil {
		name = g.selectProtocol() // the first rebalance has not completed yet
	}
	var members []*consumer.Member
	var targets [][]assignor.Topic
	for _, m := range g.all() {
		up, target, err := consumer.Upgraded(m.asConsumer(), g.generation, kind.Text(name), m.assignment, t.env.Config.Topics)
		if err != nil {
			code, why := errcode.From(err)
			return errcode.New(code, "Cannot upgrade classic group %s to consumer group because %s", g.id, kind.Text(why))
		}
		members, targets = append(members, up), append(targets, target)
	}
	for _, m := range g.all() {
		if m.join != 0 {
			t.rejectJoin(m.join, m.id, errcode.RebalanceInProgress)
		}
		if m.sync != 0 {
			t.rejectSync(m.sync, errcode.RebalanceInProgress)
		}
		t.stopTimer(SessionTimer, g, m.id)
	}
	t.stopTimer(JoinTimer, g, "")
	t.stopTimer(SyncTimer, g, "")
	rebalance := g.phase != Stable
	t.addCause(g.id, rebalancelog.Cause{Why: rebalancelog.Protocol, Detail: "a consumer protocol member is joining"})
	t.dropGroup(g)
	o := t.createModern(g.id, consumers)
	t.turn(o, Request{}, func(turn *kind.Turn) {
		o.Group.(*consumer.Group).WriteUpgraded(turn, g.generation, rebalance, members, targets)
	})
	return nil
}

func (t *step) mayUpgrade(g *group, q *kmsg.ConsumerGroupHeartbeatRequest) error {
	rules := &t.env.Config.Consumer
	reject := func(why string) error {
		return errcode.New(errcode.GroupIDNotFound, "Cannot upgrade classic group %s to consumer group because %s.", g.id, why)
	}
	switch {
	case !rules.Upgrade:
		return reject("online upgrade is disabled")
	case g.protocolType != consumerType:
		return reject("the group does not use the consumer embedded protocol")
	case g.members.Len() > rules.MaxSize:
		return reject("the group size exceeds the consumer group maximum size")
	case g.members.Len() == rules.MaxSize && g.member(q.MemberID) == nil && !g.hasInstance(q.InstanceID):
		return errcode.New(errcode.GroupMaxSizeReached, "The consumer group has reached its maximum capacity of %d members.", rules.MaxSize)
	}
	return nil
}

func (m *member) asConsumer() *consumer.Member {
	c := &consumer.Member{
		Member:             kind.Member{ID: m.id, Instance: m.instance, ClientID: m.clientID, ClientHost: m.clientHost},
		RebalanceTimeoutMs: m.rebalanceTimeoutMs, Classic: &consumer.Classic{SessionTimeoutMs: m.sessionTimeoutMs},
	}
	for _, p := range m.protocols {
		c.Classic.Protocols = append(c.Classic.Protocols, consumer.Protocol{Name: p.name, Metadata: p.metadata})
	}
	return c
}

// downgrade converts a consumer group whose members all use the classic protocol to a classic group (GroupMetadataManager.convertToClassicGroup).
func (t *step) downgrade(turn *kind.Turn, c *consumer.Downgrade) {
	g := newGroup(turn.Group, t.env.WallMs)
	g.phase, g.generation, g.protocolType = Stable, c.Epoch(), consumerType
	assignments := map[string]func(protocol string) []byte{}
	c.Each(t.env.Config.Topics, func(m *consumer.Member, assignment func(protocol string) []byte) {
		classic := &member{
			id: m.ID, instance: m.Instance, clientID: m.ClientID, clientHost: m.ClientHost,
			rebalanceTimeoutMs: m.RebalanceTimeoutMs, sessionTimeoutMs: m.Classic.SessionTimeoutMs,
		}
		for _, p := range m.Classic.Protocols {
			classic.protocols = append(classic.protocols, protocol{p.Name, p.Metadata})
		}
		g.add(classic)
		assignments[m.ID] = assignment
	})
	g.protocol = g.selectProtocol()
	g.computeSubscribedTopics()
	for _, k := range c.Keys() {
		t.put(k, nil)
	}
	t.modernGroups.Delete(g.id)
	t.groups.Set(g.id, g)
	for _, m := range g.all() {
		m = g.change(m, func(m *member) { m.assignment = assignments[m.id](kind.Text(g.protocol)) })
		for _, k := range []logcore.TimerKind{consumer.SessionTimer, consumer.RebalanceTimer, consumer.JoinTimer, consumer.SyncTimer} {
			t.stopTimer(k, g, m.id)
		}
		t.resetSession(g, m)
	}
	t.addCause(g.id, rebalancelog.Cause{Why: rebalancelog.Protocol, Detail: "all remaining members use the classic protocol"})
	if !c.Rebalance {
		t.recordRebalance(g.id, g.generation, g.members.Len())
		t.save(g)
		return
	}
	leader := g.leader
	g.leader = "" // a record without a leader tells the next coordinator that a rebalance is pending
	t.save(g)
	g.leader = leader
	t.prepareRebalance(g)
}
