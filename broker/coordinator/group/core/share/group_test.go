package share

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/protocol/errcode"
)

// values returns records as written by the classes that Apache Kafka 4.4 generates from its schemas.
func values(t testing.TB) map[kind.Key][]byte {
	t.Helper()
	text := func(s string) string { return hex.EncodeToString(append([]byte{byte(len(s) + 1)}, s...)) }
	topic := hex.EncodeToString([]byte("orders----------"))
	list := map[kind.Key][]byte{}
	for k, parts := range map[kind.Key][]string{
		{Type: typeMember, Group: "g", Part: "m"}:       {"0000", text("rack"), text("client"), text("/host"), "02", text("orders"), "00"},
		{Type: typeGroup, Group: "g"}:                   {"0000 00000003 0102030405060708 00"},
		{Type: typeTarget, Group: "g"}:                  {"0000 00000003 01 00 08 0000018f00000000"},
		{Type: typeMemberTarget, Group: "g", Part: "m"}: {"0000 02", topic, "03 00000000 00000001 00 00"},
		{Type: typeCurrent, Group: "g", Part: "m"}:      {"0000 00000003 00000002 01 02", topic, "02 00000001 00 00"},
		{Type: typeProgress, Group: "g"}: {
			"0000 02", topic, text("orders"), "02 00000002 00 02", topic, text("orders"), "03 00000000 00000001 00 02", topic, text("bills"), "00 00",
		},
	} {
		b, err := hex.DecodeString(strings.ReplaceAll(strings.Join(parts, ""), " ", ""))
		if err != nil {
			t.Fatal(err)
		}
		list[k] = b
	}
	return list
}

// value encodes the group's current record value for a key.
func (g *Group) value(k kind.Key) []byte {
	switch k.Type {
	case typeGroup:
		return groupValue(g.epoch, g.hash)
	case typeTarget:
		return kind.EpochValue(g.target.Epoch, g.target.ComputedMs)
	case typeMember:
		return g.member(k.Part).metadata()
	case typeMemberTarget:
		topics, _ := g.target.Of.Get(k.Part)
		return kind.TopicsValue(topics)
	case typeCurrent:
		return g.member(k.Part).current()
	}
	return g.progress.value()
}

func TestRecordsMatchApacheKafka(t *testing.T) {
	g := newGroup("g")
	for k, value := range values(t) {
		if err := g.Fold(k, value); err != nil {
			t.Fatalf("%+v: %v", k, err)
		}
		if got := g.value(k); !bytes.Equal(got, value) {
			t.Errorf("%+v:\n%x is re-encoded as\n%x", k, value, got)
		}
	}
	if m := g.member("m"); m == nil || m.Epoch != 3 || len(m.Assigned) != 1 || len(g.Keys()) != 6 {
		t.Errorf("%+v, keys %v", m, g.Keys())
	}
}

// A member that an earlier release stored with state 1 keeps its epoch and its partitions, and is stored again with Apache Kafka's state, 0.
func TestMemberStateMatchesApacheKafka(t *testing.T) {
	const stateOffset = 10 // after the version and two epochs
	w, key := newHarness(t), kind.Key{Type: typeCurrent, Group: "g", Part: "m"}
	w.topic("orders", 2)
	epoch := w.beat("m", 0, "orders").MemberEpoch
	w.finishTasks()
	epoch = w.beat("m", epoch).MemberEpoch
	want := w.g.value(key)
	if want[stateOffset] != 0 {
		t.Fatalf("the member is stored with state %d, want 0", want[stateOffset])
	}
	earlier := bytes.Clone(want)
	earlier[stateOffset] = 1
	if err := w.g.Fold(key, earlier); err != nil {
		t.Fatal(err)
	}
	if a := w.beat("m", epoch); a.ErrorCode != 0 || a.MemberEpoch != epoch || !bytes.Equal(w.g.value(key), want) {
		t.Errorf("response %+v and record %x, want epoch %d and record %x", a, w.g.value(key), epoch, want)
	}
}

// Any record is either rejected or survives an encoding round trip, and the group keeps working after loading it.
func FuzzRecords(f *testing.F) {
	for k, value := range values(f) {
		f.Add(uint16(k.Type), value)
	}
	f.Fuzz(func(t *testing.T, of uint16, value []byte) {
		k, w := kind.Key{Type: kind.Type(of), Group: "g"}, newHarness(t)
		if k.Type.HasPart() {
			k.Part = "m"
		}
		if !slices.Contains(Types, k.Type) || value == nil || w.g.Fold(k, value) != nil {
			return
		}
		again := newGroup("g")
		if err := again.Fold(k, w.g.value(k)); err != nil || dumpState(again) != dumpState(w.g) {
			t.Fatalf("%x was decoded, but its re-encoding does not round-trip: %v", value, err)
		}
		w.turn(w.g.Begin)
		w.beat("m", 0, "orders")
		w.finishTasks()
		w.g.Describe(w.topics)
	})
}

// A partition is assigned as soon as the share coordinator has initialized it. Partitions of a new topic start where the group's configs specify, and
// partitions added later start at their first record.
func TestPartitionsAreInitializedBeforeAssignment(t *testing.T) {
	w := newHarness(t)
	w.topic("orders", 2)
	a := w.beat("m", 0, "orders", "later")
	wantInit := fmt.Sprint([]From{{Part{idOf("orders"), "orders", []int32{0, 1}}, -1}})
	if a.ErrorCode != 0 || len(a.Assignment.TopicPartitions) != 0 || fmt.Sprint(w.tasks[0].From) != wantInit {
		t.Fatalf("unexpected response %+v and tasks %+v", a, w.tasks)
	}
	w.finishTasks()
	if a = w.beat("m", a.MemberEpoch); a.Assignment == nil || fmt.Sprint(a.Assignment.TopicPartitions[0].Partitions) != "[0 1]" {
		t.Fatalf("%+v", a)
	}
	w.nowMs += 2000
	w.topic("orders", 3)
	if a = w.beat("m", a.MemberEpoch); len(w.tasks) != 1 || w.tasks[0].From[0].Offset != 0 || fmt.Sprint(w.tasks[0].From[0].Partitions) != "[2]" {
		t.Fatalf("unexpected response %+v and tasks %+v", a, w.tasks)
	}
	w.failover(true) // the task's result is lost
	if len(w.tasks) != 1 || w.tasks[0].From[0].Offset != 0 {
		t.Fatalf("new coordinator has tasks %+v, want one initialization at offset 0", w.tasks)
	}
	w.deliver(Failed(partsOf(w.tasks[0])))
	w.tasks = nil
	if w.beat("m", a.MemberEpoch); len(w.tasks) != 1 {
		t.Fatalf("rejected partition was not retried: %+v", w.tasks)
	}
	w.finishTasks()
	w.nowMs += 2000
	if a = w.beat("m", a.MemberEpoch); a.Assignment == nil || fmt.Sprint(a.Assignment.TopicPartitions[0].Partitions) != "[0 1 2]" {
		t.Errorf("%+v", a)
	}
}

// After any sequence of events, the log matches the group, members are assigned only initialized partitions that they subscribe to, and every such
// partition is assigned.
func TestRandomGroups(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for range 200 {
		w := newHarness(t)
		names := []string{"a", "b", "c"}
		epochs := map[string]int32{}
		for range 150 {
			id := fmt.Sprint("m", r.IntN(5))
			switch r.IntN(12) {
			case 0:
				w.topic(names[r.IntN(3)], r.IntN(4))
			case 1:
				w.failover(r.IntN(2) == 0)
			case 2:
				if len(w.tasks) > 0 {
					w.deliver(Failed(partsOf(w.tasks[0])))
					w.tasks = w.tasks[1:]
				}
			case 3, 4:
				w.finishTasks()
			case 5:
				w.beat(id, kind.Leaving)
			case 6, 7:
				if a := w.beat(id, kind.Joining, names[:1+r.IntN(3)]...); a.ErrorCode == 0 {
					epochs[id] = a.MemberEpoch
				}
			default:
				if a := w.beat(id, epochs[id]+int32(r.IntN(20)/19)); a.ErrorCode == 0 {
					epochs[id] = a.MemberEpoch
				}
			}
			w.nowMs += r.Int64N(600)
		}
		w.settle()
		w.failover(true)
	}
}

// settle lets all members reconcile and checks their assignments.
func (w *harness) settle() {
	w.t.Helper()
	for range 4 {
		w.finishTasks()
		w.nowMs += 2000
		for _, m := range w.g.members.Scan {
			w.beat(m.ID, m.Epoch)
		}
	}
	read := map[string]bool{}
	for _, m := range w.g.members.Scan {
		for _, t := range m.Assigned {
			topic := w.image.Topic(t.ID)
			if topic == nil || !slices.Contains(m.Topics, topic.Name) {
				w.t.Fatalf("%s is assigned a topic that it does not subscribe to: %+v", m.ID, m)
			}
			for _, n := range t.Partitions {
				read[fmt.Sprint(topic.Name, n)] = true
			}
		}
	}
	for _, name := range w.g.topics.Keys() {
		if topic := w.image.TopicByName(name); topic != nil {
			for n := range topic.PartitionCount() {
				if !read[fmt.Sprint(name, n)] {
					w.t.Fatalf("partition %d of %s is unassigned:\n%s", n, name, dumpState(w.g))
				}
			}
		}
	}
}

// Offsets can be altered and deleted while the group is empty.
func TestOffsetsOfEmptyGroups(t *testing.T) {
	w := newHarness(t)
	w.topic("orders", 2)
	alter := func() *Altered {
		q := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "orders",
			Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: 1, StartOffset: 5}, {Partition: 7}}}}}
		return w.turn(func(t *kind.Turn) { w.g.HandleRequest(t, q) }).(*Altered)
	}
	forget := func(topics ...string) *Deleting {
		q := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g"}
		for _, topic := range topics {
			q.Topics = append(q.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: topic})
		}
		return w.turn(func(t *kind.Turn) { w.g.HandleRequest(t, q) }).(*Deleting)
	}
	a := alter()
	if p := a.Topics[0].Partitions; p[0].ErrorCode != 0 || errcode.Code(p[1].ErrorCode) != errcode.UnknownTopicOrPartition || a.Initialize.From[0].Offset != 5 {
		t.Fatalf("%+v", a)
	}
	w.deliver(Initialized(partsOf(a.Initialize)))
	if d := forget("orders"); fmt.Sprint(d.Partitions) != fmt.Sprint(Parts{{idOf("orders"), "orders", []int32{1}}}) || w.g.IsDeleted() {
		t.Fatalf("%+v", d)
	}
	if d := forget("orders"); len(d.Partitions) != 1 || len(d.Partitions[0].Partitions) != 2 {
		t.Errorf("retry of an unconfirmed deletion: %+v", d)
	}
	w.deliver(StateDeleted{{ID: idOf("orders")}})
	if d := forget("orders", "none"); len(d.Partitions) != 0 || len(d.Topics) != 2 || d.Topics[0].ErrorCode == 0 {
		t.Errorf("deletion of already deleted offsets: %+v", d)
	}
	w.beat("m", 0, "orders")
	if a := alter(); errcode.Code(a.ErrorCode) != errcode.NonEmptyGroup {
		t.Errorf("alter with a member: got %+v, want NON_EMPTY_GROUP", a)
	}
	w.finishTasks()
	w.beat("m", kind.Leaving)
	d := forget()
	if w.deliver(StateDeleted(d.Partitions)); len(d.Partitions) != 1 || !w.g.IsDeletable(w.topics) {
		t.Errorf("deletion of all offsets: %+v", d)
	}
	w.failover(false)
}
