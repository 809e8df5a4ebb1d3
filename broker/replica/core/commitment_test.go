package core

import (
	"testing"

	"kvorum/internal/kafka"
)

func TestTruncatedRecordsAreClassified(t *testing.T) {
	at := Position{End: 100, HighWatermark: 80, LastEpoch: 4}
	ends := func(kafka.LeaderEpoch) kafka.EpochOffset { return kafka.EpochOffset{Epoch: 4, Offset: 100} }
	take := func(f *Follower, a FetchResponse) LogChange {
		ask, _ := f.NextFetch(at)
		d, _ := f.HandleResponse(ask, a, at, ends)
		return d
	}
	restarted := func() *Follower {
		f := NewFollower(5)
		f.Observe(5, 2, true)
		return f
	}
	// followed has fetched from broker 1 in epoch 4, and then sees the election for epoch 5.
	followed := func(leader kafka.BrokerID, inSync bool) func() *Follower {
		return func() *Follower {
			f := NewFollower(4)
			f.Observe(4, 1, true)
			take(f, FetchResponse{Diverging: kafka.EpochOffset{Epoch: kafka.NoEpoch}})
			f.Elected(5)
			f.Observe(5, leader, inSync)
			return f
		}
	}
	// led was the leader of epoch 4 starting at offset from, and is now out of the ISR.
	led := func(from kafka.Offset, next kafka.LeaderEpoch) func() *Follower {
		return func() *Follower {
			former, _ := NewLeader(LeaderOptions{Self: 1, State: State{LeaderEpoch: 4}, End: from})
			f := NewFollower(next)
			f.Resigned(former)
			f.Observe(next, 2, false)
			return f
		}
	}
	for _, c := range []struct {
		name     string
		follower func() *Follower
		to       kafka.Offset
		want     Commitment
	}{
		{"clean election", followed(2, true), 80, Uncommitted},
		{"clean election, below the high watermark", followed(2, true), 79, Committed},
		{"unclean election", followed(2, false), 80, PossiblyCommitted},
		{"the same leader has lost its tail", followed(1, true), 90, PossiblyCommitted},
		{"restart", restarted, 90, PossiblyCommitted},
		{"restart, below the checkpoint", restarted, 0, Committed},
		{"former leader", led(50, 5), 80, Uncommitted},
		{"former leader, below the high watermark", led(50, 5), 79, Committed},
		{"former leader, records of its predecessor", led(95, 5), 90, PossiblyCommitted},
		{"former leader that missed an epoch", led(50, 6), 90, PossiblyCommitted},
	} {
		for _, a := range []FetchResponse{{Diverging: kafka.EpochOffset{Epoch: 4, Offset: c.to}}, {OutOfRange: true, LogEnd: c.to}} {
			if d := take(c.follower(), a); !d.Truncate || d.To != c.to || d.Discards != c.want {
				t.Errorf("%s: %+v leads to %+v, want commitment %d", c.name, a, d, c.want)
			}
		}
	}
	if d := take(restarted(), FetchResponse{OutOfRange: true, LogStart: 200, LogEnd: 300}); !d.Restart || d.Discards != Uncommitted {
		t.Errorf("records that the leader's retention has deleted are set aside: %+v", d)
	}
}
