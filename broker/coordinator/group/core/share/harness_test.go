package share

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// harness holds a group with its log, its timers and the cluster's topics.
type harness struct {
	t      testing.TB
	g      *Group
	log    []entry
	rules  Rules
	nowMs  int64
	timers map[logcore.Timer]int64
	tasks  []Initialize // pending tasks
	image  *image.Image
	topics *kind.Topics
}

type entry struct {
	kind.Key
	value []byte
}

func newHarness(t testing.TB) *harness {
	return &harness{t: t, g: newGroup("g"), rules: Defaults, nowMs: 1_000_000, timers: map[logcore.Timer]int64{}, image: image.Empty()}
}

func idOf(name string) (id kafka.TopicID) {
	copy(id[:], name)
	return id
}

// topic creates a topic or adds partitions to it. It deletes the topic if partitions is 0.
func (w *harness) topic(name string, partitions int) {
	w.t.Helper()
	d, at, id := image.NewDelta(w.image), w.image.At().Offset+1, idOf(name)
	var records []record.Record
	has := 0
	if meta := w.image.Topic(id); meta != nil {
		has = meta.PartitionCount()
	}
	switch {
	case partitions == 0 && has > 0:
		records = append(records, &record.RemoveTopicRecord{TopicID: id})
	case has == 0 && partitions > 0:
		records = append(records, &record.TopicRecord{Name: name, TopicID: id})
	}
	for n := has; n < partitions; n++ {
		p := record.NewPartitionRecord()
		p.TopicID, p.PartitionID, p.Replicas, p.ISR, p.Leader = id, kafka.PartitionID(n), []kafka.BrokerID{1}, []kafka.BrokerID{1}, 1
		records = append(records, p)
	}
	for _, r := range records {
		if err := d.ReplayAt(at, r); err != nil {
			w.t.Fatal(err)
		}
	}
	w.image = d.Apply(image.Position{Offset: at})
	w.topics = w.topics.Next(d.Changes(w.image))
	if partitions == 0 && has > 0 {
		w.deliver(TopicsDeleted{id: true})
	}
}

// turn runs one turn of the group and returns its response.
func (w *harness) turn(do func(*kind.Turn)) kmsg.Response {
	w.t.Helper()
	effects := logcore.Effects{}
	do(&kind.Turn{
		World: kind.World{NowMs: w.nowMs, WallMs: w.nowMs, Topics: w.topics, Rules: &w.rules},
		Group: "g", Client: kind.Client{ID: "client", Host: "/127.0.0.1"}, Effects: &effects,
		Write: func(k kind.Key, value []byte) {
			w.log = append(w.log, entry{k, value})
			if err := w.g.Fold(k, value); err != nil {
				w.t.Fatalf("%+v: %v", k, err)
			}
		},
	})
	for _, c := range effects.Timers {
		if c.AtMs == 0 {
			delete(w.timers, c.Timer)
		} else {
			w.timers[c.Timer] = c.AtMs
		}
	}
	for _, task := range effects.Tasks {
		w.tasks = append(w.tasks, task.(Initialize))
	}
	if len(effects.Replies) == 0 {
		return nil
	}
	return effects.Replies[0].Response.(kmsg.Response)
}

func (w *harness) deliver(e any) { w.turn(func(t *kind.Turn) { w.g.HandleEvent(t, e) }) }

// finishTasks completes all pending tasks.
func (w *harness) finishTasks() {
	for len(w.tasks) > 0 {
		task := w.tasks[0]
		w.tasks = w.tasks[1:]
		w.deliver(Initialized(partsOf(task)))
	}
}

func partsOf(task Initialize) (parts Parts) {
	for _, from := range task.From {
		parts = append(parts, from.Part)
	}
	return parts
}

// beat sends a member's heartbeat and checks that a rejected heartbeat changes nothing.
func (w *harness) beat(id string, epoch int32, topics ...string) *kmsg.ShareGroupHeartbeatResponse {
	w.t.Helper()
	q := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "g", MemberID: id, MemberEpoch: epoch, SubscribedTopicNames: topics}
	if err := Check(q); err != nil {
		return ErrorResponse(err)
	}
	written, before := len(w.log), dumpState(w.g)
	a := w.turn(func(t *kind.Turn) { w.g.HandleRequest(t, q) }).(*kmsg.ShareGroupHeartbeatResponse)
	if a.ErrorCode != 0 && (len(w.log) != written || dumpState(w.g) != before) {
		w.t.Fatalf("rejected heartbeat changed the group: %v", kind.Text(a.ErrorMessage))
	}
	return a
}

// failover fails over to a new coordinator, which loads the log with or without compaction.
func (w *harness) failover(compacted bool) {
	w.t.Helper()
	next := newGroup("g")
	for i, e := range w.log {
		if compacted && slices.ContainsFunc(w.log[i+1:], func(later entry) bool { return later.Key == e.Key }) {
			continue
		}
		if err := next.Fold(e.Key, e.value); err != nil {
			w.t.Fatalf("%+v: %v", e.Key, err)
		}
	}
	if a, b := dumpState(w.g), dumpState(next); a != b {
		w.t.Fatalf("live group differs from the replayed log:\n%s\n%s", a, b)
	}
	w.g, w.timers, w.tasks = next, map[logcore.Timer]int64{}, nil
	w.turn(w.g.Begin)
}

// dumpState formats all of a group's persistent state.
func dumpState(g *Group) string {
	var b strings.Builder
	fmt.Fprintln(&b, g.epoch, g.hash, g.target.Epoch, g.target.ComputedMs, g.hasEpoch, g.target.Recorded, g.topics.Keys(), g.bytes)
	if g.progress != nil {
		fmt.Fprintf(&b, "%x\n", g.progress.value())
	}
	for _, m := range g.members.Scan {
		target, had := g.target.Of.Get(m.ID)
		fmt.Fprintf(&b, "%s %x %x %v %v\n", m.ID, m.metadata(), m.current(), ordered(target), had)
	}
	return b.String()
}
