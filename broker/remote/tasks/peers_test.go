package tasks

import (
	"context"
	"testing"
	"time"

	"kvorum/broker/remote/core"
)

// isolatedReplica has one peer, which never responds.
type isolatedReplica struct{ Replica }

func (isolatedReplica) Peers(context.Context) []core.Peer {
	return []core.Peer{{Broker: 2, Kvorum: true}}
}

func TestReplicaIsAwaitedForALimitedTime(t *testing.T) {
	t.Parallel()
	p, now := NewPartition(&Runner{Now: time.Now}, core.Partition{}, isolatedReplica{}), time.Now()
	p.queryPeers(t.Context())
	for o, want := range map[outage]int{
		{now.Add(-maxPeerWait / 2), now}:                   1,
		{now.Add(-maxPeerWait), now}:                       0,
		{now.Add(-maxPeerWait), now.Add(-2 * maxQueryGap)}: 1, // The replica may have been online in between.
	} {
		p.outages[2] = o
		if got := p.queryPeers(t.Context()); len(got.awaited) != want || len(got.all) != 1 {
			t.Errorf("after %+v: got %+v", o, got)
		}
	}
}
