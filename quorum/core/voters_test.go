package core

import (
	"maps"
	"slices"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replay"
	"kvorum/protocol/batch"
	"kvorum/quorum/controller"
	"kvorum/quorum/raft/rafttest"
	"kvorum/quorum/raft/rules"
	"kvorum/quorum/voters"
)

// soloCore is a single core with its own log. It records every voter set that the core writes.
type soloCore struct {
	t       *testing.T
	machine *rafttest.Machine
	log     []byte
	core    *Core
	now     int64
	written []*record.KRaftVoters // in log order
	follow  *replay.Replayer
	steps   []voters.Step // Raft membership steps that the core requested
	replies []Reply
	dials   []Dial
}

func newSoloCore(t *testing.T) *soloCore {
	l := &soloCore{t: t, machine: rafttest.NewMachine(0), now: 1_700_000_000_000}
	l.follow = replay.New(func(_ kafka.Offset, _ kafka.LeaderEpoch, control record.Control) {
		if v, ok := control.(*record.KRaftVoters); ok {
			l.written = append(l.written, v)
		}
	})
	return l
}

func testDirectory(id kafka.NodeID, generation byte) kafka.DirectoryID {
	return kafka.DirectoryID{0: 9, 14: generation, 15: byte(id)}
}

// start creates a new core for controller self, as on startup, and makes it active.
func (l *soloCore) start(self kafka.NodeID, term uint64, options ...func(*Config)) {
	cfg := Config{
		Self: self, DirectoryID: testDirectory(self, 0), Incarnation: kafka.UUID{0: 7, 14: byte(term), 15: byte(self)},
		Bootstrap: controller.BootstrapRecords(image.MaxMetadataVersion, controller.DefaultFeatures(image.MaxMetadataVersion), nil),
		Settings: controller.Settings{ClusterID: "AAAAAAAAAAAAAAAAAAAAAQ", NodeID: self, SessionTimeoutMs: 9000,
			ControllerFeatures: image.SupportedFeatures(), VoterIDs: []kafka.NodeID{1, 2, 3}},
		MaxParked: 10, Endpoints: []image.Endpoint{rafttest.Endpoint(self)}, Voters: rafttest.Voters(1, 2, 3),
	}
	for _, apply := range options {
		apply(&cfg)
	}
	l.core = New(cfg)
	if len(l.log) > 0 {
		l.step(Committed{Batches: l.log})
	}
	l.step(Leadership{Term: term, Self: true})
	if l.core.role != active {
		l.t.Fatal("the core is not active")
	}
}

// step processes an event and all events that result from it.
func (l *soloCore) step(ev Event) {
	l.t.Helper()
	out, err := l.core.Step(l.now, ev)
	if err != nil {
		l.t.Fatal(err)
	}
	l.replies, l.dials = append(l.replies, out.Replies...), append(l.dials, out.Dials...)
	if out.Quorum != nil {
		l.steps = append(l.steps, *out.Quorum)
	}
	if out.Claim != nil {
		l.commit(rules.Command{
			Kind: rules.Claim, Node: l.core.cfg.Self, Term: out.Claim.Term, Batches: out.Claim.Batch, BatchIfEmpty: out.Claim.BatchIfEmpty,
		})
	}
	if out.Append != nil {
		l.commit(rules.Command{Kind: rules.Append, Epoch: out.Append.Epoch, Base: out.Append.Base, Batches: out.Append.Batches})
	}
}

// commit appends a proposal to the log and feeds the outcome to the core.
func (l *soloCore) commit(c rules.Command) {
	l.t.Helper()
	o, data := l.machine.Apply(c)
	if !o.Accepted {
		l.t.Fatalf("proposal was rejected: %+v", c)
	}
	l.log = append(l.log, data...)
	if _, err := l.follow.Feed(data); err != nil {
		l.t.Fatal(err)
	}
	l.step(Committed{Batches: data})
	if c.Kind == rules.Claim {
		l.step(Claimed{Term: c.Term, Accepted: true, Epoch: o.Epoch, End: o.End})
	} else {
		l.step(Appended{Accepted: true})
	}
}

// members reports a membership with the given directory generations to the core, and advances the clock.
func (l *soloCore) members(generations map[kafka.NodeID]byte) {
	directories := map[kafka.NodeID]kafka.DirectoryID{}
	for id, g := range generations {
		directories[id] = testDirectory(id, g)
	}
	l.step(Membership{Directories: directories})
	for range 3 {
		l.now += voterCheckMs
		l.step(Tick{})
	}
}

func directories(v *record.KRaftVoters) map[kafka.NodeID]kafka.DirectoryID {
	out := map[kafka.NodeID]kafka.DirectoryID{}
	for _, v := range v.Voters {
		out[v.VoterID] = v.VoterDirectoryID
	}
	return out
}

// checkHistory enforces Kafka's rule (VoterSet.hasOverlappingMajority): consecutive voter sets differ by at most one removed and one added (ID,
// directory ID) pair.
func (l *soloCore) checkHistory() {
	l.t.Helper()
	gone := func(a, b *record.KRaftVoters) (n int) {
		have := directories(b)
		for id, d := range directories(a) {
			if have[id] != d {
				n++
			}
		}
		return n
	}
	for i := 1; i < len(l.written); i++ {
		a, b := l.written[i-1], l.written[i]
		if gone(a, b) > 1 || gone(b, a) > 1 {
			l.t.Errorf("voter set %d changes more than one voter: %v, then %v", i, a, b)
		}
	}
}

func (l *soloCore) check(sets int, generations map[kafka.NodeID]byte) {
	l.t.Helper()
	want := map[kafka.NodeID]kafka.DirectoryID{}
	for id, g := range generations {
		want[id] = testDirectory(id, g)
	}
	last := l.written[len(l.written)-1]
	if len(l.written) != sets || !maps.Equal(directories(last), want) {
		l.t.Errorf("%d voter sets, the last %v; want %d and %v", len(l.written), directories(last), sets, want)
	}
	for _, v := range last.Voters {
		if len(v.Endpoints) != 1 || v.Endpoints[0].Port != uint16(9000+v.VoterID) {
			l.t.Errorf("voter %d has endpoints %v", v.VoterID, v.Endpoints)
		}
	}
	if state := l.core.State(); state.Voters == nil || !maps.Equal(directories(state.Voters), want) {
		l.t.Errorf("state has voters %v, want %v", state.Voters, want)
	}
	l.checkHistory()
}

// The voter set tracks the Raft membership, changing one voter per record.
func TestVotersFollowMembership(t *testing.T) {
	l := newSoloCore(t)
	l.start(1, 1)
	original := map[kafka.NodeID]byte{1: 0, 2: 0, 3: 0}
	l.check(1, original)

	l.members(original)
	l.check(1, original)
	// A controller that is being replaced is not a Raft member, but it stays in the voter set.
	l.members(map[kafka.NodeID]byte{1: 0, 3: 0})
	l.check(1, original)
	l.members(map[kafka.NodeID]byte{1: 0, 2: 1, 3: 0})
	l.check(2, map[kafka.NodeID]byte{1: 0, 2: 1, 3: 0})
	// A Raft member that was never in the voter set is not added to it.
	l.members(map[kafka.NodeID]byte{1: 0, 2: 1, 3: 0, 4: 0})
	l.check(2, map[kafka.NodeID]byte{1: 0, 2: 1, 3: 0})
	// Two directories change together, as seen by the first active controller after both replacements.
	l.members(map[kafka.NodeID]byte{1: 0, 2: 2, 3: 1})
	l.check(4, map[kafka.NodeID]byte{1: 0, 2: 2, 3: 1})

	// The next active controller was formatted with the old directories. It reads the voter set from the log, and changes nothing until it knows the
	// membership.
	l.start(3, 2)
	l.now += 10 * voterCheckMs
	l.step(Tick{})
	l.check(4, map[kafka.NodeID]byte{1: 0, 2: 2, 3: 1})
	l.members(map[kafka.NodeID]byte{1: 0, 2: 2, 3: 2})
	l.check(5, map[kafka.NodeID]byte{1: 0, 2: 2, 3: 2})
}

// Voter sets use the normal write pipeline. With a slow quorum, two changes are queued, and the second builds on the first.
func TestVotersQueued(t *testing.T) {
	l := newSoloCore(t)
	l.start(1, 1)
	l.core.members = map[kafka.NodeID]kafka.DirectoryID{2: testDirectory(2, 1), 3: testDirectory(3, 1)}
	l.now += voterCheckMs // time of the first check
	out, err := l.core.Step(l.now, Tick{})
	if err != nil || out.Append == nil {
		t.Fatalf("got %+v, %v, want an append", out, err)
	}
	l.now += voterCheckMs
	again, err := l.core.Step(l.now, Tick{})
	if err != nil || again.Append != nil {
		t.Fatalf("with an append in flight: got %+v, %v, want no append", again, err)
	}
	l.commit(rules.Command{Kind: rules.Append, Epoch: out.Append.Epoch, Base: out.Append.Base, Batches: out.Append.Batches})
	l.check(3, map[kafka.NodeID]byte{1: 0, 2: 1, 3: 1})
	var ends []kafka.Offset
	for v := range batch.All(l.log) {
		ends = append(ends, v.EndOffset())
	}
	if !slices.IsSorted(ends) || l.core.next != l.machine.End() || len(l.core.queue) != 0 {
		t.Errorf("the log ends at %d, but the core is at %d with %d queued batches", l.machine.End(), l.core.next, len(l.core.queue))
	}
}
