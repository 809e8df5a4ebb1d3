package replica

import (
	"context"
	"runtime"
	"sync"
	"time"

	faultscore "kvorum/broker/faults/core"
	"kvorum/broker/replica/follower"
	"kvorum/internal/kafka"
	"kvorum/protocol"
)

// A leader parks a follower's fetch, far beyond replica.fetch.wait.max.ms, while every partition of the session is idle. Idle brokers then exchange almost
// no requests. This file has the leader's side. See docs/internals/design/0016-idle-partitions.md.

// unparkSignals ends the parked fetches of individual followers. The zero value is ready to use, and it is safe for concurrent use.
type unparkSignals struct {
	mu         sync.Mutex
	byFollower map[kafka.BrokerID]chan struct{}
}

// channel returns a channel that the next signal for a follower closes.
func (s *unparkSignals) channel(follower kafka.BrokerID) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byFollower == nil {
		s.byFollower = map[kafka.BrokerID]chan struct{}{}
	}
	if s.byFollower[follower] == nil {
		s.byFollower[follower] = make(chan struct{})
	}
	return s.byFollower[follower]
}

func (s *unparkSignals) signal(follower kafka.BrokerID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.byFollower[follower]; c != nil {
		close(c)
		delete(s.byFollower, follower)
	}
}

// ParkingLimit returns how long this broker parks the fetches of a follower, or 0 if the follower must keep polling.
func (ps *Partitions) ParkingLimit(id kafka.BrokerID) time.Duration {
	if ps.faults == nil || !ps.faults.MayPark(faultscore.Link{Peer: id, Direction: faultscore.Inbound}) {
		return 0
	}
	return min(follower.MaxParking, time.Duration(ps.lagMaxMs)*time.Millisecond/2)
}

// Park waits until a partition of o.Idle changes, the offer expires, the fetch is interrupted, or ctx is done. All partitions of the follower's session
// must be in o.Idle. Park returns false without waiting if the follower must keep polling.
func (ps *Partitions) Park(ctx context.Context, o *FetchOptions, offer protocol.ParkingOffer) bool {
	if ps.ParkingLimit(o.Replica) == 0 { // only registered brokers get an entry in ps.unparked
		return false
	}
	unparked := ps.unparked.channel(o.Replica)
	wait, start := min(offer.MaxWait, ps.ParkingLimit(o.Replica)), ps.clock.Now() // read again, so that no call of Unpark is missed
	defer ps.faults.Park(faultscore.Link{Peer: o.Replica, Direction: faultscore.Inbound}, offer.Fetchers, wait)()
	o.Idle.parkedUntilMs.Store(ps.steady.Ms(start.Add(wait)))
	timer := ps.clock.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-o.Idle.wake:
		runtime.Gosched() // let imminent appends join the same response
	case <-o.interrupts():
	case <-unparked:
	case <-timer.C():
	case <-ctx.Done():
	}
	o.Idle.parkedUntilMs.Store(ps.nowMs())
	o.Waited(ps.clock.Now().Sub(start))
	return true
}

// Unpark ends the parked fetches of a link. It implements faults.Observer.
func (ps *Partitions) Unpark(l faultscore.Link) {
	if l.Direction == faultscore.Inbound {
		ps.unparked.signal(l.Peer)
		return
	}
	ps.fetchers.Unpark(l.Peer)
}

// Reconnect implements faults.Observer.
func (ps *Partitions) Reconnect(source kafka.BrokerID) { ps.fetchers.Reconnect(source) }

// creditParked counts the followers as caught up for the time that their fetches were parked. The caller must hold mu.
func (p *Partition) creditParked() {
	for _, e := range p.idleIn {
		if untilMs := e.set.parkedUntilMs.Load(); untilMs != 0 && p.leader != nil {
			p.leader.RecordParked(e.follower, min(untilMs, p.owner.nowMs()))
		}
	}
}
