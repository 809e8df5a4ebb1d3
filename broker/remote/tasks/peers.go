package tasks

import (
	"context"
	"fmt"
	"slices"
	"time"

	"kvorum/broker/remote/core"
	"kvorum/broker/storage"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
)

const (
	// maxPeerWait is how long remote retention waits for a replica that does not respond.
	maxPeerWait = 24 * time.Hour
	// maxQueryGap is the longest time between two failed queries that count as one outage.
	maxQueryGap = time.Hour
)

// outage holds the times of the first and the latest of the consecutive queries to which a replica did not respond.
type outage struct{ first, latest time.Time }

// peerStates is what the other replicas reported before a deletion. The zero value objects to nothing.
type peerStates struct {
	all []core.Peer
	// awaited omits the replicas that have not responded for maxPeerWait.
	awaited []core.Peer
}

// queryPeers requests the state of the other replicas. Only Expire calls it.
func (p *Partition) queryPeers(ctx context.Context) peerStates {
	states, outages := peerStates{all: p.replica.Peers(ctx)}, map[kafka.BrokerID]outage{}
	for _, peer := range states.all {
		if !peer.Responded {
			o, now := p.outages[peer.Broker], p.Now()
			if now.Sub(o.latest) > maxQueryGap {
				o.first = now
			}
			if outages[peer.Broker] = (outage{o.first, now}); now.Sub(o.first) >= aging.Scale(maxPeerWait) {
				continue
			}
		}
		states.awaited = append(states.awaited, peer)
	}
	p.outages = outages
	return states
}

// restrict returns the leader's inputs without the deletions to which the other replicas object.
func (p peerStates) restrict(l core.Leader, config storage.LogConfig) core.Leader {
	l.Replicated, l.Peers = len(core.DependsOnRemote(p.all)) == 0, p.awaited
	shared := core.SharedRetention(config.Retention(), p.awaited)
	if shared != config.Retention() {
		l.Policy.RetentionMs, l.Policy.RetentionBytes = shared.Ms, shared.Bytes
	}
	return l
}

// objection returns the reason for which restrict has left nothing to delete.
func (p peerStates) objection(config storage.LogConfig) error {
	if dependent := core.DependsOnRemote(p.all); ModeOf(config) == core.Discarding && len(dependent) > 0 {
		return fmt.Errorf("%w until brokers %v are online and have all records on their disks", ErrPostponed, dependent)
	}
	basis := config.Retention().Basis
	if i := slices.IndexFunc(p.awaited, func(p core.Peer) bool { return p.Defaults != nil && !p.Defaults.Accepts(basis) }); i >= 0 {
		return fmt.Errorf("%w: broker %d retains more", ErrDefaultsDiffer, p.awaited[i].Broker)
	}
	if i := slices.IndexFunc(p.awaited, func(p core.Peer) bool { return !p.Responded }); i >= 0 {
		return fmt.Errorf("%w until broker %d responds, for at most %v", ErrPostponed, p.awaited[i].Broker, aging.Scale(maxPeerWait))
	}
	return fmt.Errorf("%w, because another replica has records that the leader lacks, and should become the leader", ErrPostponed)
}
