package streams

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Task is the processing of one partition of each input topic by a subtopology.
type Task struct {
	Subtopology string
	Partition   int32
	// Epoch is the member epoch at which an owned active task was assigned. The member may not commit offsets for the task with an older epoch. Epoch is
	// 0 in all other contexts.
	Epoch int32
}

// withoutEpoch returns the task without its epoch, for use as a key.
func (t Task) withoutEpoch() Task { return Task{Subtopology: t.Subtopology, Partition: t.Partition} }

// Role is the role in which a member runs a task.
type Role int

// The task roles.
const (
	Active  Role = iota // processes records
	Standby             // maintains a copy of the state
	Warmup              // restores the state before becoming active
	roles
)

// Roles holds tasks by role. Each list is sorted and has no duplicates.
type Roles [roles][]Task

func (r Roles) equal(o Roles) bool { return slices.EqualFunc(r[:], o[:], slices.Equal) }

// empty reports whether r has no tasks.
func (r Roles) empty() bool { return r.equal(Roles{}) }

// intersects reports whether r and o have any task in the same role.
func (r Roles) intersects(o Roles) bool {
	for role := range roles {
		if slices.ContainsFunc(r[role], func(t Task) bool { return has(o[role], t) }) {
			return true
		}
	}
	return false
}

// compare orders tasks by subtopology and partition, ignoring their epochs.
func compare(a, b Task) int {
	return cmp.Or(strings.Compare(a.Subtopology, b.Subtopology), cmp.Compare(a.Partition, b.Partition))
}

// has reports whether a sorted list contains a task.
func has(list []Task, t Task) bool {
	_, ok := slices.BinarySearchFunc(list, t, compare)
	return ok
}

// without returns a copy of list without t.
func without(list []Task, t Task) []Task {
	return slices.DeleteFunc(slices.Clone(list), func(o Task) bool { return compare(o, t) == 0 })
}

// with returns a sorted copy of list with more tasks added. list must not already contain them.
func with(list []Task, more ...Task) []Task {
	list = slices.Concat(list, more)
	slices.SortFunc(list, compare)
	return list
}

// taskIDs converts tasks to their wire form, grouped by subtopology.
func taskIDs(list []Task) []kmsg.TaskIDs {
	ids := []kmsg.TaskIDs{}
	for _, t := range list {
		if n := len(ids); n == 0 || ids[n-1].SubtopologyID != t.Subtopology {
			ids = append(ids, kmsg.TaskIDs{SubtopologyID: t.Subtopology})
		}
		last := &ids[len(ids)-1]
		last.Partitions = append(last.Partitions, t.Partition)
	}
	return ids
}

// tasksOf converts tasks from their wire form.
func tasksOf(ids []kmsg.TaskIDs) []Task {
	var list []Task
	for _, s := range ids {
		for _, n := range s.Partitions {
			list = append(list, Task{Subtopology: s.SubtopologyID, Partition: n})
		}
	}
	slices.SortFunc(list, compare)
	return slices.Compact(list)
}

// in reports whether o has every task of r in the same role.
func (r Roles) in(o Roles) bool {
	for role := range roles {
		if slices.ContainsFunc(r[role], func(t Task) bool { return !has(o[role], t) }) {
			return false
		}
	}
	return true
}
