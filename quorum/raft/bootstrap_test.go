package raft

import (
	"errors"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"kvorum/internal/kafka"
)

// The first startup waits for the last controller, and reports which controller is missing.
func TestFirstStartWaits(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	started := make(chan error, 3)
	for _, n := range c.nodes[:2] {
		go func() { started <- n.start() }()
	}
	waitForMissing(t, c.nodes[0], "node 3: ")
	select {
	case err := <-started:
		t.Fatalf("a controller started without the third one: %v", err)
	default:
	}
	go func() { started <- c.nodes[2].start() }()
	for range 3 {
		if err := <-started; err != nil {
			t.Fatal(err)
		}
	}
	_, claim := c.lead()
	c.caughtUp(claim.End)
	if m := c.nodes[0].host.Missing(); m != nil {
		t.Errorf("a running controller reports missing peers %v", m)
	}
}

// A directory that is reformatted before the quorum has formed joins as a new replica.
func TestReformatBeforeQuorumForms(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	ctx, cancel := testContext(t)
	store, err := openStore(c.nodes[2])
	if err != nil {
		t.Fatal(err)
	}
	c.nodes[2].store = store
	first, err := New(c.nodes[2].cfg, store)
	if err != nil {
		t.Fatal(err)
	}
	stopped := make(chan error, 3)
	go func() { stopped <- first.Start(ctx) }()
	started := make(chan error, 3)
	go func() { started <- c.nodes[0].start() }()
	waitForMissing(t, c.nodes[0], "node 3: its view of the quorum", "node 2: ")
	cancel()
	<-stopped
	c.nodes[2].cfg.Instance = 0xabc
	for _, n := range c.nodes[1:] {
		go func() { started <- n.start() }()
	}
	for range 3 {
		if err := <-started; err != nil {
			t.Fatal(err)
		}
	}
	c.lead()
	if m := c.nodes[0].host.Members(); m[2].Instance != 0xabc {
		t.Errorf("members %v", m)
	}
}

// world is a set of controllers that run the bootstrap agreement. Any of them may stop, start or be reformatted at any time.
type world struct {
	peers   []Peer
	nodes   []*agreement // nil when stopped
	durable [][]Replica  // the membership that each current instance has settled
	next    uint64
}

func (w *world) replica(i int) Replica {
	return Replica{NodeID: w.peers[i].NodeID, DirectoryID: w.peers[i].DirectoryID, Instance: w.next}
}

// TestAgreement lets controllers poll, stop and be wiped in any order, and checks that no two controllers with surviving disks ever settle different
// memberships.
func TestAgreement(t *testing.T) {
	for range 50 { // 100 histories each
		rapid.Check(t, checkAgreement)
	}
}

func checkAgreement(t *rapid.T) {
	n := rapid.IntRange(1, 5).Draw(t, "controllers")
	w := &world{}
	for i := range n {
		w.peers = append(w.peers, Peer{NodeID: kafka.NodeID(i + 1), DirectoryID: testDirectory(i + 1)})
	}
	self := make([]Replica, n)
	for i := range n {
		w.next++
		self[i] = w.replica(i)
		w.nodes = append(w.nodes, newAgreement(self[i], w.peers, origin{}))
		w.durable = append(w.durable, nil)
	}
	respond := func(i int) exchange {
		if w.durable[i] != nil {
			return exchange{self: self[i], settled: true, members: w.durable[i]}
		}
		return w.nodes[i].localView()
	}
	t.Repeat(map[string]func(*rapid.T){
		"ask": func(t *rapid.T) {
			i, j := rapid.IntRange(0, n-1).Draw(t, "who"), rapid.IntRange(0, n-1).Draw(t, "whom")
			if i == j || w.nodes[i] == nil || w.durable[i] != nil {
				return
			}
			if w.nodes[j] == nil {
				w.nodes[i].recordResponse(w.peers[j], exchange{}, errors.New("down"))
				return
			}
			// The response may be lost.
			if e := respond(j); rapid.Bool().Draw(t, "arrives") {
				w.nodes[i].recordResponse(w.peers[j], e, nil)
			}
		},
		"ask all": func(t *rapid.T) {
			i := rapid.IntRange(0, n-1).Draw(t, "who")
			for j := range n {
				if i != j && w.nodes[i] != nil && w.durable[i] == nil && w.nodes[j] != nil {
					w.nodes[i].recordResponse(w.peers[j], respond(j), nil)
				}
			}
		},
		"settle": func(t *rapid.T) {
			i := rapid.IntRange(0, n-1).Draw(t, "who")
			if w.nodes[i] == nil || w.durable[i] != nil {
				return
			}
			s, err := w.nodes[i].settle()
			if err != nil || s == nil || rapid.IntRange(0, 3).Draw(t, "crash before durable") == 0 {
				return
			}
			if !slices.Contains(s.members, self[i]) {
				t.Fatalf("%v settled %v without itself", self[i], s.members)
			}
			w.durable[i] = s.members
		},
		"stop": func(t *rapid.T) { w.nodes[rapid.IntRange(0, n-1).Draw(t, "who")] = nil },
		"start": func(t *rapid.T) {
			if i := rapid.IntRange(0, n-1).Draw(t, "who"); w.nodes[i] == nil {
				w.nodes[i] = newAgreement(self[i], w.peers, origin{})
			}
		},
		"wipe": func(t *rapid.T) {
			i := rapid.IntRange(0, n-1).Draw(t, "who")
			w.next++
			self[i], w.durable[i] = w.replica(i), nil
			w.nodes[i] = newAgreement(self[i], w.peers, origin{})
		},
		"": func(t *rapid.T) {
			var first []Replica
			for i := range n {
				if w.durable[i] == nil {
					continue
				}
				if first == nil {
					first = w.durable[i]
				}
				if !slices.Equal(first, w.durable[i]) {
					t.Fatalf("two memberships: %v and %v", first, w.durable[i])
				}
			}
		},
	})
}

// TestSettledQuorum checks how a bootstrapping controller reacts to a quorum that is already running.
func TestSettledQuorum(t *testing.T) {
	peers := []Peer{{NodeID: 1, DirectoryID: testDirectory(1)}, {NodeID: 2, DirectoryID: testDirectory(2)}}
	one, two := Replica{1, testDirectory(1), 11}, Replica{2, testDirectory(2), 22}
	tests := []struct {
		name    string
		members []Replica
		origin  origin
		words   string
	}{
		{"member", []Replica{one, two}, origin{}, ""},
		{"member with an old instance", []Replica{{1, testDirectory(1), 10}, two}, origin{}, "replace-controller"},
		{"member with a different directory", []Replica{{1, testDirectory(9), 11}, two}, origin{}, "replace-controller"},
		{"not a member", []Replica{two}, origin{}, "does not include node 1"},
		{"different origin", []Replica{one, two}, origin{Base: 5}, "import the same directories"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			a := newAgreement(one, peers, origin{})
			a.recordResponse(peers[1], exchange{self: two, settled: true, members: test.members, origin: test.origin}, nil)
			s, err := a.settle()
			if test.words == "" {
				if err != nil || s == nil || !slices.Equal(s.members, test.members) {
					t.Errorf("settled %v, %v", s, err)
				}
				return
			}
			if s != nil || err == nil || !contains(err.Error(), test.words) {
				t.Errorf("settled %v, %v", s, err)
			}
		})
	}
	a := newAgreement(one, peers, origin{})
	a.recordResponse(peers[1], exchange{self: Replica{2, testDirectory(3), 1}}, nil)
	if m := a.missing(); len(m) != 1 || !contains(m[0].Why, "is configured") {
		t.Errorf("missing %v", m)
	}
}
