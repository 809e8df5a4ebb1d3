package streams

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// tasks parses a list of subtopology_partition pairs, such as "0_1 0_2".
func tasks(text string) (list []Task) {
	for _, word := range strings.Fields(text) {
		part, number, _ := strings.Cut(word, "_")
		n, err := strconv.Atoi(number)
		if err != nil {
			panic(err)
		}
		list = append(list, Task{Subtopology: part, Partition: int32(n)})
	}
	slices.SortFunc(list, compare)
	return list
}

func written(list []Task) string {
	words := make([]string, len(list))
	for i, t := range list {
		words[i] = fmt.Sprintf("%s_%d", t.Subtopology, t.Partition)
	}
	return strings.Join(words, " ")
}

func worker(id, process, active, standby string) Worker {
	return Worker{ID: id, Process: process, Has: Roles{tasks(active), tasks(standby), nil}}
}

func workerWithState(id, process string, offsets map[string]int64) Worker {
	w := Worker{ID: id, Process: process, Offsets: map[Task]int64{}}
	for task, offset := range offsets {
		w.Offsets[tasks(task)[0]] = offset
	}
	return w
}

// These cases come from the tests and the rules of StickyTaskAssignor in Apache Kafka 4.4.
func TestSticky(t *testing.T) {
	one := func(n int32) []Work { return []Work{{"0", n, true}} }
	for _, c := range []struct {
		what     string
		workers  []Worker
		work     []Work
		standbys int
		want     []string // active | standby
	}{
		{"members keep their tasks", []Worker{worker("a", "p", "0_1", ""), worker("b", "q", "0_0", "")}, one(2), 0, []string{"0_1 | ", "0_0 | "}},
		{"new member gets its quota", []Worker{worker("a", "p", "0_0 0_1 0_2 0_3", ""), worker("b", "q", "", "")}, one(4), 0,
			[]string{"0_0 0_1 | ", "0_2 0_3 | "}},
		{"a standby takes over", []Worker{worker("a", "p", "0_0", ""), worker("b", "q", "", "0_1"), worker("c", "r", "", "")}, one(2), 0,
			[]string{"0_0 | ", "0_1 | ", " | "}},
		{"tasks follow local state after a restart", []Worker{
			workerWithState("a", "p", map[string]int64{"0_2": 9, "0_3": 9}), workerWithState("b", "q", map[string]int64{"0_0": 9, "0_1": 9}),
		}, one(4), 0, []string{"0_2 0_3 | ", "0_0 0_1 | "}},
		{"member with the highest offset gets the task", []Worker{
			worker("member1", "process1", "0_0", ""), worker("member2", "process2", "", "0_0 0_1"),
			workerWithState("member3", "process3", map[string]int64{"0_0": 1e6, "0_1": 1e6, "0_2": 100}),
			workerWithState("member4", "process4", map[string]int64{"0_2": 50}),
		}, one(4), 0, []string{"0_0 | ", "0_1 | ", "0_2 | ", "0_3 | "}},
		{"a standby stays where it is if the task goes elsewhere", []Worker{
			worker("member1", "process1", "", "0_2"), worker("member2", "process2", "0_0", "0_2"),
			worker("member3", "process3", "0_1", ""), worker("member4", "process4", "", ""),
		}, one(3), 1, []string{"0_2 | 0_0", "0_0 | 0_2", "0_1 | ", " | 0_1"}},
		{"no standby in the active task's process", []Worker{worker("a", "p", "", ""), worker("b", "p", "", "")}, one(2), 1, []string{"0_0 | ", "0_1 | "}},
		{"no standby for stateless tasks", []Worker{worker("a", "p", "", ""), worker("b", "q", "", "")}, []Work{{"0", 2, false}}, 1,
			[]string{"0_0 | ", "0_1 | "}},
	} {
		got := Sticky(c.workers, c.work, c.standbys)
		for i, w := range c.workers {
			if actual := written(got[i][Active]) + " | " + written(got[i][Standby]); actual != c.want[i] {
				t.Errorf("%s: %s got %q, want %q", c.what, w.ID, actual, c.want[i])
			}
		}
	}
}

// These properties hold for every assignment, regardless of the previous one.
func TestStickyProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var work []Work
		for i := range rapid.IntRange(1, 4).Draw(t, "parts") {
			work = append(work, Work{strconv.Itoa(i), rapid.Int32Range(1, 9).Draw(t, "tasks"), rapid.Bool().Draw(t, "stateful")})
		}
		standbys := rapid.IntRange(0, 2).Draw(t, "standbys")
		var workers []Worker
		for i := range rapid.IntRange(1, 8).Draw(t, "members") {
			workers = append(workers, Worker{ID: fmt.Sprint("m", i), Process: fmt.Sprint("p", rapid.IntRange(0, 4).Draw(t, "process"))})
		}
		for round := range 3 {
			got := Sticky(workers, work, standbys)
			checkAssignment(t, workers, work, standbys, got)
			for i := range workers {
				workers[i].Has = got[i]
			}
			if rapid.Bool().Draw(t, "leaves") && len(workers) > 1 {
				workers = workers[1:]
			}
			workers = append(workers, Worker{ID: fmt.Sprint("n", round), Process: "p1"})
		}
	})
}

func checkAssignment(t *rapid.T, workers []Worker, work []Work, standbys int, got []Roles) {
	active, runs := map[Task]int{}, map[string]int{} // runs counts a process's copies of a task
	processes, maxActive := map[string]bool{}, 0
	for i, w := range workers {
		processes[w.Process] = true
		maxActive = max(maxActive, len(got[i][Active]))
		for _, role := range []Role{Active, Standby} {
			for _, task := range got[i][role] {
				runs[w.Process+" "+written([]Task{task})]++
				if role == Active {
					active[task]++
				}
			}
		}
	}
	for task, n := range runs {
		if n != 1 {
			t.Fatalf("process and task %s: assigned %d times, want once", task, n)
		}
	}
	all, copies := 0, 0
	for _, w := range work {
		all += int(w.Tasks)
		copies += int(w.Tasks)
		if w.Stateful {
			copies += int(w.Tasks) * min(standbys, len(processes)-1)
		}
	}
	if len(active) != all || len(runs) != copies {
		t.Fatalf("%d of %d tasks are active, and %d of %d replicas are assigned", len(active), all, len(runs), copies)
	}
	if limit := (all + len(workers) - 1) / len(workers); maxActive > limit {
		t.Fatalf("a member has %d active tasks, which exceeds the quota of %d", maxActive, limit)
	}
}
