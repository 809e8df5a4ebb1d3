package replica

import (
	"slices"

	backgroundcore "kvorum/broker/background/core"
	"kvorum/broker/replica/core"
	"kvorum/internal/kafka"
)

// A read is background work if it copies committed records to another replica, or serves a consumer from remote storage. During a pause of that work, the
// partition looks empty to the reader, so the other partitions of its fetch are not delayed. Only the leader paces a follower, because only the leader knows
// whether the high watermark waits for that follower.

// copyFlow returns the flow of a read that copies committed records to another replica. The copies of repairs fetch as consumers, so they share one flow.
func (p *Partition) copyFlow(follower kafka.BrokerID) backgroundcore.Flow {
	if state := p.owner.image.Load().Partition(p.topicID, p.name.Partition); state != nil && slices.Contains(state.Adding, follower) {
		return backgroundcore.Flow{Kind: backgroundcore.Reassignment, Follower: follower}
	}
	return backgroundcore.Flow{Kind: backgroundcore.Recovery, Follower: follower}
}

// pauseCopy reports whether a read for another replica must wait. A copy on which writes depend is not background work.
func (p *Partition) pauseCopy(o *FetchOptions, r *FetchResult) bool {
	if r.from >= r.HighWatermark { // An in-sync follower has every committed record.
		return false
	}
	fetched := core.FollowerFetched{ID: o.Replica, BrokerEpoch: o.BrokerEpoch, Offset: r.from, NowMs: o.nowMs}
	p.mu.Lock()
	needed := p.leader != nil && (p.leader.UnderMinISR() || p.leader.AwaitsAfter(fetched))
	p.mu.Unlock()
	return !needed && p.pause(r, p.copyFlow(o.Replica))
}

// pause marks a read as background work, and reports whether it must wait. The end of the pause wakes the fetch.
func (p *Partition) pause(r *FetchResult, flow backgroundcore.Flow) bool {
	r.background, r.flow = true, flow
	delay := p.owner.scheduler.Delay(flow)
	if r.paused = delay > 0; !r.paused {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.awaitsPauseEnd { // All flows resume at the same time, so one timer is enough.
		p.awaitsPauseEnd = true
		p.owner.clock.AfterFunc(delay, p.endPause)
	}
	return true
}

func (p *Partition) endPause() {
	p.mu.Lock()
	p.awaitsPauseEnd = false
	p.mu.Unlock()
	p.remoteProgressed()
}
