package balancer

import (
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	api "kvorum/protocol/balancer"
	"kvorum/protocol/batch"
)

// An image shows neither when an operator last reassigned a partition nor when the quorum was recovered. The metadata log shows both, so a standby
// controller collects them from the batches that it replays. They survive a failover in every mode, and the balancer writes nothing for them.

// maxEpochStarts limits logHistory.epochs. It is far above the number of failovers that fit into the hold after a quorum recovery.
const maxEpochStarts = 1024

// logHistory is what a controller knows about the metadata log, apart from the pins.
type logHistory struct {
	// snapshotMs is the time of the last record in the latest loaded snapshot, or 0. The events up to that time are unknown.
	snapshotMs int64
	// epoch is the latest epoch. epochs holds the latest changes of the epoch, oldest first.
	epoch  kafka.LeaderEpoch
	epochs []epochStart
	// ownRecords is the number of upcoming records that an author record has attributed to the balancer.
	ownRecords int
}

// epochStart is the first batch of an epoch.
type epochStart struct {
	prior, epoch kafka.LeaderEpoch
	atMs         int64
}

// quorumStartMs returns the time of the first epoch above an epoch base, or 0 if the base is 0 or the time is unknown.
func (h *logHistory) quorumStartMs(base kafka.LeaderEpoch) int64 {
	for _, e := range h.epochs {
		if base > 0 && e.prior <= base && base < e.epoch {
			return e.atMs
		}
	}
	return 0
}

// pinsUnknownUntilMs returns the time at which the pins that a loaded snapshot may hide have expired, or 0 if there is no such snapshot.
func (b *Balancer) pinsUnknownUntilMs() int64 {
	if b.log.snapshotMs == 0 {
		return 0
	}
	return b.log.snapshotMs + b.settings.pinMs()
}

// Loaded informs the balancer of a standby controller that a snapshot has replaced the metadata.
func (b *Balancer) Loaded(nowMs int64, im *image.Image) {
	b.log.epoch, b.log.ownRecords = im.At().Epoch, 0
	if im.PartitionCount() > 0 {
		b.log.snapshotMs = b.loopTimeMs(nowMs, im.At().TimestampMs)
	}
}

// Replay informs the balancer of a standby controller of committed batches, which lead from the image before to the image after. The caller has validated
// the batches.
func (b *Balancer) Replay(nowMs int64, before, after *image.Image, batches []byte) {
	in := b.loop.Input()
	in.Image = after
	b.settings.read(in)
	b.stored.readMoves(before)
	h, targets := &b.log, map[statetable.Partition][]kafka.BrokerID{}
	for _, m := range b.stored.moves.Entries {
		targets[m.Key] = m.Value.To
	}
	for v := range batch.All(batches) {
		atMs := b.loopTimeMs(nowMs, v.MaxTimestamp())
		if v.Epoch() > h.epoch {
			h.epochs = append(h.epochs[max(len(h.epochs)+1-maxEpochStarts, 0):], epochStart{prior: h.epoch, epoch: v.Epoch(), atMs: atMs})
			h.epoch = v.Epoch()
		}
		if v.Control() {
			h.ownRecords = 0
		} else {
			b.pinReassignments(v, atMs, targets)
		}
	}
}

// pinReassignments pins the partitions whose assignment a batch changes, except for the balancer's own moves. Without author records, those moves are pinned
// too, which only delays their partitions' next moves. targets holds the targets of the balancer's moves in progress, and is updated for the batch.
func (b *Balancer) pinReassignments(v batch.View, atMs int64, targets map[statetable.Partition][]kafka.BrokerID) {
	reassigned, takenOver := pin{atMs: atMs}, pin{atMs: atMs, frozen: true}
	for it := v.MetadataRecords(); it.Next(); {
		own := b.log.ownRecords > 0
		b.log.ownRecords = max(b.log.ownRecords-1, 0)
		// Decoding every record again would slow down a standby when a broker fails or topics are created.
		if record.KeyOf(it.Value()) != record.KeyNoOp && !record.ChangesAssignment(it.Value()) {
			continue
		}
		m, _ := record.Decode(it.Value())
		switch r := m.Record.(type) {
		case *record.NoOpRecord:
			if author := r.Author(); author != nil && author.Principal == api.Principal {
				b.log.ownRecords = author.Records
			}
		case *record.PartitionChangeRecord:
			key := statetable.Partition{Topic: r.TopicID, Partition: r.PartitionID}
			target := targets[key]
			delete(targets, key)
			switch {
			case own && len(r.RemovingReplicas) > 0:
				targets[key] = r.Replicas[:max(len(r.Replicas)-len(r.RemovingReplicas), 0)]
			case own:
			case target == nil:
				reassigned.partitions = append(reassigned.partitions, key)
			case !slices.Equal(r.Replicas, target): // otherwise the partition's leader has completed the move
				takenOver.partitions = append(takenOver.partitions, key)
			}
		}
	}
	b.pins.add(reassigned, b.settings.pinMs())
	b.pins.add(takenOver, b.settings.pinMs())
}
