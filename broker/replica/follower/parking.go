package follower

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	faultscore "kvorum/broker/faults/core"
	"kvorum/internal/kafka"
	"kvorum/protocol"
)

// A leader parks a follower's fetch, far beyond replica.fetch.wait.max.ms, while every partition of the session is idle. This file has the follower's side:
// the offer to be parked. See docs/internals/design/0016-idle-partitions.md.

const (
	// MaxParking limits how long a follower can miss a log start offset that retention has advanced, or a link that has failed in one direction.
	MaxParking = 15 * time.Second
	// activePeriod is how long a follower keeps polling after it has received records or found its disk full. It must exceed sweepInterval.
	activePeriod = 3 * time.Second
)

// offerParking adds an offer to a fetch whose leader has allowed parking. The caller must call unpark when the fetch is recalled or ends.
func (f *fetcher) offerParking(req *kmsg.FetchRequest) (unpark func()) {
	link := faultscore.Link{Peer: f.source, Direction: faultscore.Outbound}
	if f.client.Clock.Now().Before(f.activeUntil) || !f.client.Faults.MayPark(link) {
		return func() {}
	}
	offer := protocol.ParkingOffer{Fetchers: f.set.countActive(f.source), MaxWait: f.nextDelay(min(f.parkFor, MaxParking))}
	protocol.OfferParking(req, offer)
	return f.client.Faults.Park(link, offer.Fetchers, offer.MaxWait)
}

// keepPolling postpones parking. A follower cannot tell a parked fetch from a failed leader, so it would otherwise not monitor a leader between two writes.
func (f *fetcher) keepPolling() { f.activeUntil = f.client.Clock.Now().Add(activePeriod) }

// countActive returns the number of fetchers that have partitions of a leader.
func (fs *Fetchers) countActive(source kafka.BrokerID) (n int) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for index := range max(1, fs.perSource) {
		if f := fs.all[fetcherKey{source, index}]; f != nil && f.hasPartitions.Load() {
			n++
		}
	}
	return n
}

// Unpark recalls the fetches that a leader may have parked.
func (fs *Fetchers) Unpark(source kafka.BrokerID) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for _, f := range fs.all {
		f.mu.Lock()
		if f.source == source {
			f.recall(recallTimeout)
		}
		f.mu.Unlock()
	}
}
