package cluster

import (
	"maps"
	"math/rand/v2"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/replay"
	quorum "kvorum/quorum/core"
	"kvorum/quorum/raft/rafttest"
	"kvorum/quorum/raft/rules"
	"kvorum/quorum/voters"
)

// When controllers are added and removed, it matters which nodes vote and how much of the Raft log each one has. Runs with a dynamic quorum therefore
// use their own Raft model. There is one log, and each replica has a durable prefix of it. A leader is elected by a majority of the membership that
// the candidate knows. A command is committed once a majority has it.

// manyControllers is the number of controllers in a run with a dynamic quorum. Initially, only the first is a voter.
const manyControllers = 5

// replica is a Raft member. A controller whose disk is reformatted becomes a different replica.
type replica struct {
	voters.Controller
	formatCount int
}

// membership is the Raft membership that takes effect at a command in the log.
type membership struct {
	at                int // the number of commands up to and including that command
	voting, following []replica
}

func (m *membership) has(r replica) bool {
	return slices.Contains(m.voting, r) || slices.Contains(m.following, r)
}

// raftState is a controller's Raft state in a dynamic quorum.
type raftState struct {
	formatCount int
	logLen      int    // the number of Raft commands on its disk
	term        uint64 // the latest term that it has voted in or seen
	leaderTerm  uint64 // the term that it leads, or 0
	// lastMembership is the membership that was last passed to the core. dueMs is the time of the next position report to the active controller.
	lastMembership *quorum.Membership
	dueMs          int64
	// lastContact holds the time at which this controller, while active, last received a fetch from each other controller.
	lastContact [manyControllers]int64
}

// begin resets the volatile state when the process starts.
func (s *raftState) begin() {
	*s = raftState{formatCount: s.formatCount, logLen: s.logLen, term: s.term}
}

// changingQuorum holds the Raft model of a dynamic quorum, the operator that changes it, and the state used to check its invariants.
type changingQuorum struct {
	w *World
	// origin is the snapshot at the start of the log, or nil if the log starts empty.
	origin      *replay.Snapshot
	rnd         *rand.Rand
	memberships []membership // oldest first
	level       int          // the command that enables quorum changes; 0 until then
	attempts    []*attempt
	operator    operator
	killTrigger *killTrigger // nil if none is armed

	// voterSet is the latest voter set, as of offset voterSetEnd. before holds every node that has ever been in a voter set.
	voterSet    voters.Directories
	voterSetEnd kafka.Offset
	before      map[kafka.NodeID]bool
	// removed holds the replicas whose removal was acknowledged to the operator.
	removed map[replica]bool
	// dropped holds, for each node, the last replica that was dropped from the voter set.
	dropped map[kafka.NodeID]replica
}

// newQuorum creates the controllers of a dynamic quorum.
func newQuorum(w *World, first ...kafka.NodeID) *changingQuorum {
	q := &changingQuorum{w: w, rnd: w.Stream(uint64(w.Step)<<8 | 12), removed: map[replica]bool{}, dropped: map[kafka.NodeID]replica{}}
	q.voterSet, q.before, q.operator = voters.Directories{}, map[kafka.NodeID]bool{}, operator{q: q, has: map[kafka.NodeID]bool{}, goal: 3}
	q.memberships = []membership{{}}
	for i := range manyControllers {
		id := kafka.NodeID(firstController + i)
		w.group.Join(id)
		w.controllers = append(w.controllers, w.newController(id))
	}
	for _, id := range first {
		r := w.controllers[id-firstController].replica()
		q.memberships[0].voting = append(q.memberships[0].voting, r)
		q.voterSet[id], q.before[id], q.operator.has[id] = r.Directory, true, true
	}
	return q
}

// firstVoters returns the initial voters of the metadata log.
func (w *World) firstVoters() []kafka.NodeID {
	if w.Plan.Quorums {
		return []kafka.NodeID{firstController}
	}
	return []kafka.NodeID{100, 101, 102}
}

func (c *controllerNode) replica() replica {
	return replica{voters.Controller{Node: c.id, Directory: rafttest.Directory(c.id)}, c.raftState.formatCount}
}

// behind returns the number of commands that a controller has stored but not applied.
func (c *controllerNode) behind() int {
	if c.w.quorum != nil {
		return c.raftState.logLen - c.raft.Applied()
	}
	return c.raft.Behind()
}

// latest returns the committed membership, and upTo returns the membership after a given number of commands.
func (q *changingQuorum) latest() *membership { return &q.memberships[len(q.memberships)-1] }

func (q *changingQuorum) upTo(commands int) *membership {
	i := len(q.memberships) - 1
	for i > 0 && q.memberships[i].at > commands {
		i--
	}
	return &q.memberships[i]
}

// reaches reports whether two controllers can communicate in both directions.
func (q *changingQuorum) reaches(a, b *controllerNode) bool {
	return a.up && b.up && !a.paused && !b.paused && (a == b || q.w.Net.Connected(a.node(), b.node()))
}

// reachable returns the given replicas that a controller can reach, including itself.
func (q *changingQuorum) reachable(from *controllerNode, of []replica) (reachable []*controllerNode) {
	for _, r := range of {
		if c := q.w.controllers[r.Node-firstController]; c.replica() == r && q.reaches(from, c) {
			reachable = append(reachable, c)
		}
	}
	return reachable
}

// leader returns the leader of the latest term, or nil if it is not running.
func (q *changingQuorum) leader() *controllerNode {
	id, term := q.w.group.Leader()
	if id == kafka.NoNode {
		return nil
	}
	if c := q.w.controllers[id-firstController]; c.up && !c.paused && c.raftState.leaderTerm == term {
		return c
	}
	return nil
}

// canCommit reports whether the leader can reach a majority of the voters.
func (q *changingQuorum) canCommit() bool {
	l := q.leader()
	if l == nil {
		return false
	}
	voting := q.upTo(l.raftState.logLen).voting
	return 2*len(q.reachable(l, voting)) > len(voting)
}

// seesLeader reports whether a controller receives messages from the leader.
func (q *changingQuorum) seesLeader(c *controllerNode) bool {
	l := q.leader()
	return l != nil && (l == c || q.latest().has(c.replica()) && q.reaches(l, c))
}

// campaign makes a controller the leader if a majority of the membership that it knows votes for it. Voters with a longer log do not.
func (q *changingQuorum) campaign(c *controllerNode) {
	voting := q.upTo(c.raftState.logLen).voting
	if !slices.Contains(voting, c.replica()) {
		return
	}
	var votes []*controllerNode
	for _, v := range q.reachable(c, voting) {
		if v.raftState.logLen <= c.raftState.logLen {
			votes = append(votes, v)
		}
	}
	if 2*len(votes) <= len(voting) {
		return
	}
	if all := q.w.group.Commands(); c.raftState.logLen < all {
		q.w.Failf("NoMetadataIsLost", "controller %d became leader with only %d of %d committed commands", c.id, c.raftState.logLen, all)
	}
	term := q.w.group.Elect(c.id)
	c.raftState.leaderTerm = term
	q.shuffle(votes, c)
	for _, v := range votes[:len(voting)/2+1] {
		v.raftState.term = term
	}
	q.w.Tracef("raft: %d leads term %d with %d voters", c.id, term, len(voting))
	q.w.Event("raft election")
	q.checkLeaders(c)
}

// shuffle puts one controller first and the others in random order.
func (q *changingQuorum) shuffle(all []*controllerNode, first *controllerNode) {
	q.rnd.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	if i := slices.Index(all, first); i > 0 {
		all[0], all[i] = all[i], all[0]
	}
}

// replicate copies the latest command to a majority and possibly to further voters.
func (q *changingQuorum) replicate() {
	l, n := q.leader(), q.w.group.Commands()
	voting := q.upTo(l.raftState.logLen).voting
	reachable := q.reachable(l, voting)
	q.shuffle(reachable, l)
	for i, v := range reachable {
		if i <= len(voting)/2 || q.rnd.IntN(2) == 0 {
			v.raftState.logLen, v.raftState.term = n, l.raftState.leaderTerm
		}
	}
}

// write commits a Raft-internal command and returns the new number of commands.
func (q *changingQuorum) write(level uint32) int {
	q.w.group.Place(&rafttest.Proposal{Node: q.leader().id, Command: rules.Command{Kind: rules.RaiseLevel, Level: level}})
	q.replicate()
	return q.w.group.Commands()
}

// change commits a membership change.
func (q *changingQuorum) change(voting, following []replica) {
	q.memberships = append(q.memberships, membership{at: q.write(0), voting: voting, following: following})
	q.checkMembership()
}

// act performs Raft's background work on one controller.
func (q *changingQuorum) act(c *controllerNode) {
	if !q.canCommit() && q.rnd.IntN(8) == 0 {
		q.w.elect()
	}
	q.advance()
	if !c.up || c.paused {
		return
	}
	if l := q.leader(); l != nil && q.reaches(l, c) {
		q.follow(c)
	}
	if c.up {
		c.noteMembers()
		c.reportPosition()
	}
}

// follow replicates more of the log to a controller that can reach the leader. A controller that is not a member, because it was removed or never
// joined, requests to join as an observer.
func (q *changingQuorum) follow(c *controllerNode) {
	me, now := c.replica(), q.latest()
	switch {
	case now.has(me):
		if all := q.w.group.Commands(); q.rnd.IntN(3) > 0 {
			c.raftState.logLen = min(all, c.raftState.logLen+1+q.rnd.IntN(20))
		}
	case c.raftState.logLen > 0: // it was removed
		q.w.Event("removed controller reformatted")
		c.kill()
		c.raftState.formatCount++
		c.raftState.logLen, c.raftState.term = 0, 0
		c.raft = q.w.group.Join(c.id)
		c.start()
	case q.canCommit() && q.rnd.IntN(8) == 0:
		q.w.Tracef("raft: %d joins as an observer", c.id)
		following := slices.DeleteFunc(slices.Clone(now.following), func(r replica) bool { return r.Node == c.id })
		q.change(now.voting, append(following, me))
	}
}

// noteMembers passes the quorum membership to the core, as quorum.Controller does.
func (c *controllerNode) noteMembers() {
	q := c.w.quorum
	m := q.upTo(c.raft.Applied())
	now := quorum.Membership{Directories: map[kafka.NodeID]kafka.DirectoryID{}, Changes: q.level > 0 && q.level <= c.raft.Applied()}
	for _, r := range m.voting {
		now.Directories[r.Node] = r.Directory
	}
	if c.raft.Leadership.Self {
		for _, r := range m.following {
			now.Observers = append(now.Observers, quorum.Observer{Controller: r.Controller, RaftAddress: "localhost:9190"})
		}
	}
	t := c.raftState.lastMembership
	if t == nil || t.Changes != now.Changes || !maps.Equal(t.Directories, now.Directories) || !slices.Equal(t.Observers, now.Observers) {
		c.raftState.lastMembership = &now
		c.stepEvent(now)
	}
}

// reportPosition reports this controller's log end offset to the active controller.
func (c *controllerNode) reportPosition() {
	if c.w.Now < c.raftState.dueMs || c.state == nil || c.state.Leader == kafka.NoNode || c.state.Leader == c.id {
		return
	}
	c.raftState.dueMs = c.w.Now + 500
	to, instance := c.w.controllers[c.state.Leader-firstController], c.starts
	c.w.Net.Send(c.node(), to.node(), func() {
		if c.starts == instance && c.state != nil {
			to.inbox = append(to.inbox, quorum.Fetched{Replica: c.id, Directory: rafttest.Directory(c.id), Offset: c.state.End})
		}
	})
}
