package core

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"kvorum/broker/coordinator/group/core/consumer"
	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// mixedGroup is a harness with one group whose members use both the classic and the consumer protocol. The members follow the coordinator's
// instructions like real clients.
type mixedGroup struct {
	*harness
	rt      *rapid.T
	clients []*testConsumer
	calls   map[logcore.Token]func(kmsg.Response)
	ready   []func()
	created int
	image   *image.Image
}

// testConsumer is a simulated consumer. It consumes from the partitions that it owns.
type testConsumer struct {
	classic             bool
	id                  string
	instance            *string
	epoch               int32 // member epoch or classic generation; 0 if the consumer must join
	owned               []kind.Partition
	topics              []string
	subscriptionChanged bool // the subscription has not been sent yet
	busy                bool // waiting for a response
	stopped             bool // fenced by another process with the same instance ID, or stopped
}

func newMixedGroup(t testing.TB, rt *rapid.T) *mixedGroup {
	c := &mixedGroup{harness: newHarness(t), rt: rt, calls: map[logcore.Token]func(kmsg.Response){}, image: image.Empty()}
	c.onResponse = func(a logcore.Reply) {
		if then := c.calls[a.Token]; then != nil {
			delete(c.calls, a.Token)
			c.ready = append(c.ready, func() { then(a.Response.(kmsg.Response)) })
		}
	}
	c.grow("t", 4)
	c.grow("u", 3)
	return c
}

// grow adds partitions to a topic, and creates the topic if necessary.
func (c *mixedGroup) grow(name string, more int) {
	d := image.NewDelta(c.image)
	id, first := kafka.TopicID{0: 1, 1: name[0]}, 0
	if t := c.image.TopicByName(name); t != nil {
		first = t.PartitionCount()
	} else if err := d.Replay(&record.TopicRecord{Name: name, TopicID: id}); err != nil {
		c.t.Fatal(err)
	}
	for n := first; n < first+more; n++ {
		r := record.NewPartitionRecord()
		r.TopicID, r.PartitionID, r.Leader, r.Replicas, r.ISR = id, kafka.PartitionID(n), 1, []kafka.BrokerID{1}, []kafka.BrokerID{1}
		if err := d.Replay(r); err != nil {
			c.t.Fatal(err)
		}
	}
	next := d.Apply(image.Position{Offset: c.image.At().Offset + 1})
	c.config.Topics, c.image = c.config.Topics.Next(d.Changes(next)), next
	for _, m := range c.clients {
		m.subscriptionChanged = m.subscriptionChanged || m.classic // a classic group's leader notices the metadata change and triggers a rejoin
	}
}

// call sends a request. then receives the response, or nil if the coordinator fails over.
func (c *mixedGroup) call(m *testConsumer, q kmsg.Request, then func(kmsg.Response)) {
	m.busy = true
	c.calls[c.tokens+1] = func(r kmsg.Response) {
		m.busy = false
		then(r)
	}
	c.request("client", q)
	c.runCallbacks()
}

func (c *mixedGroup) runCallbacks() {
	for len(c.ready) > 0 {
		next := c.ready[0]
		c.ready = c.ready[1:]
		next()
	}
}

// tick advances the clock, and then every idle member sends a heartbeat or joins.
func (c *mixedGroup) tick(ms int64) {
	c.advance(ms)
	c.runCallbacks()
	for _, m := range c.clients {
		switch {
		case m.busy || m.stopped:
		case !m.classic:
			c.heartbeat(m)
		case m.epoch == 0:
			c.join(m)
		default:
			c.beat(m)
		}
	}
	c.clients = slices.DeleteFunc(c.clients, func(m *testConsumer) bool { return m.stopped })
}

// setOwned gives a consumer its partitions and checks that no other consumer owns any of them.
func (c *mixedGroup) setOwned(m *testConsumer, partitions []kind.Partition) {
	for _, p := range partitions {
		for _, o := range c.clients {
			if o != m && !o.stopped && slices.Contains(o.owned, p) {
				c.rt.Fatalf("%s and %s both own partition %d of %x", o.id, m.id, p.Number, p.Topic[:2])
			}
		}
	}
	m.owned = partitions
}

func (m *testConsumer) restart() { m.epoch, m.owned = 0, nil }

func (c *mixedGroup) heartbeat(m *testConsumer) {
	q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	q.Version, q.Group, q.MemberID, q.MemberEpoch, q.InstanceID = 1, "g", m.id, m.epoch, m.instance
	q.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	if m.epoch == 0 {
		m.owned, q.RebalanceTimeoutMillis = nil, 10_000
	}
	if m.epoch == 0 || m.subscriptionChanged {
		q.SubscribedTopicNames = slices.Concat([]string{}, m.topics)
	}
	for _, p := range m.owned {
		q.Topics = append(q.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: p.Topic, Partitions: []int32{p.Number}})
	}
	c.call(m, q, func(a kmsg.Response) {
		r, _ := a.(*kmsg.ConsumerGroupHeartbeatResponse)
		if r == nil {
			return
		}
		switch code := errcode.Code(r.ErrorCode); code {
		case errcode.None:
			m.epoch, m.subscriptionChanged = r.MemberEpoch, false
			if r.Assignment != nil {
				var all []kind.Partition
				for _, t := range r.Assignment.Topics {
					for _, n := range t.Partitions {
						all = append(all, kind.Partition{Topic: t.TopicID, Number: n})
					}
				}
				c.setOwned(m, all)
			}
		case errcode.FencedMemberEpoch, errcode.UnknownMemberID, errcode.GroupIDNotFound:
			m.restart()
		case errcode.FencedInstanceID:
			m.stopped = true
		case errcode.UnreleasedInstanceID:
		default:
			c.rt.Fatalf("ConsumerGroupHeartbeat returned %s: %s", code, kind.Text(r.ErrorMessage))
		}
	})
}

func (c *mixedGroup) join(m *testConsumer) {
	m.owned, m.subscriptionChanged = nil, false // eager protocol: revoke all partitions before joining
	q := joinRequest("g", m.id)
	q.InstanceID, q.Protocols[0].Metadata = m.instance, subscription(m.topics...)
	c.call(m, q, func(a kmsg.Response) {
		r, _ := a.(*kmsg.JoinGroupResponse)
		if r == nil {
			return
		}
		switch code := errcode.Code(r.ErrorCode); code {
		case errcode.None:
			m.id, m.epoch = r.MemberID, r.Generation
			c.sync(m, r)
		case errcode.MemberIDRequired:
			m.id = r.MemberID
		case errcode.UnknownMemberID:
			m.id = ""
		case errcode.FencedInstanceID:
			m.stopped = true
		case errcode.RebalanceInProgress:
		default:
			c.rt.Fatalf("JoinGroup returned %s", code)
		}
	})
}

// sync fetches the assignment. The leader of a classic group also computes it.
func (c *mixedGroup) sync(m *testConsumer, joinResponse *kmsg.JoinGroupResponse) {
	q := kmsg.NewPtrSyncGroupRequest()
	q.Version, q.Group, q.MemberID, q.InstanceID, q.Generation = 5, "g", m.id, m.instance, m.epoch
	if joinResponse.LeaderID == m.id && !joinResponse.SkipAssignment {
		q.GroupAssignment = c.assignRoundRobin(joinResponse.Members)
	}
	c.call(m, q, func(a kmsg.Response) {
		r, _ := a.(*kmsg.SyncGroupResponse)
		if r == nil || r.ErrorCode != 0 {
			m.restart()
			return
		}
		var assigned kmsg.ConsumerMemberAssignment
		if len(r.MemberAssignment) > 0 {
			if err := assigned.ReadFrom(r.MemberAssignment); err != nil {
				c.rt.Fatal(err)
			}
		}
		var all []kind.Partition
		for _, t := range assigned.Topics {
			for _, n := range t.Partitions {
				all = append(all, kind.Partition{Topic: c.image.TopicByName(t.Topic).ID, Number: n})
			}
		}
		c.setOwned(m, all)
	})
}

// assignRoundRobin distributes the partitions among the members of a classic group.
func (c *mixedGroup) assignRoundRobin(members []kmsg.JoinGroupResponseMember) []kmsg.SyncGroupRequestGroupAssignment {
	given := make([]kmsg.ConsumerMemberAssignment, len(members))
	for topic := range c.image.TopicsByName("") {
		var wants []int
		for i, m := range members {
			eachTopic(m.ProtocolMetadata, func(name string) {
				if name == topic.Name {
					wants = append(wants, i)
				}
			})
		}
		for n := range topic.PartitionCount() {
			if len(wants) > 0 {
				to := &given[wants[n%len(wants)]]
				to.Topics = append(to.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: topic.Name, Partitions: []int32{int32(n)}})
			}
		}
	}
	var all []kmsg.SyncGroupRequestGroupAssignment
	for i, m := range members {
		all = append(all, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID, MemberAssignment: given[i].AppendTo(nil)})
	}
	return all
}

func (c *mixedGroup) beat(m *testConsumer) {
	q := kmsg.NewPtrHeartbeatRequest()
	q.Version, q.Group, q.MemberID, q.InstanceID, q.Generation = 4, "g", m.id, m.instance, m.epoch
	c.call(m, q, func(a kmsg.Response) {
		r, _ := a.(*kmsg.HeartbeatResponse)
		if r == nil {
			return
		}
		switch code := errcode.Code(r.ErrorCode); code {
		case errcode.None:
			if m.subscriptionChanged {
				m.restart()
			}
		case errcode.UnknownMemberID:
			m.id = ""
			m.restart()
		case errcode.FencedInstanceID:
			m.stopped = true
		case errcode.RebalanceInProgress, errcode.IllegalGeneration:
			m.restart()
		default:
			c.rt.Fatalf("Heartbeat returned %s", code)
		}
	})
}

func (c *mixedGroup) addConsumer() {
	if len(c.clients) >= 6 {
		return
	}
	c.created++
	m := &testConsumer{classic: rapid.Bool().Draw(c.rt, "classic"), topics: c.subscription()}
	if !m.classic {
		m.id = fmt.Sprintf("new-%d", c.created)
	}
	if i := rapid.SampledFrom(instanceNames).Draw(c.rt, "instance"); i != "" {
		m.instance = &i
		for _, o := range c.clients { // never run two processes with the same instance ID
			if o.instance != nil && *o.instance == i {
				return
			}
		}
	}
	c.clients = append(c.clients, m)
}

func (c *mixedGroup) subscription() []string {
	return rapid.SampledFrom([][]string{{"t"}, {"t", "u"}, {"t", "u"}, {"u"}, {"t", "gone"}}).Draw(c.rt, "topics")
}

func (c *mixedGroup) randomConsumer() *testConsumer {
	if len(c.clients) == 0 {
		return nil
	}
	return c.clients[rapid.IntRange(0, len(c.clients)-1).Draw(c.rt, "consumer")]
}

// leave stops a random consumer, which either leaves the group or crashes.
func (c *mixedGroup) leave() {
	m := c.randomConsumer()
	if m == nil {
		return
	}
	m.stopped, m.owned = true, nil
	c.clients = slices.DeleteFunc(c.clients, func(o *testConsumer) bool { return o == m })
	if rapid.IntRange(0, 3).Draw(c.rt, "crashes") == 0 {
		return
	}
	if m.classic {
		q := kmsg.NewPtrLeaveGroupRequest()
		q.Version, q.Group = 5, "g"
		q.Members = []kmsg.LeaveGroupRequestMember{{MemberID: m.id, InstanceID: m.instance}}
		c.call(m, q, func(kmsg.Response) {})
		return
	}
	q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	q.Version, q.Group, q.MemberID, q.MemberEpoch, q.InstanceID = 1, "g", m.id, -1, m.instance
	if m.instance != nil && rapid.Bool().Draw(c.rt, "briefly") {
		q.MemberEpoch = -2
	}
	c.call(m, q, func(kmsg.Response) {})
}

// failover moves the group to a new coordinator, which loads its state from the log.
func (c *mixedGroup) failover() {
	c.state = c.replayed()
	clear(c.parked)
	clear(c.timers)
	for token, then := range c.calls {
		delete(c.calls, token)
		then(nil)
	}
	c.step(logcore.Loaded{})
	c.runCallbacks()
}

// converge waits until every consumer has joined and every subscribed partition is owned. If that does not happen, it returns a description of what
// is missing.
func (c *mixedGroup) converge() (problem string) {
	for range 120 {
		c.tick(700)
		if problem = c.missing(); problem == "" {
			break
		}
	}
	return problem
}

func (c *mixedGroup) settle() {
	problem := c.converge()
	if problem == "" {
		return
	}
	members := "the group is a classic group"
	if o := c.state.consumers("g"); o != nil {
		members = ""
		for _, m := range o.Describe(c.config.Topics, consumer.Defaults.Assignors).Members {
			members += fmt.Sprintf("%s at epoch %d has assignment %v and target %v\n", m.MemberID, m.MemberEpoch, m.Assignment.TopicPartitions,
				m.TargetAssignment.TopicPartitions)
		}
	}
	c.rt.Fatalf("group did not converge: %s\n%s", problem, members)
}

func (c *mixedGroup) missing() string {
	read := 0
	for _, m := range c.clients {
		if m.epoch <= 0 || m.busy || m.subscriptionChanged {
			return fmt.Sprintf("%s is at epoch %d", m.id, m.epoch)
		}
		read += len(m.owned)
	}
	wanted := 0
	for topic := range c.image.TopicsByName("") {
		if slices.ContainsFunc(c.clients, func(m *testConsumer) bool { return slices.Contains(m.topics, topic.Name) }) {
			wanted += topic.PartitionCount()
		}
	}
	if read != wanted {
		return fmt.Sprintf("%d of %d partitions are owned", read, wanted)
	}
	return ""
}

// Consumers of both protocols join and leave one group, which converts between the two types, while topics grow and coordinators fail over. No
// partition ever has two owners, every partition is eventually owned, and the state always matches the log.
func TestNoPartitionHasTwoOwners(t *testing.T) {
	kinds := map[string]int{}
	rapid.Check(t, func(rt *rapid.T) {
		c := newMixedGroup(t, rt)
		for range rapid.IntRange(1, 25).Draw(rt, "steps") {
			switch rapid.SampledFrom([]string{"join", "join", "leave", "tick", "tick", "tick", "resubscribe", "grow", "failover", "settle"}).Draw(rt, "next") {
			case "join":
				c.addConsumer()
			case "leave":
				c.leave()
			case "tick":
				c.tick(rapid.Int64Range(1, 3000).Draw(rt, "ms"))
			case "resubscribe":
				if m := c.randomConsumer(); m != nil {
					m.topics, m.subscriptionChanged = c.subscription(), true
				}
			case "grow":
				c.grow(rapid.SampledFrom([]string{"t", "u"}).Draw(rt, "topic"), 1)
			case "failover":
				c.failover()
			case "settle":
				c.settle()
			}
			for _, g := range c.state.List(nil, nil) {
				kinds[g.GroupType]++
			}
			c.check()
		}
		c.settle()
		c.check()
	})
	if kinds["Classic"] == 0 || kinds["Consumer"] == 0 {
		t.Errorf("test did not cover both group types: %v", kinds)
	}
}
