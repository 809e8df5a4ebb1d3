package streams

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/protocol/errcode"
)

func codes(a *Response) (list []int8) {
	for _, s := range a.Status {
		list = append(list, s.StatusCode)
	}
	return list
}

// This test follows a group from the first join to the last leave.
func TestGroupLifecycle(t *testing.T) {
	w := newHarness(t)
	a := w.send(joinRequest("a", "p"))
	if a.MemberEpoch != 2 || !slices.Equal(codes(a), []int8{missingSourceTopics}) || w.g.Phase() != NotReady {
		t.Fatalf("without source topics: got epoch %d, status %v and state %s", a.MemberEpoch, a.Status, w.g.Phase())
	}
	w.topic("in", 2)
	a = w.send(heartbeatRequest("a", 2, Roles{}))
	if !slices.Equal(codes(a), []int8{missingInternalTopics}) || len(a.Create) != 2 || a.Create[1].Topic != "r" || a.Create[1].NumPartitions != 2 {
		t.Fatalf("without internal topics: got status %v and topics to create %+v", a.Status, a.Create)
	}
	w.topic("r", 2)
	w.topic("log", 2)
	a = w.send(heartbeatRequest("a", a.MemberEpoch, Roles{}))
	if written(tasksOf(a.ActiveTasks)) != "0_0 0_1 1_0 1_1" || len(a.Status) > 0 || w.g.Phase() != Settled {
		t.Fatalf("with one member: got tasks %v, status %v and state %s", a.ActiveTasks, a.Status, w.g.Phase())
	}
	all := Roles{tasksOf(a.ActiveTasks)}
	b := w.send(joinRequest("b", "q"))
	if len(b.ActiveTasks) > 0 || w.g.Phase() != Reconciling {
		t.Fatalf("second member got %v on joining, want no tasks and state Reconciling", b.ActiveTasks)
	}
	a = w.send(heartbeatRequest("a", a.MemberEpoch, all))
	kept := Roles{tasksOf(a.ActiveTasks)}
	if written(kept[Active]) != "0_0 1_0" || a.MemberEpoch == b.MemberEpoch {
		t.Fatalf("first member has %v at epoch %d, want 0_0 and 1_0 at its old epoch", a.ActiveTasks, a.MemberEpoch)
	}
	if b = w.send(heartbeatRequest("b", b.MemberEpoch, Roles{})); b.ActiveTasks != nil {
		t.Fatalf("second member got %v before the first member released the tasks", b.ActiveTasks)
	}
	w.send(heartbeatRequest("a", a.MemberEpoch, kept))
	if b = w.send(heartbeatRequest("b", b.MemberEpoch, Roles{})); written(tasksOf(b.ActiveTasks)) != "0_1 1_1" || w.g.Phase() != Settled {
		t.Fatalf("second member got %v and the group is %s, want 0_1, 1_1 and Stable", b.ActiveTasks, w.g.Phase())
	}
	w.failover(true)
	w.send(heartbeatRequest("a", -1, Roles{}))
	w.send(heartbeatRequest("b", -1, Roles{}))
	if w.g.Phase() != Empty || w.g.epoch != w.g.target.Epoch {
		t.Fatalf("after all members left: got state %s, group epoch %d and assignment epoch %d", w.g.Phase(), w.g.epoch, w.g.target.Epoch)
	}
	w.turn(func(turn *kind.Turn) {
		for _, k := range w.g.Keys() {
			turn.Write(k, nil)
		}
	})
	if !w.g.IsDeleted() {
		t.Fatal("group still has records after all keys were deleted")
	}
}

// If an append fails inside a split assignment, the coordinator folds the appended records into its earlier state. The repeated join must then succeed,
// and assign the tasks of the partitions that were added.
func TestPartlyAppendedAssignment(t *testing.T) {
	w := newHarness(t)
	w.topic("in", 2)
	join := func(id string) *kmsg.StreamsGroupHeartbeatRequest {
		q := joinRequest(id, "process-"+id)
		q.InstanceID, q.Topology = &id, &Topology{Epoch: 1, Subtopologies: []subtopology{part("0", "in", "", "", "")}}
		return q
	}
	w.send(join("a"))
	w.topic("in", 4)
	saved, before := w.g.Copy(), len(w.log)
	w.send(join("b"))
	records := slices.Clone(w.log[before:])
	for appended := 1 + slices.IndexFunc(records, func(e entry) bool { return e.Type == typeGroup }); appended < len(records); appended++ {
		w.g = saved.Copy().(*Group)
		for _, e := range records[:appended] {
			if err := w.g.Fold(e.Key, e.value); err != nil {
				t.Fatal(err)
			}
		}
		code := errcode.Code(w.send(join("b")).ErrorCode)
		a, _ := w.g.target.Of.Get("a")
		b, _ := w.g.target.Of.Get("b")
		tasks := strings.Fields(written(slices.Concat(a[Active], b[Active])))
		if slices.Sort(tasks); code != errcode.None || strings.Join(tasks, " ") != "0_0 0_1 0_2 0_3" {
			t.Errorf("after %d records: got %v and tasks %v, want no error and 0_0 to 0_3", appended, code, tasks)
		}
	}
}

// The first assignment waits for the initial rebalance delay.
func TestFirstAssignmentWaits(t *testing.T) {
	w := newHarness(t)
	w.rules.InitialDelayMs = 3_000
	w.topic("in", 2)
	w.topic("r", 2)
	w.topic("log", 2)
	a, b := w.send(joinRequest("a", "p")), w.send(joinRequest("b", "q"))
	if !slices.Equal(codes(a), []int8{assignmentDelayed}) || !slices.Equal(codes(b), []int8{assignmentDelayed}) || len(a.ActiveTasks) > 0 {
		t.Fatalf("%v, %v, %v", a.Status, b.Status, a.ActiveTasks)
	}
	if !w.fire(logcore.Timer{Kind: InitialDelayTimer}) && !w.fire(logcore.Timer{Kind: InitialDelayTimer, Of: "app"}) {
		t.Fatal("no timer is set for the initial rebalance delay")
	}
	a, b = w.send(heartbeatRequest("a", a.MemberEpoch, Roles{})), w.send(heartbeatRequest("b", b.MemberEpoch, Roles{}))
	if written(tasksOf(a.ActiveTasks)) != "0_0 1_0" || written(tasksOf(b.ActiveTasks)) != "0_1 1_1" {
		t.Fatalf("%v, %v", a.ActiveTasks, b.ActiveTasks)
	}
}

// A static member that rejoins with a new member ID keeps its tasks.
func TestStaticMember(t *testing.T) {
	w := newHarness(t)
	for _, topic := range []string{"in", "r", "log"} {
		w.topic(topic, 2)
	}
	instance := "i"
	q := joinRequest("a", "p")
	q.InstanceID = &instance
	had := tasksOf(w.send(q).ActiveTasks)
	again := joinRequest("b", "p")
	again.InstanceID = &instance
	if a := w.send(again); errcode.Code(a.ErrorCode) != errcode.UnreleasedInstanceID {
		t.Fatalf("duplicate instance ID: got %v, want UNRELEASED_INSTANCE_ID", errcode.Code(a.ErrorCode))
	}
	q = heartbeatRequest("a", kind.LeavingStatic, Roles{})
	q.InstanceID = &instance
	w.send(q)
	epoch := w.g.epoch
	a := w.send(again)
	if !slices.Equal(tasksOf(a.ActiveTasks), had) || len(had) != 4 || w.g.epoch != epoch || w.g.member("a") != nil {
		t.Fatalf("tasks went from %v to %v and the epoch from %d to %d, want both unchanged", had, a.ActiveTasks, epoch, w.g.epoch)
	}
	q = heartbeatRequest("a", a.MemberEpoch, Roles{})
	q.InstanceID = &instance
	if a := w.send(q); errcode.Code(a.ErrorCode) != errcode.FencedInstanceID {
		t.Fatalf("replaced member: got %v, want FENCED_INSTANCE_ID", errcode.Code(a.ErrorCode))
	}
}

func TestRejectedHeartbeats(t *testing.T) {
	change := func(f func(*kmsg.StreamsGroupHeartbeatRequest)) *kmsg.StreamsGroupHeartbeatRequest {
		q := joinRequest("a", "p")
		f(q)
		return q
	}
	type request = kmsg.StreamsGroupHeartbeatRequest
	blank, unknownID := " ", "s"
	for _, c := range []struct {
		what string
		q    *request
		want errcode.Code
	}{
		{"no member ID", change(func(q *request) { q.MemberID = "" }), errcode.InvalidRequest},
		{"blank instance ID", change(func(q *request) { q.InstanceID = &blank }), errcode.InvalidRequest},
		{"no rebalance timeout", change(func(q *request) { q.RebalanceTimeoutMillis = -1 }), errcode.InvalidRequest},
		{"no topology", change(func(q *request) { q.Topology = nil }), errcode.InvalidRequest},
		{"tasks when joining", change(func(q *request) { q.ActiveTasks = taskIDs(tasks("0_0")) }), errcode.InvalidRequest},
		{"null tasks when joining", change(func(q *request) { q.WarmupTasks = nil }), errcode.InvalidRequest},
		{"source topic regex", change(func(q *request) { q.Topology.Subtopologies[0].SourceTopicRegex = []string{"."} }), errcode.InvalidRequest},
		{"different topology", change(func(q *request) { q.Topology.Subtopologies[0].SourceTopics = []string{"other"} }), errcode.InvalidRequest},
		{"newer topology", change(func(q *request) { q.Topology.Epoch = 9 }), errcode.InvalidRequest},
		{"unknown member", heartbeatRequest("s", 3, Roles{}), errcode.UnknownMemberID},
		{"unknown instance ID", change(func(q *request) { *q = *heartbeatRequest("a", 3, Roles{}); q.InstanceID = &unknownID }), errcode.UnknownMemberID},
		{"future epoch", heartbeatRequest("a", 99, Roles{}), errcode.FencedMemberEpoch},
		{"old epoch", heartbeatRequest("a", 1, Roles{tasks("0_0")}), errcode.FencedMemberEpoch},
		{"epoch below -2", heartbeatRequest("a", -3, Roles{}), errcode.InvalidRequest},
		{"epoch -2 without an instance ID", heartbeatRequest("a", -2, Roles{}), errcode.InvalidRequest},
		{"only some task lists are null", change(func(q *request) { *q = *heartbeatRequest("a", 2, Roles{}); q.ActiveTasks = nil }), errcode.InvalidRequest},
		{"unknown task", heartbeatRequest("a", 2, Roles{tasks("0_7")}), errcode.InvalidRequest},
		{"unknown subtopology", heartbeatRequest("a", 2, Roles{tasks("7_0")}), errcode.InvalidRequest},
		{"duplicate task offsets", change(func(q *request) { q.TaskOffsets = make([]kmsg.TaskOffset, 2) }), errcode.InvalidRequest},
	} {
		w := newHarness(t)
		for _, topic := range []string{"in", "r", "log"} {
			w.topic(topic, 2)
		}
		w.send(joinRequest("a", "p"))
		if a := w.send(c.q); errcode.Code(a.ErrorCode) != c.want {
			t.Errorf("%s: got %v, want %v: %s", c.what, errcode.Code(a.ErrorCode), c.want, kind.Text(a.ErrorMessage))
		}
	}
}

func TestCommitValidation(t *testing.T) {
	w := newHarness(t)
	if w.g.MayCommit(&kind.Commit{Epoch: -1}) != errcode.None {
		t.Error("admin commit to an empty group was rejected")
	}
	for _, topic := range []string{"in", "r", "log"} {
		w.topic(topic, 2)
	}
	a := w.send(joinRequest("a", "p"))
	w.send(heartbeatRequest("a", a.MemberEpoch, Roles{tasksOf(a.ActiveTasks)}))
	w.rules.Standbys = 1 // bumps the epoch; the member keeps its tasks
	b := w.send(heartbeatRequest("a", a.MemberEpoch, Roles{tasksOf(a.ActiveTasks)}))
	in := func(name string, n int32) []kind.Partition { return []kind.Partition{{Name: name, Number: n}} }
	for _, c := range []struct {
		what string
		c    kind.Commit
		want errcode.Code
	}{
		{"unknown member", kind.Commit{Member: "s", Epoch: 1, Version: 9}, errcode.UnknownMemberID},
		{"admin client while the group has members", kind.Commit{Epoch: -1, Version: 9}, errcode.UnknownMemberID},
		{"old request version", kind.Commit{Member: "a", Epoch: b.MemberEpoch, Version: 8}, errcode.UnsupportedVersion},
		{"current epoch", kind.Commit{Member: "a", Epoch: b.MemberEpoch, Version: 9}, errcode.None},
		{"previous epoch, owned task", kind.Commit{Member: "a", Epoch: a.MemberEpoch, Version: 9, Partitions: in("in", 1)}, errcode.None},
		{"previous epoch, topic outside the topology", kind.Commit{Member: "a", Epoch: a.MemberEpoch, Version: 9, Partitions: in("x", 1)}, errcode.StaleMemberEpoch},
		{"future epoch", kind.Commit{Member: "a", Epoch: 99, Version: 9}, errcode.StaleMemberEpoch},
		{"future epoch, TxnOffsetCommit v5", kind.Commit{Member: "a", Epoch: 99, Version: 5, Transactional: true}, errcode.IllegalGeneration},
		{"future epoch, TxnOffsetCommit v6", kind.Commit{Member: "a", Epoch: 99, Version: 6, Transactional: true}, errcode.StaleMemberEpoch},
		{"epoch before the task was assigned", kind.Commit{Member: "a", Epoch: 0, Version: 9, Partitions: in("in", 1)}, errcode.StaleMemberEpoch},
	} {
		if got := w.g.MayCommit(&c.c); got != c.want {
			t.Errorf("%s: got %v, want %v", c.what, got, c.want)
		}
	}
}

// thread simulates a Kafka Streams thread that accepts every assignment.
type thread struct {
	id, process string
	epoch       int32
	has         Roles
}

// simulation is a harness with threads that join and leave at random.
type simulation struct {
	*harness
	rt       *rapid.T
	threads  []*thread
	created  int
	reliable bool // no response is lost
}

// beat sends a thread's heartbeat and applies the response.
func (c *simulation) beat(m *thread) {
	q := heartbeatRequest(m.id, m.epoch, m.has)
	if m.epoch == 0 {
		q = joinRequest(m.id, m.process)
	}
	a := c.send(q)
	switch errcode.Code(a.ErrorCode) {
	case errcode.None:
	case errcode.FencedMemberEpoch, errcode.UnknownMemberID:
		m.epoch, m.has = 0, Roles{}
		return
	default:
		c.rt.Fatalf("%s: %v %s", m.id, errcode.Code(a.ErrorCode), kind.Text(a.ErrorMessage))
	}
	m.epoch = a.MemberEpoch
	if a.ActiveTasks != nil && (c.reliable || rapid.IntRange(0, 9).Draw(c.rt, "lost") > 0) {
		m.has = Roles{tasksOf(a.ActiveTasks), tasksOf(a.StandbyTasks), tasksOf(a.WarmupTasks)}
	} else if a.ActiveTasks != nil {
		m.epoch = q.MemberEpoch // the response was lost
	}
	for _, topic := range a.Create {
		c.topic(topic.Topic, topic.NumPartitions)
	}
	c.checkExclusive()
}

// checkExclusive fails the test if a task is active on two members or appears twice in one process.
func (c *simulation) checkExclusive() {
	active, inProcess := map[Task]string{}, map[string]string{}
	for _, m := range c.threads {
		for role := range roles {
			for _, t := range m.has[role] {
				if other, ok := active[t]; ok && role == Active {
					c.rt.Fatalf("%v is active on %s and %s", t, other, m.id)
				}
				if role == Active {
					active[t] = m.id
				}
				key := m.process + " " + written([]Task{t})
				if other, ok := inProcess[key]; ok {
					c.rt.Fatalf("%v is in process %s twice, on %s and %s", t, m.process, other, m.id)
				}
				inProcess[key] = m.id
			}
		}
	}
}

func (c *simulation) pick() *thread { return rapid.SampledFrom(c.threads).Draw(c.rt, "thread") }

func (c *simulation) drop(m *thread) {
	c.threads = slices.DeleteFunc(c.threads, func(o *thread) bool { return o == m })
}

// act performs a random action.
func (c *simulation) act() {
	switch n := rapid.IntRange(0, 19).Draw(c.rt, "act"); {
	case n < 3 && len(c.threads) < 7 || len(c.threads) == 0:
		c.created++
		m := &thread{id: fmt.Sprint("m", c.created), process: fmt.Sprint("p", rapid.IntRange(0, 3).Draw(c.rt, "process"))}
		c.threads = append(c.threads, m)
		c.beat(m)
	case n == 3:
		m := c.pick()
		c.drop(m)
		c.send(heartbeatRequest(m.id, kind.Leaving, Roles{}))
	case n == 4: // a thread crashes
		m := c.pick()
		c.drop(m)
		c.fire(logcore.Timer{Kind: SessionTimer, Of: "app", Part: m.id})
	case n == 5:
		c.rules.Standbys = int32(rapid.IntRange(0, 2).Draw(c.rt, "standbys"))
	case n == 6:
		c.failover(rapid.Bool().Draw(c.rt, "compacted"))
	default:
		c.beat(c.pick())
	}
}

// No sequence of events makes a task run twice, and once the events stop, every member converges on its target assignment.
func TestNoTaskRunsTwice(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		c := &simulation{harness: newHarness(t), rt: rt}
		c.topic("in", rapid.Int32Range(1, 5).Draw(rt, "partitions"))
		for range rapid.IntRange(5, 60).Draw(rt, "acts") {
			c.act()
		}
		if len(c.threads) == 0 {
			return
		}
		c.reliable = true
		for round := 0; c.g.Phase() != Settled || round < 3; round++ {
			if round > 50 {
				rt.Fatalf("group did not converge: %s\n%s", c.g.Phase(), dumpState(c.g))
			}
			for _, m := range c.threads {
				c.beat(m)
			}
		}
		c.checkConverged()
	})
}

// checkConverged checks that all tasks are active and that each member has its target assignment.
func (c *simulation) checkConverged() {
	active := 0
	for _, m := range c.threads {
		target, _ := c.g.target.Of.Get(m.id)
		if !m.has.equal(target) {
			c.rt.Fatalf("%s has %v, want %v", m.id, m.has, target)
		}
		active += len(m.has[Active])
	}
	if want := 2 * int(partitionsOf(c.topics, "in")); active != want {
		c.rt.Fatalf("%d tasks are active, want %d", active, want)
	}
}
