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
		if got := ChooseFallback(test.leads, false, test.peers); got != test.want {
			t.Errorf("%s: got %d, want %d", name, got, test.want)
		}
	}
}

func TestForceOverridesOnlyAPresumedIntactReplica(t *testing.T) {
	unreported, sound := []Peer{{InSync: true, Condition: Unreported}}, []Peer{{InSync: true, Condition: Sound}}
	if ChooseFallback(true, false, unreported) != Rebuild || ChooseFallback(true, true, sound) != Rebuild {
		t.Error("a replica that may be intact is not copied")
	}
	if got := ChooseFallback(true, true, unreported); got != Wait {
		t.Errorf("got %d, want Wait, which a forced skip ends", got)
	}
}
