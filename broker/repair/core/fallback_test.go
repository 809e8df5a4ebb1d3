package core

import "testing"

func TestReplicaAsksForACopyOnlyIfAnInSyncReplicaIsIntact(t *testing.T) {
	stuck := Peer{InSync: true, Condition: Stuck}
	for name, test := range map[string]struct {
		leads bool
		peers []Peer
		want  Fallback
	}{
		"an intact replica is in sync":        {true, []Peer{stuck, {InSync: true, Condition: Sound}}, Rebuild},
		"an intact replica may join the ISR":  {true, []Peer{stuck, {Condition: Sound}}, Wait},
		"another replica may repair itself":   {true, []Peer{stuck, {InSync: true, Condition: Recovering}}, Wait},
		"another replica does not respond":    {true, []Peer{stuck, {InSync: true, Condition: Unreachable}}, Wait},
		"all are stuck, seen from the leader": {true, []Peer{stuck, stuck}, Escalate},
		"all are stuck, seen from a follower": {false, []Peer{stuck, stuck}, Wait},
		"there is no other replica":           {true, nil, Escalate},
	} {
		if got := ChooseFallback(test.leads, test.peers); got != test.want {
			t.Errorf("%s: got %d, want %d", name, got, test.want)
		}
	}
}
