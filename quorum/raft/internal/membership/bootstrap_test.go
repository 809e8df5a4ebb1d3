package membership

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kvorum/internal/kafka"
)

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
		w.nodes = append(w.nodes, newAgreement(self[i], w.peers, Origin{}))
		w.durable = append(w.durable, nil)
	}
	respond := func(i int) Exchange {
		if w.durable[i] != nil {
			return Exchange{Self: self[i], Settled: true, Members: w.durable[i]}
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
				w.nodes[i].recordResponse(w.peers[j], Exchange{}, errors.New("down"))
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
				w.nodes[i] = newAgreement(self[i], w.peers, Origin{})
			}
		},
		"wipe": func(t *rapid.T) {
			i := rapid.IntRange(0, n-1).Draw(t, "who")
			w.next++
			self[i], w.durable[i] = w.replica(i), nil
			w.nodes[i] = newAgreement(self[i], w.peers, Origin{})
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
		origin  Origin
		words   string
	}{
		{"member", []Replica{one, two}, Origin{}, ""},
		{"member with an old instance", []Replica{{1, testDirectory(1), 10}, two}, Origin{}, "already has a quorum"},
		{"member with a different directory", []Replica{{1, testDirectory(9), 11}, two}, Origin{}, "already has a quorum"},
		{"not a member", []Replica{two}, Origin{}, "already has a quorum"},
		{"different origin", []Replica{one, two}, Origin{Base: 5}, "import the same directories"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			a := newAgreement(one, peers, Origin{})
			a.recordResponse(peers[1], Exchange{Self: two, Settled: true, Members: test.members, Origin: test.origin}, nil)
			s, err := a.settle()
			if test.words == "" {
				if err != nil || s == nil || !slices.Equal(s.members, test.members) {
					t.Errorf("settled %v, %v", s, err)
				}
				return
			}
			if s != nil || err == nil || !strings.Contains(err.Error(), test.words) {
				t.Errorf("settled %v, %v", s, err)
			}
		})
	}
	a := newAgreement(one, peers, Origin{})
	a.recordResponse(peers[1], Exchange{Self: Replica{2, testDirectory(3), 1}}, nil)
	if m := a.missing(); len(m) != 1 || !strings.Contains(m[0].Why, "is configured") {
		t.Errorf("missing %v", m)
	}
}

// The configured controller list may predate a replacement, so a settled peer's report of its own directory takes precedence.
func TestSettledPeerOverridesConfiguredDirectory(t *testing.T) {
	t.Parallel()
	peers := []Peer{{NodeID: 1, DirectoryID: testDirectory(1)}, {NodeID: 2, DirectoryID: testDirectory(2)}}
	one, replaced := Replica{1, testDirectory(1), 11}, Replica{2, testDirectory(9), 22}
	a := newAgreement(one, peers, Origin{})
	a.recordResponse(peers[1], Exchange{Self: replaced, Settled: true, Members: []Replica{one, replaced}}, nil)
	if s, err := a.settle(); s == nil || err != nil || len(s.members) != 2 {
		t.Errorf("member: got %v, %v", s, err)
	}
	a = newAgreement(one, peers, Origin{})
	a.recordResponse(peers[1], Exchange{Self: replaced, Settled: true, Members: []Replica{{1, testDirectory(1), 10}, replaced}}, nil)
	if s, err := a.settle(); s != nil || err == nil || !strings.Contains(err.Error(), "already has a quorum") {
		t.Errorf("non-member: got %v, %v", s, err)
	}
}

// An imported log is never replaced automatically, and it may form a quorum although a controller of the earlier quorum still runs.
func TestOnlyAnEmptyControllerYieldsToAnExistingQuorum(t *testing.T) {
	t.Parallel()
	peers := []Peer{{NodeID: 1, DirectoryID: testDirectory(1)}, {NodeID: 2, DirectoryID: testDirectory(2)}}
	one, two := Replica{1, testDirectory(1), 11}, Replica{2, testDirectory(2), 22}
	for origin, empty := range map[Origin]bool{{}: true, {Base: 5}: false} {
		a := newAgreement(one, peers, origin)
		a.recordResponse(peers[1], Exchange{Self: two, Members: []Replica{one, two}, Origin: origin}, nil)
		a.witness = 4
		if s, err := a.settle(); errors.Is(err, ErrQuorumExists) != empty || (s == nil) != empty {
			t.Errorf("%v with a witness: got %v, %v", origin, s, err)
		}
		a = newAgreement(one, peers, origin)
		a.recordResponse(peers[1], Exchange{Self: two, Settled: true, Members: []Replica{{1, testDirectory(1), 10}, two}, Origin: origin}, nil)
		if _, err := a.settle(); err == nil || errors.Is(err, ErrQuorumExists) != empty {
			t.Errorf("%v with a settled peer: got %v", origin, err)
		}
	}
}
