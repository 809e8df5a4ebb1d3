package rebuild

import (
	"context"
	"errors"
	"fmt"
	"math"

	"kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage"
	"kvorum/broker/storage/logdirs"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// errMoveFull pauses a move.
var errMoveFull = errors.New("the disk of the target log directory is almost full")

// Log implements Copy. It returns logdirs.ErrNoLog once the future log is gone.
func (m *Move) Log() (*storage.Log, error) { return m.r.dirs.Moves.Future(m.r.p.Name()) }

// CatchUp implements Copy. If there is nothing to copy, it reports the target directory to the controllers. The copy is ready once the image shows that
// directory.
func (m *Move) CatchUp(context.Context) (n int, ready bool, err error) {
	r := m.r
	if r.p.State().Starting {
		return 0, false, nil
	}
	if n, err = m.copyShared(); err != nil || n > 0 {
		return n, false, err
	}
	if l := r.p.Log(); l == nil || r.dirs.Cleaner.Busy(l) {
		return 0, false, nil
	}
	im := r.client.Image()
	if state := im.Partition(r.p.TopicID(), r.p.Name().Partition); !im.MetadataVersion().Before(image.MV37IV2) && state != nil &&
		state.Directory(r.client.Self) != m.to {
		m.reportTarget()
		return 0, false, nil
	}
	return 0, true, nil
}

// copyShared copies at most one chunk while the partition keeps serving. Role is held shared, so the log cannot be truncated during the copy.
func (m *Move) copyShared() (int, error) {
	p := m.r.p
	p.Role().RLock()
	defer p.Role().RUnlock()
	if p.State().Fault != nil || p.Log() == nil || m.r.dirs.Cleaner.Busy(p.Log()) {
		return 0, nil
	}
	return m.copyChunk()
}

// copyChunk appends at most one chunk to the future log. The caller must hold Role.
func (m *Move) copyChunk() (int, error) {
	r, l := m.r, m.r.p.Log()
	future, err := m.Log()
	if err != nil {
		return 0, err
	}
	if gap, ok := future.Gap(); ok { // The copy must not replace the intact log, so the move ends.
		lost := fmt.Errorf("the future log of %s has lost records from offset %d: %w", r.p.Name(), gap, logdirs.ErrNoLog)
		return 0, errors.Join(lost, r.dirs.Moves.StrayFuture(r.p.Name()))
	}
	if c := future.Config(); c.FlushMessages == 1 { // No acknowledgment depends on the copy, and the swap flushes it.
		c.FlushMessages = math.MaxInt64
		future.SetConfig(c)
	}
	if err := m.align(l, future); err != nil {
		return 0, err
	}
	// Retention may have overtaken the copy, and a truncation or a repair may have lowered the log start offset.
	if future.LogEnd() < l.LocalStart() || future.LogStart() > l.LogStart() {
		if err := future.RestartAtStartOf(l); err != nil {
			return 0, err
		}
	}
	if future.LogEnd() < l.LogEnd() && !future.HasSpaceFor(storage.Moves, chunkBytes) {
		return 0, errMoveFull
	}
	records, arrivalMs, err := readChunk(l, future.LogEnd(), r.client.Clock.Now().UnixMilli())
	if err == nil {
		err = follower.Append(future, records, l.HighWatermark(), arrivalMs)
	}
	if err != nil {
		return 0, err
	}
	future.SetHighWatermark(l.HighWatermark())
	return len(records), future.Deletions().CopyFrom(l)
}

// align truncates the future log to the prefix that it shares with the current log. It does so once after a restart and once after each truncation of
// the current log, and uses leader epochs as a follower does (KIP-101, KIP-279). A future log that belongs to an earlier topic of the same name
// becomes a stray. The caller must hold Role, so that the log is not truncated in between.
func (m *Move) align(l, future *storage.Log) error {
	r, truncations := m.r, m.r.truncations.Load()
	if m.alignedAt == truncations {
		return nil
	}
	if future.TopicID() != r.p.TopicID() {
		return errors.Join(logdirs.ErrNoLog, r.dirs.Moves.StrayFuture(r.p.Name()))
	}
	if err := r.guard.truncateFutureLog(l, future); err != nil {
		return err
	}
	m.alignedAt = truncations
	return nil
}

// truncateFutureLog truncates a future log to the prefix that it shares with the current log. After a crash the future log may
// hold records that the current log has lost, so they are set aside. They raise no alarm, because the leader usually has them.
func (g *TruncationGuard) truncateFutureLog(l, future *storage.Log) error {
	truncate := func(to kafka.Offset) error {
		if err := g.Preserve(future, to, core.PossiblyCommitted); err != nil {
			return err
		}
		return future.TruncateTo(to)
	}
	restart := func() error {
		if err := g.Preserve(future, l.LogStart(), core.PossiblyCommitted); err != nil {
			return err
		}
		return future.RestartAtStartOf(l)
	}
	for {
		latest := future.Epochs().Latest()
		known := min(latest, l.Epochs().Latest()) // the current log may have lost more in a crash
		if known == kafka.NoEpoch {
			if future.LogEnd() == future.LocalStart() && future.LogEnd() <= l.LogEnd() {
				return nil // the future log is empty
			}
			return restart()
		}
		epoch, end := l.Epochs().End(known)
		if epoch == latest {
			if err := truncate(min(end, l.LogEnd(), future.LogEnd())); err != nil || future.LogEnd() > l.Deletions().Note().LateEpochStart {
				return err
			}
			return truncate(future.HighWatermark()) // The epoch may really have ended earlier.
		}
		_, own := future.Epochs().End(epoch)
		if epoch == kafka.NoEpoch || own == kafka.NoOffset || own >= future.LogEnd() {
			return restart()
		}
		if err := truncate(min(end, own)); err != nil {
			return err
		}
	}
}

// setAside has nothing to do, because a sealed future log has every record of the current log.
func (m *Move) setAside() error { return nil }

// check accepts any role, because the source of the records is the replica's own log.
func (m *Move) check() error {
	if to, moving := m.r.dirs.Moves.FutureIn(m.r.p.Name()); m.r.p.State().Fault != nil || !moving || to.ID != m.to {
		return errMoveCanceled
	}
	return nil
}

// seal declines if more than one chunk was appended since CatchUp. The ISR journal follows the log, because a restart looks for it in the log's directory.
func (m *Move) seal() (copied int, sealed bool, err error) {
	for range 2 {
		n, err := m.copyChunk()
		if copied += n; err != nil || copied > chunkBytes {
			return copied, false, err
		}
	}
	future, err := m.Log()
	if err != nil || future.LogEnd() != m.r.p.Log().LogEnd() {
		return copied, false, err
	}
	to, moving := m.r.dirs.Moves.FutureIn(m.r.p.Name())
	if !moving { // The target directory has failed.
		return copied, false, logdirs.ErrNoLog
	}
	return copied, true, m.r.p.CopyJournal(to.Path)
}

func (m *Move) finish() (*storage.Log, error) { return nil, m.r.replaceOpenLog(false) }
