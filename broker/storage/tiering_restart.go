package storage

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/producer"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// ErrInvalidRemoteStart means that Tiering.Restart rejected its input. The log is unchanged.
var ErrInvalidRemoteStart = errors.New("invalid remote log state")

// RemoteStart is the state from which a replica continues a log whose records from LogStart up to End are in remote storage.
type RemoteStart struct {
	LogStart, End kafka.Offset
	// LeaderEpochs is the content of a leader epoch checkpoint that covers the offsets up to End. ProducerSnapshot is the producer snapshot at End.
	LeaderEpochs, ProducerSnapshot []byte
}

// beforeAllEpochs requests the start of the leader's first epoch with OffsetForLeaderEpoch, which returns that offset for any lower epoch except
// kafka.NoEpoch (LeaderEpochFileCache.endOffsetFor in Apache Kafka).
const beforeAllEpochs = kafka.NoEpoch - 1

// CompleteEpochs extends LeaderEpochs back to LogStart. They begin later if the broker that copied the segment had a higher log start offset than the
// current leader, and a replica could then neither read nor expire the records in between. epochEnd sends OffsetForLeaderEpoch to the leader, whose
// history must include the segment. The epochs remain incomplete if the leader's are. startEpoch is the leader's epoch at LogStart, which is
// kafka.NoEpoch if the leader was created after compaction had removed the first records.
//
// No epoch may start earlier than it does on the leader. The remote segments would not have that epoch at those offsets, and would appear to be missing.
func (r *RemoteStart) CompleteEpochs(startEpoch kafka.LeaderEpoch, epochEnd func(kafka.LeaderEpoch) (kafka.EpochOffset, error)) error {
	stored, err := checkpoint.ParseEpochs(checkpoint.EpochsFile, r.LeaderEpochs)
	if err != nil {
		return fmt.Errorf("%w: %v", ErrInvalidRemoteStart, err)
	}
	all := stored.All()
	if len(all) == 0 || all[0].Start <= r.LogStart {
		return nil
	}
	var earlier []kafka.EpochStart // latest first
	for epoch, below := all[0].Epoch, all[0].Start+1; epoch >= 0 && below > r.LogStart; {
		previous := kafka.EpochOffset{Epoch: kafka.NoEpoch, Offset: r.LogStart}
		if epoch > 0 {
			previous, err = epochEnd(epoch - 1)
		} else if startEpoch != 0 {
			previous, err = epochEnd(beforeAllEpochs)
		}
		if err != nil {
			return err
		}
		if previous.Offset < 0 || previous.Offset >= below || previous.Epoch >= epoch {
			break
		}
		earlier = append(earlier, kafka.EpochStart{Epoch: epoch, Start: max(previous.Offset, r.LogStart)})
		epoch, below = previous.Epoch, previous.Offset
	}
	if len(earlier) == 0 {
		return nil
	}
	slices.Reverse(earlier)
	r.LeaderEpochs = epochsOf(append(earlier, all[1:]...)).Append(nil)
	return nil
}

// parse validates r and returns the leader epochs from LogStart up to End.
func (r RemoteStart) parse() (*checkpoint.Epochs, error) {
	if r.LogStart < 0 || r.End < r.LogStart || r.End > math.MaxInt64-math.MaxInt32 {
		return nil, fmt.Errorf("invalid offset range %d to %d", r.LogStart, r.End)
	}
	epochs, err := checkpoint.ParseEpochs(checkpoint.EpochsFile, r.LeaderEpochs)
	if err != nil {
		return nil, err
	}
	epochs.TruncateStart(r.LogStart)
	epochs.TruncateEnd(r.End)
	if epochs.Len() == 0 && r.LogStart < r.End {
		return nil, fmt.Errorf("no leader epoch starts before offset %d", r.End)
	}
	_, err = parseRemoteSnapshot(r.ProducerSnapshot, r.End)
	return epochs, err
}

// parseRemoteSnapshot validates an untrusted producer snapshot for an offset, and returns its entries.
func parseRemoteSnapshot(data []byte, at kafka.Offset) ([]producer.Entry, error) {
	entries, err := producer.ParseSnapshot(data)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if last, _ := e.Last(); max(last.LastOffset, e.TransactionFirst) >= at {
			return nil, fmt.Errorf("the snapshot at offset %d has later records of producer %d", at, e.ID)
		}
	}
	return entries, nil
}

// Restart removes all local records and continues the log at r.End with the given leader epochs and producer state. r is untrusted, and is
// validated before anything is removed. After a crash the log is a prefix of the old log, an empty log at its log start offset, or the new log. It
// never ends at r.End without the epochs and the producer state.
func (t *Tiering) Restart(r RemoteStart) error {
	if planted.Is(planted.StartAtLocalStart) {
		r.LogStart = r.End
	}
	epochs, err := r.parse()
	if err != nil {
		return fmt.Errorf("restart log %s at offset %d: %w: %w", t.log.options.Partition, r.End, ErrInvalidRemoteStart, err)
	}
	r.LogStart, epochs = t.retainStart(r.LogStart, epochs)
	return t.log.restart(r.LogStart, r.End, func() error { return t.restartFrom(r, epochs) })
}

// retainStart extends the leader's log start offset and epochs back to this log's start, if both logs share the leader's first record. The leader's offset
// may lack a proof, and the next fetch delivers the proof otherwise.
func (t *Tiering) retainStart(start kafka.Offset, epochs *checkpoint.Epochs) (kafka.Offset, *checkpoint.Epochs) {
	own := t.Outline()
	if epoch := epochs.ForOffset(start); own.Start >= start || own.End <= start || epoch == kafka.NoEpoch || t.log.epochs.At(start) != epoch {
		return start, epochs
	}
	later := slices.DeleteFunc(epochs.All(), func(e kafka.EpochStart) bool { return e.Start <= start })
	earlier := slices.DeleteFunc(own.Epochs, func(e kafka.EpochStart) bool { return e.Start > start })
	return own.Start, epochsOf(append(earlier, later...))
}

// restartFrom creates the segment last. Without a segment, Open discards the leader epochs and the snapshot.
func (t *Tiering) restartFrom(r RemoteStart, epochs *checkpoint.Epochs) error {
	l := t.log
	if err := l.dropAll(); err != nil {
		return err
	}
	if err := l.snapshots.dropFrom(0); err != nil {
		return err
	}
	if err := l.deletions.storeRestart(r.LogStart, true); err != nil {
		return err
	}
	if err := l.epochs.replace(epochs); err != nil {
		return err
	}
	if err := l.snapshots.store(r.End, r.ProducerSnapshot); err != nil {
		return err
	}
	if err := l.createOnlySegment(r.LogStart, r.End); err != nil {
		return err
	}
	if err := l.dir.Sync(); err != nil {
		return err
	}
	l.high.Store(int64(r.End))
	if err := l.producers.rewind(r.End); err != nil {
		return err
	}
	l.RequestFlush()
	return nil
}

// RestartAtStartOf empties l so that it can become a copy of source. The caller then appends the batches of source from l.LogEnd() on. If source has
// records that are only in remote storage, l receives their leader epochs and their producer state. source must not be truncated during the call.
func (l *Log) RestartAtStartOf(source *Log) error {
	for {
		source.appending.Lock()
		r := RemoteStart{LogStart: source.LogStart(), End: source.LocalStart()}
		r.LeaderEpochs = source.epochs.before(r.End).Append(nil)
		source.appending.Unlock()
		if r.LogStart == r.End {
			return l.TruncateFullyAndStartAt(r.End)
		}
		var err error
		if r.ProducerSnapshot, err = source.producers.snapshotAt(r.End); errors.Is(err, ErrSegmentGone) {
			continue // Local retention ran concurrently.
		}
		if err != nil {
			return fmt.Errorf("read the producer state of %s at offset %d: %w", source.options.Partition, r.End, err)
		}
		return l.tiering.Restart(r)
	}
}
