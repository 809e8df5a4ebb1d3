package core

import (
	"testing"

	"kvorum/internal/kafka"
)

func TestConvergedWaitsForAFetchInTheEpoch(t *testing.T) {
	state := State{LeaderEpoch: 1, Replicas: []Replica{{ID: 1, Active: true}, {ID: 2, Active: true}, {ID: 3}}, ISR: []kafka.BrokerID{1, 2}, MinISR: 2}
	l, _ := NewLeader(LeaderOptions{Self: 1, State: state, End: 5, HighWatermark: 5})
	if l.Converged() {
		t.Error("the log has converged, although the follower may have further records")
	}
	if l.follower(2).fetch(FollowerFetched{Offset: 5}, 5); !l.Converged() {
		t.Error("the log has not converged after the fetch")
	}
	state.ISR = state.ISR[:1]
	if l, _ = NewLeader(LeaderOptions{Self: 1, State: state, End: 5, HighWatermark: 5}); l.Converged() {
		t.Error("the log has converged, although an eligible leader replica may have further records")
	}
}
