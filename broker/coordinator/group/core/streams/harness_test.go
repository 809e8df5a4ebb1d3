package streams

import (
	"bytes"
	"fmt"
	"slices"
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
	image  *image.Image
	topics *kind.Topics
}

type entry struct {
	kind.Key
	value []byte
}

func newHarness(t testing.TB) *harness {
	w := &harness{t: t, g: newGroup("app"), rules: Defaults, nowMs: 1_000_000, timers: map[logcore.Timer]int64{}, image: image.Empty()}
	w.rules.InitialDelayMs, w.rules.AssignmentMs = 0, 0
	return w
}

// topic creates a topic or adds partitions to it.
func (w *harness) topic(name string, partitions int32) {
	w.t.Helper()
	d, at := image.NewDelta(w.image), w.image.At().Offset+1
	var id kafka.TopicID
	copy(id[:], name)
	records := []record.Record{&record.TopicRecord{Name: name, TopicID: id}}
	has := partitionsOf(w.topics, name)
	if has > 0 {
		records = nil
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
}

// turn runs one turn of the group and returns its response.
func (w *harness) turn(do func(*kind.Turn)) *Response {
	w.t.Helper()
	effects := logcore.Effects{}
	before := w.g.Copy()
	written := len(w.log)
	do(&kind.Turn{
		World: kind.World{NowMs: w.nowMs, WallMs: w.nowMs, Topics: w.topics, Rules: &w.rules},
		Group: "app", Client: kind.Client{ID: "client", Host: "/127.0.0.1"}, Effects: &effects,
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
	if len(effects.Replies) == 0 {
		return nil
	}
	a := effects.Replies[0].Response.(*Response)
	if a.ErrorCode != 0 && (len(w.log) != written || !sameState(before.(*Group), w.g)) {
		w.t.Fatalf("rejected heartbeat changed the group: %v", kind.Text(a.ErrorMessage))
	}
	return a
}

func (w *harness) send(q *kmsg.StreamsGroupHeartbeatRequest) *Response {
	w.t.Helper()
	if err := Check(q); err != nil {
		return ErrorResponse(err)
	}
	return w.turn(func(t *kind.Turn) { w.g.HandleRequest(t, q) })
}

// fire advances the clock to a timer's deadline and fires it. It returns false if the timer is not set.
func (w *harness) fire(timer logcore.Timer) bool {
	at, set := w.timers[timer]
	if !set {
		return false
	}
	delete(w.timers, timer)
	w.nowMs = max(w.nowMs, at)
	w.turn(func(t *kind.Turn) { w.g.Fired(t, timer) })
	return true
}

// failover fails over to a new coordinator, which loads the log with or without compaction.
func (w *harness) failover(compacted bool) {
	w.t.Helper()
	next := newGroup("app")
	for i, e := range w.log {
		if compacted && slices.ContainsFunc(w.log[i+1:], func(later entry) bool { return later.Key == e.Key }) {
			continue
		}
		if err := next.Fold(e.Key, e.value); err != nil {
			w.t.Fatalf("%+v: %v", e.Key, err)
		}
	}
	if !sameState(w.g, next) {
		w.t.Fatalf("live group differs from the replayed log:\n%s\n%s", dumpState(w.g), dumpState(next))
	}
	w.g, w.timers = next, map[logcore.Timer]int64{}
	w.turn(w.g.Begin)
}

// sameState reports whether two groups have the same persistent state.
func sameState(a, b *Group) bool { return dumpState(a) == dumpState(b) }

// dumpState formats all of a group's persistent state.
func dumpState(g *Group) string {
	var b bytes.Buffer
	fmt.Fprintln(&b, g.summary, g.target.Epoch, g.target.ComputedMs, g.hasSummary, g.target.Recorded, g.holders.Keys(), g.static.Keys())
	if g.topology != nil {
		fmt.Fprintf(&b, "%x\n", topologyValue(g.topology))
	}
	for _, m := range g.members.Scan {
		target, had := g.target.Of.Get(m.ID)
		fmt.Fprintf(&b, "%s %x %x %v %v\n", m.ID, m.metadata(), m.current(), target, had)
	}
	return b.String()
}

// application returns the test topology, in which one subtopology repartitions records and another counts them.
func application() *Topology {
	return &Topology{Epoch: 1, Subtopologies: []subtopology{part("0", "in", "", "r", ""), part("1", "", "r", "", "log")}}
}

// joinRequest returns a member's first heartbeat.
func joinRequest(id, process string) *kmsg.StreamsGroupHeartbeatRequest {
	q := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	q.Version, q.Group, q.MemberID, q.ProcessID, q.Topology, q.RebalanceTimeoutMillis = 1, "app", id, &process, application(), 60_000
	q.ActiveTasks, q.StandbyTasks, q.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	return q
}

// heartbeatRequest returns a subsequent heartbeat of a member that owns the given tasks.
func heartbeatRequest(id string, epoch int32, has Roles) *kmsg.StreamsGroupHeartbeatRequest {
	q := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	q.Version, q.Group, q.MemberID, q.MemberEpoch = 1, "app", id, epoch
	q.ActiveTasks, q.StandbyTasks, q.WarmupTasks = taskIDs(has[Active]), taskIDs(has[Standby]), taskIDs(has[Warmup])
	return q
}
