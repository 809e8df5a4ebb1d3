package metadata

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"kvorum/broker/incarnation"
	"kvorum/broker/metadata/core"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
	"kvorum/metadatalog"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
	"kvorum/snapshot"
	"kvorum/snapshot/loader"
)

// storeBatches makes batches durable and waits until they have been applied.
func (f *Fetcher) storeBatches(ctx context.Context, batches []byte) (core.Stored, error) {
	f.storing.RLock()
	first, _, err := batch.Next(batches)
	rejected := err == nil && f.Rejects(first.Epoch())
	if err == nil && !rejected {
		err = f.store.Append(metadatalog.Append{Batches: batches, Sync: incarnation.SyncMetadata()})
	}
	f.storing.RUnlock()
	if err != nil {
		return core.Stored{}, fmt.Errorf("append to the metadata log: %w", err)
	}
	if rejected { // the batches were requested before the recovery promise was made
		return f.stored(), nil
	}
	if err := f.advanceHistory(batches); err != nil {
		return core.Stored{}, err
	}
	f.bytesSinceSnapshot += int64(len(batches))
	if err := f.waitApplied(ctx); err != nil {
		return core.Stored{}, err
	}
	return f.stored(), f.makeSnapshot()
}

// stored returns the event that reports the current end of the log.
func (f *Fetcher) stored() core.Stored {
	return core.Stored{End: f.store.EndOffset(), LastEpoch: f.store.LastEpoch()}
}

// waitApplied waits until the publishers have applied the whole log. It returns immediately if they have not started yet.
func (f *Fetcher) waitApplied(ctx context.Context) error {
	select {
	case <-f.following:
		return f.applied.wait(ctx, f.store.EndOffset())
	default:
		return nil
	}
}

// storeChunk writes one chunk of a snapshot. After the last chunk, the snapshot replaces the log.
func (f *Fetcher) storeChunk(ctx context.Context, c *core.Chunk) (core.Stored, error) {
	if c.Position == 0 {
		f.incoming.abandon()
		f.incoming = f.receive(c.ID)
	}
	if err := f.incoming.write(c.Bytes); err != nil {
		return core.Stored{}, fmt.Errorf("write metadata snapshot %s: %w", snapshot.Name(c.ID), err)
	}
	if !c.Last {
		return f.stored(), nil
	}
	f.storing.RLock()
	defer f.storing.RUnlock()
	if f.Rejects(c.ID.Epoch) { // the snapshot was requested before the recovery promise was made
		f.incoming.abandon()
		f.incoming = nil
		return f.stored(), nil
	}
	f.backUpBeforeRecovery(c.ID)
	err := f.incoming.finish()
	f.incoming = nil
	if err == nil {
		err = f.store.Reset(c.ID, 0, nil)
	}
	if err == nil {
		err = f.readHistory()
	}
	if err == nil {
		err = f.snapshots.DeleteBefore(c.ID.Offset, time.Now().UnixMilli())
	}
	if err != nil {
		return core.Stored{}, fmt.Errorf("install metadata snapshot %s: %w", snapshot.Name(c.ID), err)
	}
	f.bytesSinceSnapshot = 0
	return f.stored(), f.waitApplied(ctx)
}

// incomingSnapshot is a snapshot that is verified and written while it is being downloaded.
type incomingSnapshot struct {
	to   *io.PipeWriter
	done chan error // receives one value, when the snapshot is installed or rejected
}

func (f *Fetcher) receive(id kafka.EpochOffset) *incomingSnapshot {
	from, to := io.Pipe()
	s := &incomingSnapshot{to: to, done: make(chan error, 1)}
	go func() { // finish and abandon wait for this goroutine
		err := f.snapshots.Install(id, from)
		from.CloseWithError(err) // fails any write in progress
		s.done <- err
	}()
	return s
}

func (s *incomingSnapshot) write(b []byte) error {
	_, err := s.to.Write(b)
	return err
}

func (s *incomingSnapshot) finish() error {
	s.to.Close()
	return <-s.done
}

func (s *incomingSnapshot) abandon() {
	if s == nil {
		return
	}
	s.to.CloseWithError(errors.New("snapshot download was abandoned"))
	<-s.done
}

// observe records the control records that a snapshot needs in addition to the image.
func (f *Fetcher) observe(_ kafka.Offset, _ kafka.LeaderEpoch, c record.Control) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch c := c.(type) {
	case *record.KRaftVersion:
		f.header.KRaftVersion = c
	case *record.KRaftVoters:
		f.header.Voters = c
	}
}

// KRaftVersion returns the latest kraft.version in the log, or 0 if the log has none.
func (f *Fetcher) KRaftVersion() int16 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.header.KRaftVersion == nil {
		return 0
	}
	return f.header.KRaftVersion.KRaftVersion
}

// outageSnapshotDelay is how long the controllers must be unresponsive before a broker writes a snapshot of its metadata. If the controllers are lost
// permanently, a new quorum can start from that snapshot, which can be read while the broker is running.
const outageSnapshotDelay = 15 * time.Second

// snapshotDuringOutage writes a snapshot unless an existing one already covers the current image. It does not trim the log, which other brokers may
// need during the outage. A failure is not fatal, because without controllers no other broker could take over this broker's partitions.
func (f *Fetcher) snapshotDuringOutage() {
	now := time.Now()
	if f.failingSince.IsZero() {
		f.failingSince = now
	}
	if now.Sub(f.failingSince) < outageSnapshotDelay && !f.promise.Load().Held() {
		return
	}
	f.failingSince = now // peers may supply more records later
	im := f.loader.Image()
	if !f.canSave(im) {
		return
	}
	if err := f.saveSnapshot(im); err != nil {
		f.logger.Warn("cannot write a metadata snapshot during the controller outage", "error", err)
	}
}

// canSave reports whether im is not empty and there is enough disk space for a snapshot.
func (f *Fetcher) canSave(im *image.Image) bool {
	return im.At().Offset >= 0 && f.disk.Status().State == diskspace.Enough
}

// saveSnapshot writes a snapshot of im unless an existing snapshot already covers it.
func (f *Fetcher) saveSnapshot(im *image.Image) error {
	f.saving.Lock()
	defer f.saving.Unlock()
	if latest, ok := f.snapshots.Latest(); ok && latest.ID.Offset > im.At().Offset {
		return nil
	}
	f.mu.Lock()
	header := f.header
	f.mu.Unlock()
	im, err := f.withHistory(im)
	if err == nil {
		_, err = loader.SaveSnapshot(f.snapshots, im, header, time.Now().UnixMilli())
	}
	if err != nil {
		return fmt.Errorf("write metadata snapshot: %w", err)
	}
	return nil
}

func (f *Fetcher) snapshotDue(now time.Time) bool {
	return f.bytesSinceSnapshot >= f.snapshotBytes || f.snapshotInterval > 0 && now.Sub(f.snapshotAt) >= f.snapshotInterval
}

// makeSnapshot writes a snapshot of the published image if one is due. It then trims the log up to the oldest retained snapshot.
func (f *Fetcher) makeSnapshot() error {
	im := f.loader.Image()
	if !f.snapshotDue(time.Now()) || !f.canSave(im) {
		return nil // checked again after the next batch
	}
	f.bytesSinceSnapshot, f.snapshotAt = 0, time.Now()
	if err := f.saveSnapshot(im); err != nil {
		return err
	}
	// Retention compares the time with the timestamps of records, so it must be one that the active controller's clock has reached too.
	now := min(time.Now().UnixMilli()-f.jumps.Ms(), im.At().TimestampMs)
	for {
		start, deleted, err := f.snapshots.Expire(f.retention, now, f.store.LogBytes())
		if err != nil {
			return fmt.Errorf("delete old metadata snapshots: %w", err)
		}
		if err := f.store.TrimTo(start); err != nil {
			return err
		}
		if !deleted {
			return f.snapshots.Purge(time.Now().UnixMilli())
		}
		periodic.BrokerLogTrim.Done()
	}
}
