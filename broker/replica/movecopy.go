package replica

import (
	"errors"
	"fmt"

	"kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage"
	"kvorum/broker/storage/logdirs"
	"kvorum/internal/kafka"
)

// errMoveFull pauses a move.
var errMoveFull = errors.New("the disk of the target log directory is almost full")

// copyShared copies at most one chunk while the partition keeps serving.
func (p *Partition) copyShared(m *move) (int, error) {
	p.role.RLock()
	defer p.role.RUnlock()
	if p.fault() != nil || p.Log() == nil || p.owner.dirs.BeingCleaned(p.Log()) {
		return 0, nil
	}
	return p.copyChunk(m)
}

// copyChunk appends at most one chunk to the future log. The caller must hold role.
func (p *Partition) copyChunk(m *move) (int, error) {
	l := p.Log()
	future, err := p.owner.dirs.Future(p.name)
	if err != nil {
		return 0, err
	}
	if gap, ok := future.Gap(); ok { // The copy must not replace the intact log, so the move ends.
		lost := fmt.Errorf("the future log of %s has lost records from offset %d: %w", p.name, gap, logdirs.ErrNoLog)
		return 0, errors.Join(lost, p.owner.dirs.StrayFuture(p.name))
	}
	if err := p.align(m, l, future); err != nil {
		return 0, err
	}
	// Retention may have overtaken the copy, and a truncation or a repair may have lowered the log start offset.
	if future.LogEnd() < l.LocalStart() || future.LogStart() > l.LogStart() {
		if err := future.RestartAtStartOf(l); err != nil {
			return 0, err
		}
	}
	if future.LogEnd() < l.LogEnd() && !future.HasSpaceFor(storage.Moves, moveChunk) {
		return 0, errMoveFull
	}
	records, err := readChunk(l, future.LogEnd())
	if err == nil {
		err = follower.Append(future, records, p.Log().HighWatermark(), p.owner.clock.Now().UnixMilli())
	}
	if err != nil {
		return 0, err
	}
	future.SetHighWatermark(l.HighWatermark())
	return len(records), future.CopyDeletions(l)
}

// readChunk reads complete batches starting at from, whether or not they are committed.
func readChunk(l *storage.Log, from kafka.Offset) ([]byte, error) {
	s, err := l.Read(from, moveChunk, l.LogEnd(), true)
	if err != nil {
		return nil, err
	}
	defer s.Release()
	return s.AppendTo(nil)
}

// align truncates the future log to the prefix that it shares with the current log. It does so once after a restart and once after each truncation of
// the current log, and uses leader epochs as a follower does (KIP-101, KIP-279). A future log that belongs to an earlier topic of the same name
// becomes a stray. The caller must hold role.
func (p *Partition) align(m *move, l, future *storage.Log) error {
	ms := p.owner.moves
	ms.mu.Lock()
	aligned := m.aligned
	ms.mu.Unlock()
	if aligned {
		return nil
	}
	if future.TopicID() != p.topicID {
		return errors.Join(logdirs.ErrNoLog, p.owner.dirs.StrayFuture(p.name))
	}
	if err := p.owner.truncationGuard.truncateFutureLog(l, future); err != nil {
		return err
	}
	ms.mu.Lock()
	defer ms.mu.Unlock()
	m.aligned = true // role is held, so the log was not truncated in between
	return nil
}

// truncateFutureLog truncates a future log to the prefix that it shares with the current log. After a crash the future log may
// hold records that the current log has lost, so they are set aside. They raise no alarm, because the leader usually has them.
func (g *TruncationGuard) truncateFutureLog(l, future *storage.Log) error {
	truncate := func(to kafka.Offset) error {
		if err := g.preserve(future, to, core.PossiblyCommitted); err != nil {
			return err
		}
		return future.TruncateTo(to)
	}
	restart := func() error {
		if err := g.preserve(future, l.LogStart(), core.PossiblyCommitted); err != nil {
			return err
		}
		return future.RestartAtStartOf(l)
	}
	for {
		latest := future.LatestEpoch()
		known := min(latest, l.LatestEpoch()) // the current log may have lost more in a crash
		if known == kafka.NoEpoch {
			if future.LogEnd() == future.LocalStart() && future.LogEnd() <= l.LogEnd() {
				return nil // the future log is empty
			}
			return restart()
		}
		epoch, end := l.EpochEnd(known)
		if epoch == latest {
			if err := truncate(min(end, l.LogEnd(), future.LogEnd())); err != nil || future.LogEnd() > l.DeletionNote().LateEpochStart {
				return err
			}
			return truncate(future.HighWatermark()) // The epoch may really have ended earlier.
		}
		_, own := future.EpochEnd(epoch)
		if epoch == kafka.NoEpoch || own == kafka.NoOffset || own >= future.LogEnd() {
			return restart()
		}
		if err := truncate(min(end, own)); err != nil {
			return err
		}
	}
}

// finishMove copies the remaining records while appends are blocked, and then swaps the logs. done is false if more than one chunk was appended in
// the meantime or if the move was canceled.
func (p *Partition) finishMove(m *move) (copied int, done bool, err error) {
	p.role.Lock()
	defer p.role.Unlock()
	ps := p.owner
	to, moving := ps.dirs.FutureIn(p.name)
	if p.fault() != nil || !moving || to.ID != m.to {
		return 0, false, nil
	}
	for range 2 {
		n, err := p.copyChunk(m)
		copied += n
		if err != nil || copied > moveChunk {
			return copied, false, err
		}
	}
	future, err := ps.dirs.Future(p.name)
	if err != nil || future.LogEnd() != p.Log().LogEnd() {
		return copied, false, err
	}
	if err := ps.journal.copyEntry(p, to.Path); err != nil {
		return copied, false, err
	}
	l, err := ps.dirs.FinishMove(p.name)
	if l == nil {
		return copied, err == nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader != nil {
		l.AssignEpochStart(p.epoch, l.LogEnd()) // in case the epoch has no records yet
	}
	p.switchLog(l)
	p.flushed() // The new log has completed a flush that was due on the old one.
	return copied, err == nil, err
}
