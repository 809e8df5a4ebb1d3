package streams

import (
	"cmp"
	"container/heap"
	"slices"

	"kvorum/broker/coordinator/group/core/assignor"
	"kvorum/broker/coordinator/group/core/kind"
)

// Worker is a member as input for the assignor.
type Worker struct {
	ID, Process string
	Has         Roles          // current tasks
	Offsets     map[Task]int64 // reported changelog offsets of the member's local state
}

// Work describes the tasks of one subtopology.
type Work struct {
	Subtopology string
	Tasks       int32
	Stateful    bool
}

// Sticky assigns each task to a member, and assigns standbys of stateful tasks to members of other processes as far as enough processes exist. It
// implements Apache Kafka's "sticky" assignor and produces the same results (StickyTaskAssignor). A task stays with its current owner, or else goes
// to the member that has most of its state, as long as that member is below its quota. The remaining tasks go to the least loaded members. The result
// has one entry per worker, in worker order.
func Sticky(workers []Worker, work []Work, standbys int) []Roles {
	s := newSticky(workers, work, standbys)
	var all, stateful []Task
	for _, w := range work {
		for n := range w.Tasks {
			all = append(all, Task{Subtopology: w.Subtopology, Partition: n})
			if w.Stateful {
				stateful = append(stateful, Task{Subtopology: w.Subtopology, Partition: n})
			}
		}
	}
	if len(workers) > 0 {
		s.assignActive(all)
		s.assignStandbys(stateful, standbys)
	}
	out := make([]Roles, len(workers))
	for i := range workers {
		out[i] = s.assignees[workers[i].ID].assigned
		for role := range roles {
			slices.SortFunc(out[i][role], compare)
		}
	}
	return out
}

// sticky holds the state of an assignment in progress.
type sticky struct {
	assignees      map[string]*assignee // by member ID
	processes      []*process           // in Java's iteration order
	previousActive map[Task]*assignee   // previous owner of each active task
	stateCopies    map[Task][]stateCopy
	// active is the quota for active tasks, and all is the quota for all tasks.
	active, all quota
}

// assignee holds the tasks assigned to one member so far.
type assignee struct {
	process  *process
	assigned Roles
	tasks    int
}

// process is an application instance with one or more members.
type process struct {
	assignees   []*assignee
	tasks       int
	has         map[Task]bool
	byTaskCount *kind.Queue[*assignee] // members ordered by task count; nil if it must be rebuilt
}

func (p *process) load() float64 { return float64(p.tasks) / float64(len(p.assignees)) }

// stateCopy is a member that has a copy of a task's state.
type stateCopy struct {
	*assignee
	standby bool // the member has the task as a standby; otherwise the state is left over
	offset  int64
}

// quota computes the task quota per member, which is the number of remaining tasks divided by the number of members that are still below their quota.
type quota struct{ tasks, members, each int }

func newQuota(tasks, members int) quota {
	s := quota{tasks: tasks, members: members}
	s.divide()
	return s
}

func (s *quota) divide() {
	if s.each = 0; s.members > 0 {
		s.each = (s.tasks + s.members - 1) / s.members
	}
}

// reached updates the quota after a member has reached the given number of tasks.
func (s *quota) reached(tasks int) {
	if tasks == s.each {
		s.members, s.tasks = s.members-1, s.tasks-tasks
		s.divide()
	}
}

func newSticky(workers []Worker, work []Work, standbys int) *sticky {
	s := &sticky{assignees: map[string]*assignee{}, previousActive: map[Task]*assignee{}, stateCopies: map[Task][]stateCopy{}}
	active, all := 0, 0
	for _, w := range work {
		active, all = active+int(w.Tasks), all+int(w.Tasks)
		if w.Stateful {
			all += int(w.Tasks) * standbys
		}
	}
	s.active, s.all = newQuota(active, len(workers)), newQuota(all, len(workers))
	byID, ids := make(map[string]*Worker, len(workers)), make([]string, len(workers))
	for i := range workers {
		byID[workers[i].ID], ids[i] = &workers[i], workers[i].ID
	}
	ids = assignor.Names(ids)
	s.groupByProcess(ids, byID)
	for _, id := range ids {
		s.recordPrevious(byID[id])
	}
	for _, list := range s.stateCopies {
		slices.SortStableFunc(list, compareStateCopies)
	}
	return s
}

// groupByProcess groups the members by process.
func (s *sticky) groupByProcess(ids []string, byID map[string]*Worker) {
	names := make([]string, len(ids))
	members := map[string][]string{}
	for i, id := range ids {
		names[i] = byID[id].Process
		members[names[i]] = append(members[names[i]], id)
	}
	for _, name := range assignor.ComputedNames(names, len(ids)) {
		p := &process{has: map[Task]bool{}}
		for _, id := range assignor.Names(members[name]) {
			s.assignees[id] = &assignee{process: p}
			p.assignees = append(p.assignees, s.assignees[id])
		}
		s.processes = append(s.processes, p)
	}
}

// recordPrevious records a member's previous active tasks and state copies.
func (s *sticky) recordPrevious(w *Worker) {
	h := s.assignees[w.ID]
	for _, t := range w.Has[Active] {
		s.previousActive[t.withoutEpoch()] = h
	}
	for _, t := range w.Has[Standby] {
		t = t.withoutEpoch()
		s.stateCopies[t] = append(s.stateCopies[t], stateCopy{h, true, w.Offsets[t]})
	}
	for t, offset := range w.Offsets {
		if !has(w.Has[Standby], t) {
			s.stateCopies[t] = append(s.stateCopies[t], stateCopy{h, false, offset})
		}
	}
}

// compareStateCopies orders standbys before leftover state, and then by descending offset.
func compareStateCopies(a, b stateCopy) int {
	if a.standby != b.standby {
		if a.standby {
			return -1
		}
		return 1
	}
	return cmp.Compare(b.offset, a.offset)
}

// assignActive assigns each task as an active task.
func (s *sticky) assignActive(tasks []Task) {
	slices.SortFunc(tasks, byPartition)
	tasks = s.keep(tasks, func(t Task) *assignee { return s.previousActive[t] })
	tasks = s.keep(tasks, func(t Task) *assignee { return leastLoaded(s.stateCopies[t], func(*assignee) bool { return true }) })
	slices.SortFunc(tasks, compare)
	byLoad := s.byLoad()
	for _, t := range tasks {
		p := heap.Pop(byLoad).(*process)
		s.assignToProcess(p, t, Active)
		heap.Push(byLoad, p)
	}
}

// byPartition orders tasks by partition first, because one member is likely to own the tasks of the same partition.
func byPartition(a, b Task) int {
	return cmp.Or(cmp.Compare(a.Partition, b.Partition), compare(a, b))
}

// keep assigns each task to its preferred member if that member is below its quota. It returns the remaining tasks.
func (s *sticky) keep(tasks []Task, preferred func(Task) *assignee) (rest []Task) {
	for _, t := range tasks {
		if h := preferred(t); h != nil && h.tasks < s.active.each {
			s.assign(h, t, Active)
		} else {
			rest = append(rest, t)
		}
	}
	return rest
}

// leastLoaded returns the eligible member with the lowest load, considering both its own load and its process's load.
func leastLoaded(list []stateCopy, eligible func(*assignee) bool) (best *assignee) {
	for _, c := range list {
		if eligible(c.assignee) && (best == nil || c.process.load() < best.process.load() && c.tasks < best.tasks) {
			best = c.assignee
		}
	}
	return best
}

// assignStandbys assigns the given number of standbys for each task.
func (s *sticky) assignStandbys(tasks []Task, standbys int) {
	slices.SortFunc(tasks, func(a, b Task) int { return byPartition(b, a) })
	type shortfall struct {
		Task
		standbys int
	}
	var shortfalls []shortfall
	for _, t := range tasks {
		free := func(h *assignee) bool { return !h.process.has[t] }
		missing := standbys
		for ; missing > 0; missing-- {
			h := s.previousActive[t]
			if h == nil || !free(h) || h.tasks >= s.all.each {
				h = leastLoaded(s.stateCopies[t], free)
			}
			if h == nil || h.tasks >= s.all.each {
				break
			}
			s.assign(h, t, Standby)
		}
		if missing > 0 {
			shortfalls = append(shortfalls, shortfall{t, missing})
		}
	}
	slices.SortFunc(shortfalls, func(a, b shortfall) int { return compare(b.Task, a.Task) })
	byLoad := s.byLoad()
	for _, l := range shortfalls {
		for range l.standbys {
			if !s.placeStandby(byLoad, l.Task) {
				break // there are fewer processes than replicas
			}
		}
	}
}

// placeStandby assigns a standby to the least loaded process that does not have the task yet.
func (s *sticky) placeStandby(byLoad *kind.Queue[*process], t Task) (found bool) {
	var seen []*process
	for !found && byLoad.Len() > 0 {
		p := heap.Pop(byLoad).(*process)
		seen = append(seen, p)
		if found = !p.has[t]; found {
			s.assignToProcess(p, t, Standby)
		}
	}
	for _, p := range slices.Backward(seen) {
		heap.Push(byLoad, p)
	}
	return found
}

// byLoad returns a priority queue with the least loaded process first.
func (s *sticky) byLoad() *kind.Queue[*process] {
	q := &kind.Queue[*process]{Before: func(a, b *process) bool { return a.load() < b.load() }}
	for _, p := range s.processes {
		heap.Push(q, p)
	}
	return q
}

// assignToProcess assigns a task to the member of a process that has the fewest tasks.
func (s *sticky) assignToProcess(p *process, t Task, role Role) {
	if len(p.assignees) == 1 {
		s.assign(p.assignees[0], t, role)
		return
	}
	byTaskCount := p.byTaskCount
	if byTaskCount == nil {
		byTaskCount = &kind.Queue[*assignee]{Before: func(a, b *assignee) bool { return a.tasks < b.tasks }}
		for _, h := range p.assignees {
			heap.Push(byTaskCount, h)
		}
	}
	h := heap.Pop(byTaskCount).(*assignee)
	s.assign(h, t, role)
	heap.Push(byTaskCount, h)
	p.byTaskCount = byTaskCount
}

// assign assigns a task to a member.
func (s *sticky) assign(h *assignee, t Task, role Role) {
	p := h.process
	p.byTaskCount = nil
	p.tasks++
	p.has[t] = true
	h.tasks++
	h.assigned[role] = append(h.assigned[role], t)
	if role == Active {
		s.active.reached(h.tasks)
	}
	s.all.reached(h.tasks)
}
