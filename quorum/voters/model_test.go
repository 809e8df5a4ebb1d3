package voters

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testseeds"
	"kvorum/protocol/errcode"
)

// The model simulates a quorum that is reconfigured continuously while its controllers stop and start. Its log contains only voter sets. It models
// only Raft's membership rules: a majority of the voters must be running, one change is made at a time, and a removed member never returns. A step
// may execute late, after another controller has become the leader.

const (
	modelNodes = 7
	modelSteps = 400
)

// model is one simulation run.
type model struct {
	rnd *rand.Rand
	// directories holds each node's current directory ID. A node that loses its disk gets a new one.
	directories Directories
	up          map[kafka.NodeID]bool // running
	slow        map[kafka.NodeID]bool // running but lagging

	voting, following Directories
	gone              map[Controller]bool // permanently removed from Raft
	change            int                 // number of Raft membership changes

	named  Directories
	before map[kafka.NodeID]bool // nodes that have ever been in a voter set
	// last is the change made by the latest voter set, and writer is the epoch in which it was written. removed holds the controllers whose removal has
	// been acknowledged to a client.
	last    Change
	writer  int
	removed map[Controller]bool

	leader kafka.NodeID
	epoch  int
	late   []lateStep
	trace  []string
	seen   map[string]int
}

// lateStep is a step in flight. Raft accepts it only if the membership has not changed since it was issued.
type lateStep struct {
	Step
	change int
}

func newModel(seed uint64) *model {
	m := &model{
		rnd: rand.New(rand.NewPCG(seed, 1)), directories: Directories{}, up: map[kafka.NodeID]bool{}, slow: map[kafka.NodeID]bool{},
		voting: Directories{}, following: Directories{}, gone: map[Controller]bool{}, before: map[kafka.NodeID]bool{}, leader: kafka.NoNode,
		removed: map[Controller]bool{}, seen: map[string]int{},
	}
	for n := range kafka.NodeID(modelNodes) {
		m.directories[n] = m.directory(n)
		m.up[n] = true
	}
	for n := range kafka.NodeID(1 + 2*m.rnd.IntN(2)) { // a quorum of 1 or 3
		m.voting[n], m.before[n] = m.directories[n], true
	}
	m.named = maps.Clone(m.voting)
	return m
}

// directory generates a random directory ID.
func (m *model) directory(n kafka.NodeID) kafka.DirectoryID {
	return kafka.DirectoryID{0: 1, 1: byte(n), 2: byte(m.rnd.Uint32()), 3: byte(m.rnd.Uint32()), 4: byte(m.rnd.Uint32())}
}

func (m *model) tracef(format string, args ...any) {
	m.trace = append(m.trace, fmt.Sprintf(format, args...))
}

// isRunning reports whether a controller is running with the given directory.
func (m *model) isRunning(c Controller) bool { return m.up[c.Node] && m.directories.has(c) }

func (m *model) majority(of Directories) bool {
	n := 0
	for _, c := range of.each() {
		if m.isRunning(c) {
			n++
		}
	}
	return 2*n > len(of)
}

// quorum returns the active controller's view.
func (m *model) quorum() *Quorum {
	q := &Quorum{Self: m.leader, VoterSet: m.named, Voting: m.voting, Observers: m.following,
		CaughtUp: func(c Controller) bool { return c.Node == m.leader || m.isRunning(c) && !m.slow[c.Node] }}
	if m.writer < m.epoch {
		q.RecentChange = &m.last
	}
	return q
}

// leads reports whether there is an active controller that can commit.
func (m *model) leads() bool {
	return m.leader != kafka.NoNode && m.up[m.leader] && m.majority(m.voting)
}

func (m *model) elect() {
	m.leader = kafka.NoNode
	if !m.majority(m.voting) {
		return
	}
	var can []kafka.NodeID
	for _, c := range m.voting.each() {
		if m.isRunning(c) {
			can = append(can, c.Node)
		}
	}
	m.leader = can[m.rnd.IntN(len(can))]
	m.epoch++
	m.tracef("%d leads", m.leader)
}

// randomStep performs one random action.
func (m *model) randomStep() error {
	n := kafka.NodeID(m.rnd.IntN(modelNodes))
	switch m.rnd.IntN(12) {
	case 0:
		m.up[n] = false
		m.tracef("%d stops", n)
		if n == m.leader {
			m.leader = kafka.NoNode
		}
	case 1, 2:
		m.up[n] = true
		m.tracef("%d starts", n)
	case 3:
		m.slow[n] = !m.slow[n] && n != m.leader
	case 4:
		m.elect()
	case 5:
		m.join(n)
	case 6:
		m.replace(n)
	case 7:
		return m.request(n)
	case 8:
		return m.execute(true)
	default:
		return m.reconcile(m.rnd.IntN(4) == 0)
	}
	return nil
}

// join adds a non-voter as a Raft observer, with either its current directory or a new one.
func (m *model) join(n kafka.NodeID) {
	if _, votes := m.voting[n]; votes || !m.leads() || !m.up[n] {
		return
	}
	if m.gone[Controller{n, m.directories[n]}] || m.rnd.IntN(4) == 0 {
		m.leave(n)
		m.directories[n] = m.directory(n)
	}
	m.following[n] = m.directories[n]
	m.change++
	m.tracef("%d joins as an observer with directory %s", n, m.directories[n])
}

// leave removes a node from the Raft membership.
func (m *model) leave(n kafka.NodeID) {
	for _, of := range []Directories{m.voting, m.following} {
		if directory, is := of[n]; is {
			m.gone[Controller{n, directory}] = true
			delete(of, n)
			m.change++
		}
	}
	if n == m.leader {
		m.leader = kafka.NoNode
	}
}

// replace simulates replacing a voter that has lost its disk (storage replace-controller). The Raft membership changes first, and the voter set is
// updated later.
func (m *model) replace(n kafka.NodeID) {
	if _, votes := m.voting[n]; !votes || n == m.leader || !m.leads() || !m.majority(m.voting.without(n)) || len(m.voting) == 1 {
		return
	}
	m.leave(n)
	m.directories[n] = m.directory(n)
	m.voting[n] = m.directories[n]
	m.up[n] = true
	m.tracef("%d is replaced", n)
	m.seen["replaced"]++
}

// write commits a voter set.
func (m *model) write(next Directories) error {
	differ := 0
	for _, c := range next.each() {
		if !m.named.has(c) {
			differ++
		}
	}
	lost := 0
	for _, c := range m.named.each() {
		if !next.has(c) {
			lost++
		}
	}
	if differ > 1 || lost > 1 {
		return fmt.Errorf("voter set %v follows %v: brokers stop when one record changes more than one voter", next, m.named)
	}
	if change, ok := Between(m.named, next); ok {
		m.last, m.writer = change, m.epoch
		delete(m.removed, change.Controller)
	}
	m.named = next
	for n := range next {
		m.before[n] = true
	}
	return nil
}

// request asks the active controller to add or to remove a node.
func (m *model) request(n kafka.NodeID) error {
	if !m.leads() {
		return nil
	}
	wanted := Change{Controller{n, m.directories[n]}, true}
	if directory, named := m.named[n]; named {
		wanted = Change{Controller{n, directory}, false}
	}
	wrote, err := m.submit(wanted)
	if !wrote || err != nil || m.rnd.IntN(4) > 0 {
		return err
	}
	// The response is lost in a failover, and the client retries on the next active controller.
	m.elect()
	if !m.leads() {
		return nil
	}
	m.seen["retried"]++
	if !m.quorum().Repeats(wanted) {
		return fmt.Errorf("the retry of a completed change of %v (added: %t) was rejected", wanted.Controller, wanted.Added)
	}
	return nil
}

// submit sends a change to the active controller and reports whether the controller wrote it.
func (m *model) submit(wanted Change) (bool, error) {
	q, c := m.quorum(), wanted.Controller
	if wanted.Added {
		if err := q.MayAdd(c); err != nil {
			m.seen["add: "+err.Code.String()]++
			return false, nil
		}
		m.tracef("request to add %d", c.Node)
		m.seen["added"]++
		return true, m.write(m.named.with(c))
	}
	if err := q.MayRemove(c); err != nil {
		m.seen["remove: "+err.Code.String()]++
		return false, nil
	}
	m.tracef("request to remove %d", c.Node)
	switch first := q.First(c); first.Action {
	case HandOver: // the client then retries on the new leader
		m.late = append(m.late, lateStep{first, m.change})
		return false, m.execute(false)
	case Remove:
		m.leave(c.Node)
	}
	m.seen["removed"]++
	if err := m.write(m.named.without(c.Node)); err != nil {
		return true, err
	}
	m.removed[c] = m.quorum().Removed(c.Node)
	return true, nil
}

// reconcile runs the active controller's background work.
func (m *model) reconcile(late bool) error {
	if !m.leads() {
		return nil
	}
	for _, c := range m.voting.each() { // update the voter set after replacements, one voter at a time
		if directory, named := m.named[c.Node]; named && directory != c.Directory {
			return m.write(m.named.with(c))
		}
	}
	step := m.quorum().Next()
	if step.Action == Nothing {
		return nil
	}
	m.tracef("%d wants to %s %d", m.leader, step.Action, step.Controller.Node)
	m.late = append(m.late, lateStep{step, m.change})
	if late {
		m.seen["late"]++
		return nil
	}
	return m.execute(false)
}

// execute makes Raft execute the latest step or, if old is true, the oldest delayed step.
func (m *model) execute(old bool) error {
	if len(m.late) == 0 || !m.leads() {
		return nil
	}
	at := len(m.late) - 1
	if old {
		at = 0
	}
	step := m.late[at]
	m.late = slices.Delete(m.late, at, at+1)
	c := step.Controller
	if step.Action == HandOver {
		if m.voting.has(c) && m.isRunning(c) {
			m.leader = c.Node
			m.epoch++
			m.tracef("%d leads now", c.Node)
			m.seen["leadership transferred"]++
		}
		return nil
	}
	if step.change != m.change {
		m.seen["rejected by Raft"]++
		return nil
	}
	if step.Action == Promote {
		if !m.following.has(c) {
			return nil
		}
		if !old && (!m.isRunning(c) || m.slow[c.Node]) {
			return fmt.Errorf("%v was promoted although it is lagging or down", c)
		}
		delete(m.following, c.Node)
		m.voting[c.Node] = c.Directory
		m.change++
	} else {
		m.leave(c.Node)
	}
	m.seen[step.Action.String()]++
	m.tracef("raft: %s %d, %d voters", step.Action, c.Node, len(m.voting))
	if !old && !m.majority(m.voting) {
		return fmt.Errorf("step %s on %v leaves no majority of %v", step.Action, c, m.voting.each())
	}
	return m.check()
}

// check verifies the invariants that must hold after each Raft membership change.
func (m *model) check() error {
	unnamed := 0
	for _, c := range m.voting.each() {
		if !m.before[c.Node] {
			return fmt.Errorf("%v is a voter but was never in a voter set, so brokers could not find it as leader", c)
		}
		if m.removed[c] {
			return fmt.Errorf("%v is a voter although its removal was acknowledged", c)
		}
		if _, named := m.named[c.Node]; !named {
			unnamed++
		}
	}
	if unnamed > 1 {
		return fmt.Errorf("%d voters are not in the voter set", unnamed)
	}
	return nil
}

// heal stops all faults. The Raft membership must then converge to the voter set, with a leader from that set.
func (m *model) heal() error {
	m.late = nil
	for n := range m.up {
		m.up[n], m.slow[n] = true, false
	}
	m.elect()
	for range 10 * modelNodes {
		if err := m.reconcile(false); err != nil {
			return err
		}
	}
	voting := m.voting
	for _, c := range m.named.each() { // a controller that its replacement removed from Raft can never return
		if _, votes := voting[c.Node]; !votes && m.gone[c] {
			voting = voting.with(c)
		}
	}
	if !maps.Equal(voting, m.named) {
		return fmt.Errorf("the Raft voters are %v, but the voter set has %v", m.voting.each(), m.named.each())
	}
	if _, named := m.named[m.leader]; !named {
		return fmt.Errorf("leader %d is not in the voter set", m.leader)
	}
	return nil
}

// play runs one seed. The error includes the trace.
func play(seed uint64, seen map[string]int) error {
	m := newModel(seed)
	var err error
	for range modelSteps {
		if err = m.randomStep(); err != nil {
			break
		}
	}
	if err == nil {
		err = m.heal()
	}
	for what, n := range m.seen {
		seen[what] += n
	}
	if err != nil {
		return fmt.Errorf("seed %d: %w\n%s", seed, err, strings.Join(m.trace[max(0, len(m.trace)-40):], "\n"))
	}
	return nil
}

// TestQuorumsChange simulates quorums that grow and shrink while their controllers stop and start.
func TestQuorumsChange(t *testing.T) {
	first, n := testseeds.Range(t, 500)
	seen := map[string]int{}
	for seed := first; seed < first+n; seed++ {
		if err := play(seed, seen); err != nil {
			t.Fatal(err)
		}
	}
	t.Log(seen)
	if n < 100 {
		return
	}
	for _, what := range []string{"added", "removed", "replaced", "leadership transferred", "retried", "late", "rejected by Raft",
		Promote.String(), Remove.String(),
		"add: " + errcode.RequestTimedOut.String(), "remove: " + errcode.RequestTimedOut.String(), "remove: " + errcode.InvalidRequest.String()} {
		if seen[what] == 0 {
			t.Errorf("%d seeds never covered %q", n, what)
		}
	}
}
