package tiered

import (
	"slices"

	remotecore "kvorum/broker/remote/core"
	replica "kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// This file follows bootstrap.go and remotestart.go in broker/replica/follower. The leader's log can change between any two requests.

// bootstrap restarts a follower's log after a remote segment.
func (b *broker) bootstrap(t *task, requested replica.FetchRequest, required bool) {
	start, found := b.findRemoteStart(t, requested)
	if !found {
		b.copiesAll = !required
		return
	}
	t.pause()
	if !b.follower.MayRestartAt(requested, follower.PositionOf(b.log), start.End) {
		return
	}
	b.w.must(b.log.Tiering().Restart(start))
	b.w.Tracef("broker %d bootstraps and has %s", b.id, b.describe())
	if required {
		b.w.Event("required bootstrap")
	} else {
		b.w.Event("optional bootstrap")
	}
	b.w.oracle.checkBootstrap(b)
}

// ask sends a request to the leader, and reports whether the leader handled it.
func (b *broker) ask(t *task, handle func(leader *broker)) bool {
	t.pause()
	leader := b.source()
	if leader != nil {
		handle(leader)
	}
	return leader != nil
}

func (b *broker) findRemoteStart(t *task, requested replica.FetchRequest) (storage.RemoteStart, bool) {
	var first, local, last kafka.EpochOffset
	if !b.ask(t, func(l *broker) { first = l.withEpoch(l.log.LogStart()) }) || !b.ask(t, func(l *broker) { local = l.withEpoch(l.log.LocalStart()) }) ||
		!b.ask(t, func(l *broker) { last = l.lastTiered() }) {
		return storage.RemoteStart{}, false
	}
	tiers := replica.LeaderTiers{LogStart: first.Offset, LocalStart: local.Offset, LastTiered: last.Offset}
	for _, offset := range tiers.Candidates(requested.Offset, b.w.plan.FromLastTiered) {
		record := last
		if offset != last.Offset {
			var previous kafka.EpochOffset
			if local.Epoch > 0 && !b.ask(t, func(l *broker) { previous = l.epochEnd(local.Epoch - 1) }) {
				break
			}
			if record = (kafka.EpochOffset{Epoch: local.Epoch, Offset: offset}); previous.Offset > offset {
				record.Epoch = previous.Epoch
			}
		}
		if start, ok := b.stateAfter(t, record); ok {
			start.LogStart = first.Offset
			err := start.CompleteEpochs(first.Epoch, func(epoch kafka.LeaderEpoch) (end kafka.EpochOffset, err error) {
				if !b.ask(t, func(l *broker) { end = l.epochEnd(epoch) }) {
					err = errcode.NotLeaderOrFollower.Err()
				}
				return end, err
			})
			var latest kafka.Offset
			unmoved := err == nil && b.ask(t, func(l *broker) { latest = l.log.LogStart() }) && latest == first.Offset
			return start, unmoved && b.announce(t, requested, first.Offset)
		}
	}
	return storage.RemoteStart{}, false
}

// announce fetches once more from the follower's position, and reports whether the leader accepts that position.
func (b *broker) announce(t *task, at replica.FetchRequest, logStart kafka.Offset) bool {
	if at.Offset < logStart {
		at.Offset, at.LastEpoch = logStart, kafka.NoEpoch
	}
	at.Noted = false
	var a replica.FetchResponse
	return b.ask(t, func(l *broker) { a, _, _ = l.serve(b.id, at) }) && !a.OutOfRange && a.Diverging.Epoch == kafka.NoEpoch
}

// stateAfter returns the state at the end of the remote segment that holds a record of the leader.
func (b *broker) stateAfter(t *task, record kafka.EpochOffset) (storage.RemoteStart, bool) {
	if !b.catalog.loaded {
		return storage.RemoteStart{}, false
	}
	for _, segment := range b.catalog.StartingPoints(record.Epoch, record.Offset) {
		stored, ok := b.w.bucket.get(t, segment.ID)
		if !ok {
			continue
		}
		var leader kafka.EpochOffset
		end := kafka.EpochOffset{Epoch: segment.Epochs[len(segment.Epochs)-1].Epoch, Offset: segment.Last + 1}
		if !b.ask(t, func(l *broker) { leader = l.epochEnd(end.Epoch) }) {
			break
		}
		if !replica.InHistory(end, leader) {
			break
		}
		return storage.RemoteStart{End: end.Offset, LeaderEpochs: slices.Clone(stored.epochs), ProducerSnapshot: slices.Clone(stored.snapshot)}, true
	}
	return storage.RemoteStart{}, false
}

func (b *broker) withEpoch(offset kafka.Offset) kafka.EpochOffset {
	return kafka.EpochOffset{Epoch: b.log.Epochs().At(offset), Offset: offset}
}

// lastTiered handles ListOffsets for the highest remote offset.
func (b *broker) lastTiered() kafka.EpochOffset {
	if end := b.catalog.CopiedEnd(remotecore.LogOf(b.log.Tiering().Layout())); b.image.config.Tiered && b.catalog.loaded && end > b.log.LogStart() {
		return b.withEpoch(end - 1)
	}
	return kafka.EpochOffset{Epoch: kafka.NoEpoch, Offset: kafka.NoOffset}
}
