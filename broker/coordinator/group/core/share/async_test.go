package share

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/internal/kafka"
)

// asyncHarness is a harness with a share coordinator that has its own state. Requests reach the share coordinator after a random delay, and their
// results reach the group later or never.
type asyncHarness struct {
	*harness
	r        *rand.Rand
	inFlight []stateRequest
	known    map[string]bool // partitions that have state at the share coordinator
}

type stateRequest struct {
	from     []From
	forget   Parts
	executed bool
}

func partition(id kafka.TopicID, n int32) string { return fmt.Sprint(id, n) }

// execute executes a request at the share coordinator.
func (w *asyncHarness) execute(e *stateRequest) {
	if e.executed {
		return
	}
	for _, from := range e.from {
		for _, n := range from.Partitions {
			w.known[partition(from.ID, n)] = true
		}
	}
	for _, t := range e.forget {
		for _, n := range t.Partitions {
			delete(w.known, partition(t.ID, n))
		}
	}
	e.executed = true
}

// advanceRequest advances one random in-flight request by one step.
func (w *asyncHarness) advanceRequest() {
	for _, task := range w.tasks {
		w.inFlight = append(w.inFlight, stateRequest{from: task.From})
	}
	if w.tasks = nil; len(w.inFlight) == 0 {
		return
	}
	i := w.r.IntN(len(w.inFlight))
	if e := &w.inFlight[i]; !e.executed {
		w.execute(e)
		return
	}
	e := w.inFlight[i]
	w.inFlight = append(w.inFlight[:i], w.inFlight[i+1:]...)
	if e.forget != nil {
		w.deliver(StateDeleted(e.forget))
		return
	}
	w.deliver(Initialized(partsOf(Initialize{From: e.from})))
}

// admin alters or deletes offsets if no request is in flight, and may disconnect. Members can join while its request is in flight.
func (w *asyncHarness) admin(names []string) {
	if len(w.inFlight)+len(w.tasks) > 0 {
		return
	}
	var e stateRequest
	name := names[w.r.IntN(len(names))]
	w.turn(func(t *kind.Turn) {
		if w.r.IntN(2) == 0 {
			q := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: name,
				Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: w.r.Int32N(3), StartOffset: 5}}}}}
			e.from = w.g.alter(t, q).Initialize.From
			return
		}
		q := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g"}
		if w.r.IntN(2) == 0 {
			q.Topics = []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: name}}
		}
		e.forget = w.g.deleteOffsets(t, q).Partitions
	})
	if len(e.from)+len(e.forget) == 0 {
		return
	}
	switch w.r.IntN(6) { // the client may disconnect before or after the request arrives
	case 0:
	case 1:
		w.execute(&e)
	default:
		w.inFlight = append(w.inFlight, e)
	}
}

// With arbitrary admin requests, membership changes and delays, the share coordinator eventually has state for every assigned partition.
func TestAssignedPartitionsHaveShareState(t *testing.T) {
	for seed := range uint64(200) {
		w := &asyncHarness{harness: newHarness(t), r: rand.New(rand.NewPCG(seed, 1)), known: map[string]bool{}}
		names := []string{"a", "b"}
		w.topic("a", 1)
		w.topic("b", 2)
		for range 120 {
			id := fmt.Sprint("m", w.r.IntN(2))
			switch w.r.IntN(10) {
			case 0:
				w.topic(names[w.r.IntN(2)], 1+w.r.IntN(3))
			case 1, 2, 3:
				w.admin(names)
			case 4:
				w.beat(id, kind.Joining, names[:1+w.r.IntN(2)]...)
			case 5:
				w.beat(id, kind.Leaving)
			default:
				w.advanceRequest()
			}
			w.nowMs += w.r.Int64N(2000)
		}
		w.beat("m0", kind.Joining, names...)
		for range 60 {
			for range 10 {
				w.advanceRequest()
			}
			w.nowMs += 2000
			for _, m := range w.g.members.Scan {
				w.beat(m.ID, m.Epoch)
			}
		}
		read := 0
		for _, m := range w.g.members.Scan {
			for _, topic := range m.Assigned {
				for _, n := range topic.Partitions {
					if read++; !w.known[partition(topic.ID, n)] {
						t.Fatalf("seed %d: share coordinator has no state for partition %d of %s\n%s", seed, n, topic.ID, dumpState(w.g))
					}
				}
			}
		}
		if read < w.image.TopicByName("a").PartitionCount()+w.image.TopicByName("b").PartitionCount() {
			t.Fatalf("seed %d: some partitions are unassigned\n%s", seed, dumpState(w.g))
		}
	}
}
