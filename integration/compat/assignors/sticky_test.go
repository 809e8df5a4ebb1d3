//go:build processes

package assignors

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"kvorum/broker/coordinator/group/core/streams"
	"kvorum/integration/kit/peer"
)

// TestTaskAssignmentsMatchApacheKafka checks that every target assignment of 1,000 random streams groups equals the assignment that Apache Kafka's
// assignor computes for the same group.
func TestTaskAssignmentsMatchApacheKafka(t *testing.T) {
	kit := peer.Require(t, peer.V44)
	var inputs bytes.Buffer
	var ours []map[string][2][]string // kvorum's assignment for each input line
	lines := json.NewEncoder(&inputs)
	for seed := range uint64(groups) {
		a := randomApplication(rand.New(rand.NewPCG(seed, 1071)))
		for range 1 + a.r.IntN(4) {
			a.change()
			if err := lines.Encode(a.javaInput()); err != nil {
				t.Fatal(err)
			}
			assignment := map[string][2][]string{}
			for i, roles := range streams.Sticky(a.workers, a.work, a.standbys) {
				w := &a.workers[i]
				w.Has = roles
				assignment[w.ID] = [2][]string{names(roles[streams.Active]), names(roles[streams.Standby])}
			}
			ours = append(ours, assignment)
		}
	}
	out, err := kit.Program(t.Context(), "programs/Sticky.java", &inputs)
	if err != nil {
		t.Fatal(err)
	}
	outputs := json.NewDecoder(bytes.NewReader(out))
	for i, our := range ours {
		var theirs map[string][2][]string
		if err := outputs.Decode(&theirs); err != nil {
			t.Fatalf("decode assignment %d of %d: %v", i, len(ours), err)
		}
		if a, b := fmt.Sprint(our), fmt.Sprint(theirs); a != b {
			t.Fatalf("change %d: the sticky assignment for %d members is\n%s\nbut Apache Kafka assigns\n%s", i, len(our), a, b)
		}
	}
}

// application is a streams group whose membership changes randomly.
type application struct {
	r        *rand.Rand
	workers  []streams.Worker
	work     []streams.Work
	standbys int
}

// randomApplication returns an empty group with random subtopologies.
func randomApplication(r *rand.Rand) *application {
	a := &application{r: r, standbys: r.IntN(3)}
	for n := range 1 + r.IntN(4) {
		a.work = append(a.work, streams.Work{Subtopology: fmt.Sprint(n), Tasks: 1 + r.Int32N(20), Stateful: r.IntN(3) > 0})
	}
	return a
}

// change randomly removes and adds members. It also gives both new and existing members random task offsets, which represent local state on disk.
func (a *application) change() {
	a.workers = slices.DeleteFunc(a.workers, func(streams.Worker) bool { return a.r.IntN(4) == 0 })
	for range 1 + a.r.IntN(8) {
		a.workers = append(a.workers, streams.Worker{ID: fmt.Sprintf("%x", a.r.Uint64()), Process: fmt.Sprintf("process-%x", a.r.IntN(12))})
	}
	for i := range a.workers {
		offsets := map[streams.Task]int64{}
		for range a.r.IntN(6) {
			of := a.work[a.r.IntN(len(a.work))]
			offsets[streams.Task{Subtopology: of.Subtopology, Partition: a.r.Int32N(of.Tasks)}] = a.r.Int64N(1000)
		}
		a.workers[i].Offsets = offsets
	}
}

// javaInput encodes the group for the Java side.
func (a *application) javaInput() any {
	type member struct {
		ID      string           `json:"id"`
		Process string           `json:"process"`
		Active  []string         `json:"active"`
		Standby []string         `json:"standby"`
		Offsets map[string]int64 `json:"offsets"`
	}
	members := make([]member, len(a.workers))
	for i, w := range a.workers {
		members[i] = member{w.ID, w.Process, names(w.Has[streams.Active]), names(w.Has[streams.Standby]), map[string]int64{}}
		for task, offset := range w.Offsets {
			members[i].Offsets[name(task)] = offset
		}
	}
	return map[string]any{"members": members, "work": a.work, "standbys": a.standbys}
}

func name(t streams.Task) string { return fmt.Sprintf("%s_%d", t.Subtopology, t.Partition) }

// names returns the sorted names of the tasks.
func names(tasks []streams.Task) []string {
	set := map[string]bool{}
	for _, t := range tasks {
		set[name(t)] = true
	}
	return slices.Sorted(maps.Keys(set))
}
