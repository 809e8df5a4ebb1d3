package core

import (
	"slices"
	"testing"

	"kvorum/internal/kafka"
)

// TestNearest checks the choice among the nearby in-sync replicas that have the consumer's offset: the highest log end offset wins, then the latest
// caught-up time, then the highest broker ID.
func TestNearest(t *testing.T) {
	from := func(id kafka.BrokerID, offset, start kafka.Offset, nowMs int64) FollowerFetched {
		e := fetch(id, offset, nowMs)
		e.LogStart = start
		return e
	}
	for _, c := range []struct {
		name    string
		fetched []FollowerFetched
		offset  kafka.Offset
		near    []kafka.BrokerID
		want    kafka.BrokerID
	}{
		{"no follower has fetched from this leader", nil, 0, []kafka.BrokerID{2, 3, 4}, kafka.NoLeader},
		{"no replica is nearby", []FollowerFetched{fetch(2, 100, 1001)}, 50, nil, kafka.NoLeader},
		{"offset is beyond the replica's log end", []FollowerFetched{fetch(2, 49, 1001)}, 50, []kafka.BrokerID{2}, kafka.NoLeader},
		{"offset is the replica's log end", []FollowerFetched{fetch(2, 50, 1001)}, 50, []kafka.BrokerID{2}, 2},
		{"offset is below the replica's log start", []FollowerFetched{from(2, 100, 51, 1001)}, 50, []kafka.BrokerID{2}, kafka.NoLeader},
		{"offset is the replica's log start", []FollowerFetched{from(2, 100, 50, 1001)}, 50, []kafka.BrokerID{2}, 2},
		{
			"highest log end offset wins", []FollowerFetched{fetch(3, 90, 1001), fetch(2, 91, 1001), fetch(4, 89, 1001)}, 50,
			[]kafka.BrokerID{2, 3, 4}, 2,
		},
		{"distant replica is ignored", []FollowerFetched{fetch(3, 90, 1001), fetch(2, 91, 1001)}, 50, []kafka.BrokerID{3, 4}, 3},
		{"latest caught-up time wins", []FollowerFetched{fetch(2, 100, 1002), fetch(3, 100, 1001)}, 50, []kafka.BrokerID{2, 3}, 2},
		{"highest ID wins", []FollowerFetched{fetch(2, 100, 1001), fetch(3, 100, 1001)}, 50, []kafka.BrokerID{2, 3}, 3},
		{"not in sync", []FollowerFetched{fetch(5, 60, 1001)}, 50, []kafka.BrokerID{5}, kafka.NoLeader},
	} {
		l := lead(state(1, 1, 5, 1, 1, 2, 3, 4), 100, 40)
		for _, e := range c.fetched {
			l.Step(e)
		}
		if got := l.Nearest(c.offset, func(id kafka.BrokerID) bool { return slices.Contains(c.near, id) }); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}
