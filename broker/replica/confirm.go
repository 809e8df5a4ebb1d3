package replica

import (
	"errors"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// A broker that starts while no controller is available uses its last metadata image, which may be stale. Partitions may have been reassigned to or
// from the broker, or recreated under the same name. The broker leads and follows with the logs that it has. It does not create a missing log,
// because that log would lack the partition's records, and it neither deletes a log nor sets one aside.

// errUnconfirmed is the reason a partition without a log is offline while the image is unconfirmed.
var errUnconfirmed = errors.New("the partition has no log, and no controller has confirmed that an empty log should be created")

// MarkUnconfirmed marks the images that follow as not confirmed by a live quorum. It must be called before the first Publish.
func (ps *Partitions) MarkUnconfirmed() { ps.unconfirmed.Store(true) }

// Unconfirmed reports whether the images are still unconfirmed.
func (ps *Partitions) Unconfirmed() bool { return ps.unconfirmed.Load() }

// Confirm records that a live quorum has confirmed the last published image, or the first one if none has been published yet. It then performs the
// log directory changes that were postponed. It must not be called concurrently with Publish.
func (ps *Partitions) Confirm() {
	if !ps.unconfirmed.Swap(false) {
		return
	}
	im := ps.image.Load()
	if im.At().Offset == kafka.NoOffset {
		return // the first Publish does the work
	}
	ps.straysScanned = true
	ps.setStraysAside(im)
	for _, p := range ps.Hosted() {
		p.openMu.Lock()
		if p.cold.Load() == nil && p.Log() == nil {
			ps.retryOpen(p)
		}
		p.openMu.Unlock()
	}
}

// mayBeStaleLeader reports whether other brokers may have led the partition since this broker last had contact with a controller.
func (p *Partition) mayBeStaleLeader() bool {
	ps := p.owner
	state := ps.image.Load().Partition(p.topicID, p.name.Partition)
	return ps.unconfirmed.Load() || ps.LeaseExpired() && state != nil && len(state.Replicas) > 1
}

// staleLeaderError returns the error for a reader that is ahead of this replica while the image may be stale. The records were not lost, and an error that
// implied data loss would make a consumer reset its offset.
func (p *Partition) staleLeaderError() error {
	return errcode.New(errcode.NotLeaderOrFollower,
		"broker %d is behind the fetch position in partition %s, and no controller has confirmed that it is the leader",
		p.owner.self, p.name)
}
