package broker

import (
	"slices"
	"time"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// StaleAfter is the time without a heartbeat response after which a broker's view of the ISRs cannot be trusted. It covers several heartbeats.
const StaleAfter = 10 * time.Second

// mostOutOfSync returns the unfenced broker that is missing from the most ISRs, and the number of those ISRs. The count is 0 if there is no such broker.
// All brokers choose the same one from the same metadata, so an overload that leaves every broker behind somewhere still singles out only one.
//
// A partition counts only if at least half of its replicas are in sync. Otherwise, the cause is more likely its leader than the followers.
func mostOutOfSync(im *image.Image) (worst kafka.BrokerID, partitions int) {
	missing := map[kafka.BrokerID]int{}
	for topic := range im.Topics() {
		for _, p := range topic.Partitions() {
			if len(p.ISR) == len(p.Replicas) || 2*len(p.ISR) < len(p.Replicas)-len(p.Adding) {
				continue
			}
			for _, id := range p.Replicas {
				if !slices.Contains(p.ISR, id) && !slices.Contains(p.Adding, id) {
					missing[id]++
				}
			}
		}
	}
	for b := range im.Brokers() { // The order is by ID, so a tie has the same result everywhere.
		if !b.Fenced && missing[b.ID] > partitions {
			worst, partitions = b.ID, missing[b.ID]
		}
	}
	return worst, partitions
}

// MostOutOfSync returns the number of ISRs that this broker is missing from if no other unfenced broker is missing from more, and otherwise 0. It is
// safe for concurrent use.
func (b *Broker) MostOutOfSync() int {
	if time.Since(b.registrar.LastResponseAt()) > StaleAfter { // The other brokers may have failed since.
		return 0
	}
	if worst, partitions := mostOutOfSync(b.visible.Load()); worst == kafka.BrokerID(b.cfg.Node.ID) {
		return partitions
	}
	return 0
}
