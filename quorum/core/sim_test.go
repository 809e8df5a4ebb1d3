package core

import (
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testseeds"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replay"
	"kvorum/protocol/batch"
	"kvorum/quorum/controller"
	"kvorum/quorum/raft"
	"kvorum/quorum/raft/rafttest"
	"kvorum/quorum/raft/rules"
	"kvorum/snapshot"
	"kvorum/snapshot/loader"
)

// The simulation runs several cores on a rafttest.Group without goroutines. A seed determines the order of events. The invariant checks are in
// simcheck_test.go.

const (
	simNodes    = 3
	simBrokers  = 3
	simSteps    = 3600
	simSessions = 3000              // ms
	simWait     = 400               // ms: PropagationWaitMs
	simLevel    = image.MV40IV1 + 2 // 4.0-IV3
)

// sim is one simulation run.
type sim struct {
	rnd          *rand.Rand
	fault        *simFault // nil to run without a planted bug
	now          int64
	group        *rafttest.Group
	nodes        []*simNode
	open         []*rafttest.Proposal // proposals not yet placed in the log, or due to be placed again
	brokers      [simBrokers]simBroker
	files        *snapshot.Dir
	nextID       uint64
	trace        []string
	healing      bool
	scripted     bool // events come from a script instead of rnd
	stableLeader bool // leadership is stable, which gives more coverage of broker behavior

	simOracle
}

// simNode is one simulated controller. It plays the role of quorum.Controller for its core.
type simNode struct {
	id   kafka.NodeID
	core *Core
	raft *rafttest.Node
	// inbox corresponds to Controller.events. It holds requests and outcomes in order.
	inbox             []Event
	pendingLeadership *Leadership // not yet read from Log.Leadership
	read              kafka.Offset
	wake              int64
	state             *State
	lives             int // number of starts

	// follow is an independent, naive replay of the log that the core received.
	follow *replay.Replayer
	// seen is each broker's fetch offset on this active controller.
	seen   map[kafka.BrokerID]kafka.Offset
	probes simProbes
	checks nodeChecks
}

func simConfig(id kafka.NodeID, life int) Config {
	return Config{
		Self: id, DirectoryID: rafttest.Directory(id), Incarnation: kafka.UUID{0: 7, 14: byte(life), 15: byte(id)},
		Endpoints: []image.Endpoint{rafttest.Endpoint(id)},
		Voters:    rafttest.Voters(100, 101, 102),
		Bootstrap: controller.BootstrapRecords(simLevel, controller.DefaultFeatures(simLevel), nil),
		Settings: controller.Settings{
			ClusterID: "AAAAAAAAAAAAAAAAAAAAAQ", NodeID: id, SessionTimeoutMs: simSessions, NumPartitions: 1, DefaultReplicationFactor: 1,
			DeleteTopicEnable: true, ControllerFeatures: image.SupportedFeatures(), VoterIDs: []kafka.NodeID{100, 101, 102},
		},
		MaxIdleMs: 500, PropagationWaitMs: simWait, BalanceIntervalMs: 2000, UncleanIntervalMs: 3000, MaxParked: 30,
		Seed: [2]uint64{uint64(id), uint64(life)},
	}
}

func newSim(seed uint64, fault *simFault) *sim {
	files, err := snapshot.OpenDir(vfs.NewMem(), "")
	if err != nil {
		panic(err)
	}
	s := &sim{
		rnd: rand.New(rand.NewPCG(seed, 0)), fault: fault, now: 1_700_000_000_000, files: files, stableLeader: seed%4 == 3,
		group: rafttest.NewGroup(kafka.LeaderEpoch(seed%3), 100, 101, 102), simOracle: newSimOracle(),
	}
	for i := range simNodes {
		n := &simNode{id: kafka.NodeID(100 + i)}
		n.raft = s.group.Node(n.id)
		s.nodes = append(s.nodes, n)
		s.boot(n)
	}
	return s
}

// boot gives a node a new core, simulating a process start.
func (s *sim) boot(n *simNode) {
	n.lives++
	n.core = New(simConfig(n.id, n.lives))
	n.core.limits = limits{pendingBytes: 4 << 10, proposalBytes: 1 << 10, batchRecords: 10, batchBytes: 1 << 10, atomicBytes: 2 << 10}
	n.inbox, n.pendingLeadership, n.read, n.wake = nil, nil, 0, 0
	n.probes = newSimProbes()
	n.follow, n.seen, n.checks = replay.New(nil), map[kafka.BrokerID]kafka.Offset{}, nodeChecks{}
	n.state = n.core.State()
}

// runSim runs one seed. The error includes the trace that led to the failure.
func runSim(seed uint64, fault *simFault) (_ simTotals, err error) {
	s := newSim(seed, fault)
	defer func() {
		if r := recover(); r != nil {
			stack := ""
			if _, ours := r.(simViolation); !ours {
				stack = "\n" + string(debug.Stack())
			}
			story := s.trace[max(0, len(s.trace)-80):]
			err = fmt.Errorf("seed %d: %v\n%s%s", seed, r, strings.Join(story, "\n"), stack)
		}
	}()
	for range simSteps {
		s.randomStep()
	}
	s.heal()
	return s.totals, nil
}

func (s *sim) tracef(format string, args ...any) {
	s.trace = append(s.trace, fmt.Sprintf("%6d ", s.now-1_700_000_000_000)+fmt.Sprintf(format, args...))
}

// randomStep performs one random action. Faults have low weights.
func (s *sim) randomStep() {
	n := s.nodes[s.rnd.IntN(len(s.nodes))]
	switch p := s.rnd.IntN(12_000); {
	case p >= 11_700:
		s.brokerApplies()
	case p >= 10_500:
		s.answerProbe(n)
	case p >= 10_000:
		s.fetch()
	case p < 45 && s.stableLeader && s.active() != nil:
		s.fetch()
	case p < 12:
		s.elect()
	case p < 20:
		s.restart(n)
	case p < 35:
		s.replaceStore(n)
	case p < 45:
		s.pass(5000)
	case p < 100:
		s.save(n)
	case p < 130:
		s.cancel(n)
	case p < 500:
		s.pollLeadership(n)
	case p < 900:
		s.takeLeadership(n)
	case p < 2500:
		s.place()
	case p < 4000:
		s.apply(n)
	case p < 5500:
		s.follow(n)
	case p < 6500:
		s.settle(n, s.rnd.IntN(2) == 0)
	case p < 8500:
		for range 1 + s.rnd.IntN(5) {
			s.takeInbox(n)
		}
	case p < 9000:
		s.request()
	case p < 9500:
		s.fetch()
	default:
		s.pass(30)
	}
}

func (s *sim) active() *simNode {
	for _, n := range s.nodes {
		if n.core.role == active {
			return n
		}
	}
	return nil
}

func (s *sim) elect() {
	id := s.nodes[s.rnd.IntN(len(s.nodes))].id
	s.tracef("raft: %d leads term %d", id, s.group.Elect(id))
}

func (s *sim) pollLeadership(n *simNode) {
	if n.raft.UpdateLeadership() {
		l := n.raft.Leadership
		n.pendingLeadership = &Leadership{Term: l.Term, Self: l.Self}
	}
}

func (s *sim) takeLeadership(n *simNode) {
	if l := n.pendingLeadership; l != nil {
		n.pendingLeadership = nil
		s.step(n, *l)
	}
}

// place appends a proposal to the log. Some proposals are lost or duplicated.
func (s *sim) place() {
	if len(s.open) == 0 {
		return
	}
	i := 0
	if s.rnd.IntN(3) == 0 {
		i = s.rnd.IntN(len(s.open))
	}
	p := s.open[i]
	lost := s.rnd.IntN(12) == 0 && !s.healing
	if lost {
		// A proposal is retried while its node is the leader, so only the proposals of other nodes are lost permanently.
		if leader, term := s.group.Leader(); leader == p.Node && term == p.Term {
			return
		}
	}
	if lost || s.healing || s.rnd.IntN(10) > 0 {
		s.open = append(s.open[:i:i], s.open[i+1:]...)
	}
	if lost {
		s.tracef("raft: a proposal of %d is lost", p.Node)
		return
	}
	o := s.group.Place(p)
	s.tracef("raft: %s of %d placed: %+v", p.Command.Kind, p.Node, o)
	s.placed(p, o)
}

func (s *sim) apply(n *simNode) {
	for k := 1 + s.rnd.IntN(3); k > 0 && n.raft.Behind() > 0; k-- {
		n.raft.Apply()
	}
}

// follow feeds a node's core some of the unread batches in its store.
func (s *sim) follow(n *simNode) {
	data := n.raft.Batches(n.read)
	if len(data) == 0 {
		return
	}
	var piece []byte
	for v, err := range batch.All(data) {
		if err != nil {
			panic(err)
		}
		piece = append(piece, v...)
		if !s.scripted && s.rnd.IntN(4) == 0 {
			break
		}
	}
	s.step(n, Committed{Batches: piece})
	n.read = n.core.end()
}

// settle delivers the outcome of a proposal to the inbox.
func (s *sim) settle(n *simNode, unsure bool) {
	p, o, err, ok := n.raft.Settle(unsure)
	if !ok && !s.healing && s.rnd.IntN(80) == 0 {
		// The log abandons the proposal although its node is still the leader.
		p, ok = n.raft.Abandon()
		err = raft.ErrBusy
	}
	if !ok {
		return
	}
	accepted := err == nil && o.Accepted
	if p.Command.Kind == rules.Claim {
		n.inbox = append(n.inbox, Claimed{Term: p.Command.Term, Accepted: accepted, Epoch: o.Epoch, End: o.End})
	} else {
		n.inbox = append(n.inbox, Appended{Accepted: accepted})
	}
}

func (s *sim) takeInbox(n *simNode) {
	if len(n.inbox) > 0 {
		ev := n.inbox[0]
		n.inbox = n.inbox[1:]
		s.step(n, ev)
	}
}

func (s *sim) cancel(n *simNode) {
	for _, q := range s.order {
		if q.node == n && q.open && s.rnd.IntN(3) == 0 {
			q.open = false
			s.tracef("%d: client of request %d disconnects", n.id, q.id)
			n.inbox = append(n.inbox, Cancelled{ID: q.id})
			return
		}
	}
}

// fetch makes a broker fetch from each controller that considers itself active.
func (s *sim) fetch() {
	for _, n := range s.nodes {
		if n.core.role == active {
			b := kafka.BrokerID(s.rnd.IntN(simBrokers))
			at := max(0, n.core.end()-kafka.Offset(s.rnd.IntN(3)))
			s.brokers[b].fetched = max(s.brokers[b].fetched, at)
			n.inbox = append(n.inbox, Fetched{Replica: kafka.NodeID(b), Directory: kafka.DirectoryID{15: byte(b)}, Offset: at})
		}
	}
}

// pass advances the clock by up to ms milliseconds.
func (s *sim) pass(ms int64) {
	s.now += 1 + s.rnd.Int64N(ms)
	for _, n := range s.nodes {
		if n.wake > 0 && n.wake <= s.now {
			s.step(n, Tick{})
		}
	}
}

func (s *sim) save(n *simNode) {
	if !n.state.Snapshotable() {
		return
	}
	header := snapshot.Header{KRaftVersion: &record.KRaftVersion{KRaftVersion: n.state.KRaftVersion}, Voters: n.state.Voters}
	id, err := loader.SaveSnapshot(s.files, n.state.Image, header, s.now)
	if err != nil {
		panic(err)
	}
	s.tracef("%d: generated snapshot %v", n.id, id)
}

// restart crashes and restarts a node. It recovers from the latest snapshot that its store covers, or from the start of the log.
func (s *sim) restart(n *simNode) {
	if leader, _ := s.group.Leader(); leader == n.id {
		s.elect()
	}
	n.raft.Restart(max(0, n.raft.Applied()-s.rnd.IntN(5)))
	for _, q := range s.order {
		if q.node == n {
			q.open = false
		}
	}
	s.boot(n)
	s.totals.Restarts++
	s.tracef("%d: restarts", n.id)
	s.load(n)
}

// replaceStore simulates a node that fell so far behind that it received another node's store. Its core must continue from a snapshot.
func (s *sim) replaceStore(n *simNode) {
	if n.core.role == active || n.raft.Behind() == 0 {
		return
	}
	for n.raft.Behind() > 0 {
		n.raft.Apply()
	}
	s.load(n)
}

// load feeds the core the latest snapshot that its store covers, if the snapshot is ahead of the core.
func (s *sim) load(n *simNode) {
	end := kafka.Offset(0)
	for v := range batch.All(n.raft.Batches(0)) {
		end = v.EndOffset()
	}
	for _, info := range s.files.List() {
		if info.ID.Offset > end || info.ID.Offset <= n.read {
			continue
		}
		r, err := s.files.Open(info.ID)
		if err != nil {
			panic(err)
		}
		read, err := loader.ReadSnapshot(info.ID, r)
		if err != nil {
			panic(err)
		}
		s.totals.Loads++
		s.step(n, Loaded{Snapshot: read})
		s.step(n, StoredClaim{Epoch: s.group.State().Epoch, Leader: s.group.State().Leader})
		n.read = info.ID.Offset
		return
	}
}

// step processes an event, executes its effects, and checks all invariants.
func (s *sim) step(n *simNode, ev Event) {
	if _, quiet := ev.(Fetched); !quiet {
		s.tracef("%d: %s", n.id, describeEvent(ev))
	}
	before := n.core.role
	ev = s.fault.beforeStep(n, ev)
	if ev == nil {
		return
	}
	out, err := n.core.Step(s.now, ev)
	if err != nil {
		panic(simViolation(fmt.Sprintf("node %d cannot apply the log: %v", n.id, err)))
	}
	s.noteStep(n, ev, before)
	s.fault.afterStep(n, ev, before, &out)
	for _, note := range out.Notes {
		s.tracef("%d:   %s", n.id, note.Text)
	}
	if out.Claim != nil {
		s.tracef("%d:   claims term %d", n.id, out.Claim.Term)
		s.open = append(s.open, n.raft.Propose(rules.Command{Kind: rules.Claim, Node: n.id, Directory: rafttest.Directory(n.id),
			Term: out.Claim.Term, Batches: out.Claim.Batch, BatchIfEmpty: out.Claim.BatchIfEmpty}))
	}
	if a := out.Append; a != nil {
		s.tracef("%d:   appends %s", n.id, describeBatches(a.Batches))
		s.proposed(n, a)
		s.open = append(s.open, n.raft.Propose(rules.Command{Kind: rules.Append, Epoch: a.Epoch, Base: a.Base, Batches: a.Batches}))
	}
	for _, p := range out.Probes {
		s.tracef("%d:   probes broker %d at %s:%d", n.id, p.Broker, p.Endpoint.Host, p.Endpoint.Port)
	}
	for _, d := range out.Dials {
		does := "dials"
		if d.LivenessTimeoutMs > 0 {
			does = "dials and checks"
		}
		s.tracef("%d:   %s broker %d at %s", n.id, does, d.Broker, strings.Join(d.Addresses, ", "))
	}
	for _, q := range out.LogQueries {
		s.tracef("%d:   queries broker %d at %s:%d for %d log ends", n.id, q.Broker, q.Endpoints[0].Host, q.Endpoints[0].Port,
			len(q.Partitions))
	}
	for _, r := range out.Replies {
		s.tracef("%d:   replies to %s", n.id, describeReply(r))
	}
	if out.State != nil {
		n.state = out.State
	}
	n.wake = out.WakeAtMs
	s.check(n, ev, before, out)
}

func describeEvent(ev Event) string {
	switch ev := ev.(type) {
	case Committed:
		return "committed " + describeBatches(ev.Batches)
	case Loaded:
		return fmt.Sprintf("loaded %v", ev.Snapshot.Image.At())
	case MigrationBatch:
		return fmt.Sprintf("migration batch %d: %d records", ev.ID, len(ev.Records))
	case Request:
		return fmt.Sprintf("request %d: %s", ev.ID, kmsg.NameForKey(ev.Body.Key()))
	case LogsReported:
		return fmt.Sprintf("broker %d reports %d logs%s", ev.Broker, len(ev.Logs), strings.TrimSuffix(", "+ev.Problem, ", "))
	}
	return fmt.Sprintf("%T%+v", ev, ev)
}

// describeBatches formats each batch as first-last@epoch.
func describeBatches(data []byte) string {
	var story []string
	for v := range batch.All(data) {
		story = append(story, fmt.Sprintf("%d-%d@%d", v.BaseOffset(), v.LastOffset(), v.Epoch()))
	}
	return strings.Join(story, " ")
}

func describeReply(r Reply) string {
	if r.Err != nil {
		return fmt.Sprintf("%d: %s", r.ID, r.Err.Error())
	}
	if r.Response == nil {
		return fmt.Sprintf("%d: log end %d", r.ID, r.End)
	}
	return fmt.Sprintf("%d: %s", r.ID, strings.TrimPrefix(fmt.Sprintf("%T", r.Response), "*kmsg."))
}

// heal stops injecting faults. From then on, the cluster must converge.
func (s *sim) heal() {
	s.healing = true
	if leader, _ := s.group.Leader(); leader == kafka.NoNode || s.rnd.IntN(2) == 0 {
		s.elect()
	}
	s.tracef("fault injection stops")
	for range 40 {
		s.drain()
		s.pass(300)
	}
	s.drain()
	s.checkHealed()
}

// drain delivers events until none are left.
func (s *sim) drain() {
	for range 1000 {
		busy := len(s.open) > 0
		s.place()
		for _, n := range s.nodes {
			s.pollLeadership(n)
			busy = busy || n.pendingLeadership != nil || len(n.inbox) > 0 || n.raft.Behind() > 0
			s.takeLeadership(n)
			s.takeInbox(n)
			s.apply(n)
			for len(n.raft.Batches(n.read)) > 0 {
				s.follow(n)
			}
			s.settle(n, false)
			s.answerProbe(n)
			s.brokerApplies()
		}
		if !busy {
			return
		}
	}
	panic(simViolation("the controllers did not converge"))
}

// TestSimulation runs cores through elections, crashes, and delayed, lost, duplicated and late commits.
func TestSimulation(t *testing.T) {
	t.Parallel()
	first, n := testseeds.Range(t, 120)
	var total simTotals
	for seed := first; seed < first+n; seed++ {
		totals, err := runSim(seed, nil)
		if err != nil {
			t.Fatal(err)
		}
		total.add(totals)
	}
	t.Logf("%d seeds: %+v", n, total)
	total.checkCoverage(t, n)
}
