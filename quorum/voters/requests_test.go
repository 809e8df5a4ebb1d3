package voters

import (
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

func directory(generation byte) kafka.DirectoryID { return kafka.DirectoryID{0: 9, 15: generation} }

// stableQuorum returns voters 1 to 3 with leader 1 and observer 4. All are caught up except the given nodes.
func stableQuorum(lagging ...kafka.NodeID) *Quorum {
	three := Directories{1: directory(1), 2: directory(2), 3: directory(3)}
	return &Quorum{Self: 1, VoterSet: three, Voting: three, Observers: Directories{4: directory(4)}, CaughtUp: func(c Controller) bool {
		for _, n := range lagging {
			if n == c.Node {
				return false
			}
		}
		return true
	}}
}

// TestRequests checks which controllers may be added or removed, and the errors for the others.
func TestRequests(t *testing.T) {
	replaced, removing, adding, lost, alone := stableQuorum(), stableQuorum(), stableQuorum(), stableQuorum(), stableQuorum()
	replaced.Voting = replaced.Voting.with(Controller{3, directory(9)})
	removing.VoterSet = removing.VoterSet.without(3)
	adding.VoterSet = adding.VoterSet.with(Controller{4, directory(4)})
	lost.Voting = lost.Voting.without(3)
	alone.VoterSet, alone.Voting = Directories{1: directory(1)}, Directories{1: directory(1)}
	for _, test := range []struct {
		name     string
		q        *Quorum
		remove   bool
		target   Controller
		want     errcode.Code
		wantText string
	}{
		{"add an observer", stableQuorum(), false, Controller{4, directory(4)}, errcode.None, ""},
		{"add a voter", stableQuorum(), false, Controller{3, directory(3)}, errcode.DuplicateVoter, "directory"},
		{"add a voter with a different directory", stableQuorum(), false, Controller{3, directory(9)}, errcode.DuplicateVoter, "3"},
		{"add an unknown controller", stableQuorum(), false, Controller{5, directory(5)}, errcode.RequestTimedOut, "start it first"},
		{"add an observer with a different directory", stableQuorum(), false, Controller{4, directory(9)}, errcode.RequestTimedOut, "start it first"},
		{"add a lagging observer", stableQuorum(4), false, Controller{4, directory(4)}, errcode.RequestTimedOut, "caught up"},
		{"add while one voter is down", stableQuorum(3), false, Controller{4, directory(4)}, errcode.None, ""},
		{"add while two voters are down", stableQuorum(2, 3), false, Controller{4, directory(4)}, errcode.RequestTimedOut, "2 of 4"},
		{"add during a removal", removing, false, Controller{4, directory(4)}, errcode.RequestTimedOut, "3 is still being removed"},
		{"add right after a replacement", replaced, false, Controller{4, directory(4)}, errcode.RequestTimedOut, "3 has been replaced"},

		{"remove a voter", stableQuorum(), true, Controller{3, directory(3)}, errcode.None, ""},
		{"remove the active controller", stableQuorum(), true, Controller{1, directory(1)}, errcode.None, ""},
		{"remove an observer", stableQuorum(), true, Controller{4, directory(4)}, errcode.VoterNotFound, "4"},
		{"remove a voter with a different directory", stableQuorum(), true, Controller{3, directory(9)}, errcode.VoterNotFound, "controller 3"},
		{"remove the only voter", alone, true, Controller{1, directory(1)}, errcode.InvalidRequest, "only voter"},
		{"remove a voter that is down", stableQuorum(3), true, Controller{3, directory(3)}, errcode.None, ""},
		{"remove a live voter while another is down", stableQuorum(3), true, Controller{2, directory(2)}, errcode.RequestTimedOut, "1 of 2"},
		{"remove a voter that has already left Raft", lost, true, Controller{3, directory(3)}, errcode.None, ""},
		{"remove a controller that is being added", adding, true, Controller{4, directory(4)}, errcode.None, ""},
		{"remove during an addition", adding, true, Controller{3, directory(3)}, errcode.RequestTimedOut, "4 is still being added"},
	} {
		check := test.q.MayAdd
		if test.remove {
			check = test.q.MayRemove
		}
		err, code, text := check(test.target), errcode.None, ""
		if err != nil {
			code, text = err.Code, err.Message
		}
		if code != test.want || !strings.Contains(text, test.wantText) {
			t.Errorf("%s: got %s %q, want %s with %q", test.name, code, text, test.want, test.wantText)
		}
	}
}

// TestNext checks the steps that follow a voter set change.
func TestNext(t *testing.T) {
	grown, shrunk, led := stableQuorum(), stableQuorum(), stableQuorum()
	grown.VoterSet = grown.VoterSet.with(Controller{4, directory(4)})
	shrunk.VoterSet = shrunk.VoterSet.without(2)
	led.VoterSet = led.VoterSet.without(1)
	behind, weak, stuck := stableQuorum(4), stableQuorum(3), stableQuorum(2, 3)
	behind.VoterSet, weak.VoterSet, stuck.VoterSet = grown.VoterSet, shrunk.VoterSet, led.VoterSet
	for _, test := range []struct {
		name string
		q    *Quorum
		want Step
	}{
		{"no change", stableQuorum(), Step{}},
		{"no voter set is known", &Quorum{Self: 1, Voting: stableQuorum().Voting}, Step{}},
		{"controller added", grown, Step{Promote, Controller{4, directory(4)}}},
		{"added controller is lagging", behind, Step{}},
		{"controller removed", shrunk, Step{Remove, Controller{2, directory(2)}}},
		{"controller removed while another is down", weak, Step{}},
		{"active controller removed", led, Step{HandOver, Controller{2, directory(2)}}},
		{"no successor available", stuck, Step{}},
	} {
		if got := test.q.Next(); got != test.want {
			t.Errorf("%s: got %s %v, want %s %v", test.name, got.Action, got.Controller, test.want.Action, test.want.Controller)
		}
	}
	if step := grown.First(Controller{4, directory(4)}); step.Action != Remove {
		t.Errorf("first step for removing an observer: got %v, want Remove", step)
	}
	if step := shrunk.First(Controller{2, directory(2)}); step.Action != Nothing {
		t.Errorf("first step for removing a voter: got %v, want Nothing", step)
	}
	if !stableQuorum().Added(Controller{3, directory(3)}) || grown.Added(Controller{4, directory(4)}) || shrunk.Removed(2) || !stableQuorum().Removed(4) {
		t.Error("Added or Removed returned the wrong result")
	}
}
