package cluster

import (
	"slices"

	"kvorum/integration/sim/internal/moves"
	"kvorum/metadatalog/image"
)

// powerBound keeps faults within the bound under which no acknowledged record may be lost. Between two states in which every ISR is full, fewer than
// min.insync.replicas brokers may lose their page cache, and min.insync.replicas must be 2 for all topics.
type powerBound struct {
	// lostCache is the broker that has lost its page cache since every ISR was last full.
	lostCache *Broker
	// lostInstance is the process instance that lost it. The image must show the broker's return.
	lostInstance int
	full         bool
	minISR       bool
	// fullSinceMinISR is true if every ISR has been full at some point since min.insync.replicas became 2. Records that were committed with fewer
	// replicas before then are now fully replicated.
	fullSinceMinISR bool
	requestedAt     int // the step at which a change of min.insync.replicas was requested
	// forgotten is true if a recovered quorum lacks a broker's registration and will therefore assume that the broker has lost its page cache.
	forgotten bool
}

// requestSettleSteps is the number of steps after which a request has either taken effect or never will.
const requestSettleSteps = 10_000

// observe updates the bound from the latest committed image.
func (p *powerBound) observe(im *image.Image, brokers []*Broker) {
	p.full, p.minISR = true, true
	for t := range im.Topics() {
		p.minISR = p.minISR && minISROf(im, t.Name) == 2
		for _, part := range t.Partitions() {
			p.full = p.full && len(part.ISR) >= replicationFactor
		}
	}
	p.fullSinceMinISR = p.minISR && (p.fullSinceMinISR || p.full)
	p.forgotten = p.forgotten && (!p.full || slices.ContainsFunc(brokers, func(b *Broker) bool { return b.InService() && !b.knownIn(im) }))
	if p.lostCache != nil && p.full && !p.lostCache.InService() && !moves.HoldsReplica(im, p.lostCache.ID) {
		p.lostCache = nil
	}
	if p.lostCache != nil && p.full && p.lostCache.Up && p.lostCache.Starts > p.lostInstance {
		if me := im.Broker(p.lostCache.ID); me != nil && me.Epoch == p.lostCache.epoch && !me.Fenced {
			p.lostCache = nil
		}
	}
}

func (p *powerBound) allows(b *Broker, step int) bool {
	return b.Up && (p.lostCache == nil && p.full || p.lostCache == b) && p.minISR && p.settled(step)
}

// allowsNow is like allows, but the ISRs need not be full now. They only need to have been full since the last loss and since min.insync.replicas
// became 2.
func (p *powerBound) allowsNow(b *Broker, step int) bool {
	return b.Up && (p.lostCache == nil || p.lostCache == b) && p.fullSinceMinISR && p.settled(step)
}

// settled reports whether no change is in progress that the latest image does not reflect.
func (p *powerBound) settled(step int) bool {
	return !p.forgotten && (p.requestedAt == 0 || step > p.requestedAt+requestSettleSteps)
}

func (p *powerBound) lost(b *Broker) { p.lostCache, p.lostInstance = b, b.Starts }
