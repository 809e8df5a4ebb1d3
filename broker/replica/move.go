package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"kvorum/broker/storage/logdirs"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// A replica can move between the log directories of its broker while it serves (KIP-113, KIP-858). One goroutine copies the log to a future log in
// the target directory, one chunk at a time and round-robin with other moves. When the future log has caught up, the broker reports the new directory
// to the controllers. When the image shows that directory, the future log replaces the current one (logdirs.Dirs.FinishMove). The order matters
// because a broker that restarts in between, kvorum or Apache Kafka, relies on the image.
//
// Each chunk is copied with role held shared, so the log cannot be truncated during the copy. The final chunk and the renames hold role exclusively.

// moves tracks the log directory moves in progress, at most one per hosted partition.
type moves struct {
	wake chan struct{} // capacity 1

	mu  sync.Mutex
	all map[*Partition]*move
}

// move is one log directory move. moves.mu guards the fields that several goroutines write.
type move struct {
	to kafka.DirectoryID
	// aligned is true if the future log is known to be a prefix of the current log. It is false after a restart and after the current log was truncated.
	// Guarded by moves.mu.
	aligned bool
	// reported is true if the target directory may have been reported to the controllers. Guarded by moves.mu.
	reported bool

	// The copying goroutine owns the remaining fields.
	retryMs, backoffMs int64 // retry time and backoff after an error
	nextReportMs       int64 // when to report the directory to the controllers again
}

const (
	// moveChunk is the number of bytes copied at a time. It equals a follower's fetch size for one partition (replica.fetch.max.bytes), and bounds how
	// long appends wait.
	moveChunk = 1 << 20
	// moveIdleInterval is how long the goroutine sleeps when no move has anything to copy.
	moveIdleInterval = 50 * time.Millisecond
	// maxMoveSleep bounds how long a changed rate takes to apply.
	maxMoveSleep = time.Second
	// moveReportRetryMs is how long to wait for the image to show the new directory before reporting it to the controllers again.
	moveReportRetryMs                 = 10_000
	firstMoveRetryMs, lastMoveRetryMs = 1_000, 60_000
)

// moveRateKey is the config that limits the combined throughput of all moves, in bytes per second.
const moveRateKey = "replica.alter.log.dirs.io.max.bytes.per.second"

func newMoves() *moves {
	return &moves{wake: make(chan struct{}, 1), all: map[*Partition]*move{}}
}

func (ms *moves) signal() {
	select {
	case ms.wake <- struct{}{}:
	default:
	}
}

func (ms *moves) begin(p *Partition, m *move) {
	ms.mu.Lock()
	ms.all[p] = m
	ms.mu.Unlock()
	ms.signal()
}

// drop removes a move. reported is true if the controllers may have recorded the target as the replica's directory.
func (ms *moves) drop(p *Partition) (reported bool) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	m := ms.all[p]
	delete(ms.all, p)
	return m != nil && m.reported
}

// markTruncated records that a partition's current log was truncated. The caller must hold role exclusively.
func (ms *moves) markTruncated(p *Partition) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	if m := ms.all[p]; m != nil {
		m.aligned = false
	}
}

func (ms *moves) list() map[*Partition]*move {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	all := make(map[*Partition]*move, len(ms.all))
	for p, m := range ms.all {
		all[p] = m
	}
	return all
}

// AlterLogDir moves a replica to the log directory at path while the replica keeps serving (ReplicaManager.alterReplicaLogDirs in Apache Kafka). It
// returns once the move has started. It cancels any move to a different directory, and a move to the replica's current directory does nothing else.
//
// The errors are INVALID_TOPIC_EXCEPTION if the name is too long (logdirs.CanMove), LOG_DIR_NOT_FOUND, KAFKA_STORAGE_ERROR, INVALID_REPLICA_ASSIGNMENT
// if the directory is cordoned, REPLICA_NOT_AVAILABLE if this broker has no replica of the partition, and UNKNOWN_TOPIC_OR_PARTITION. After the last
// two, the directory is remembered in case the replica is created later.
func (ps *Partitions) AlterLogDir(tp kafka.TopicPartition, path string) error {
	if err := logdirs.CanMove(tp); err != nil {
		return err
	}
	to, err := ps.dirs.DirectoryAt(path)
	if err != nil {
		return err
	}
	if slices.Contains(ps.dirs.Cordoned(), to) {
		return errcode.New(errcode.InvalidReplicaAssignment, "log directory %s is cordoned; choose another one or remove it from cordoned.log.dirs", path)
	}
	p, err := ps.Lookup(tp)
	switch errcode.CodeOf(err) {
	case errcode.None:
		return p.moveTo(to)
	case errcode.NotLeaderOrFollower:
		err = errcode.New(errcode.ReplicaNotAvailable, "%v", err)
	case errcode.UnknownTopicOrPartition:
	default:
		return err
	}
	if !ps.dirs.Prefer(tp, to) {
		return fmt.Errorf("%w; the preferred log directory was not saved because too many are already pending", err)
	}
	return err
}

func (p *Partition) moveTo(to kafka.DirectoryID) error {
	p.role.Lock()
	defer p.role.Unlock()
	if err := p.fault(); err != nil {
		return err
	}
	ps := p.owner
	at, _ := ps.dirs.DirectoryOf(p.name)
	if future, moving := ps.dirs.FutureIn(p.name); moving {
		if future.ID == to {
			return nil
		}
		if ps.moves.drop(p) {
			ps.dirAssignments.assign(p, at)
		}
		ps.logger.Info("log directory move canceled", "partition", p.name, "to", future.Path)
		if err := ps.dirs.CancelMove(p.name); err != nil {
			return ps.failed(p, err)
		}
	}
	if at == to {
		return nil
	}
	if err := ps.dirs.BeginMove(p.name, to); err != nil {
		return ps.failed(p, err)
	}
	future, _ := ps.dirs.FutureIn(p.name)
	ps.journal.read(future.Path)
	ps.logger.Info("log directory move started", "partition", p.name, "to", future.Path)
	ps.moves.begin(p, &move{to: to, aligned: true})
	return nil
}

// resumeMove resumes a move that was in progress when the broker stopped, if there is one, and returns its target directory.
func (ps *Partitions) resumeMove(p *Partition) (to kafka.DirectoryID, moving bool) {
	future, moving := ps.dirs.FutureIn(p.name)
	if !moving || ps.dirs.Repairing(p.name) {
		return kafka.DirectoryUnassigned, false
	}
	ps.journal.read(future.Path)
	ps.logger.Info("log directory move resumed", "partition", p.name, "to", future.Path)
	ps.moves.begin(p, &move{to: future.ID, reported: true})
	return future.ID, true
}

// runMoves copies the moving replicas until ctx is done.
func (ps *Partitions) runMoves(ctx context.Context) {
	timer := ps.clock.NewTimer(moveIdleInterval)
	defer timer.Stop()
	for {
		all := ps.moves.list()
		copied := 0
		for p, m := range all {
			if ctx.Err() != nil {
				return
			}
			ps.paceMoves(ctx, 0, ps.moves.wake) // a rate of 0 stops all moves
			n := ps.advance(p, m)
			copied += n
			ps.paceMoves(ctx, n, ps.moves.wake)
		}
		if copied > 0 {
			continue
		}
		timer.Reset(moveIdleInterval)
		var pause <-chan time.Time
		if len(all) > 0 {
			pause = timer.C()
		}
		select {
		case <-ctx.Done():
			return
		case <-ps.moves.wake:
		case <-pause:
		}
	}
}

// advance performs one step of a move and returns the number of bytes copied.
func (ps *Partitions) advance(p *Partition, m *move) int {
	if ps.nowMs() < m.retryMs {
		return 0
	}
	n, done, err := ps.step(p, m)
	switch {
	case errors.Is(err, logdirs.ErrNoLog):
		// The future log's directory has failed, or the partition was removed from this broker.
		if ps.moves.drop(p) {
			if at, ok := ps.dirs.DirectoryOf(p.name); ok {
				ps.dirAssignments.assign(p, at)
			}
		}
		ps.logger.Warn("log directory move failed", "partition", p.name, "error", err)
	case err != nil:
		m.backoffMs = min(max(2*m.backoffMs, firstMoveRetryMs), aging.ScaleMs(lastMoveRetryMs))
		m.retryMs = ps.nowMs() + m.backoffMs
		ps.logger.Error("log directory move paused after an error", "partition", p.name, "for_ms", m.backoffMs, "error", err)
	case done:
		ps.moves.drop(p)
		ps.logger.Info("log directory move completed", "partition", p.name, "path", p.logDirectory())
	default:
		m.backoffMs = 0
	}
	return n
}

// step copies one chunk. If there is nothing to copy, it reports the target directory to the controllers. Once the image shows that directory, it
// finishes the move.
func (ps *Partitions) step(p *Partition, m *move) (n int, done bool, err error) {
	if p.cold.Load() != nil || ps.unconfirmed.Load() {
		return 0, false, nil // wait until the log is open and the image is confirmed
	}
	n, err = p.copyShared(m)
	if err != nil || n > 0 {
		return n, false, err
	}
	if p.Log() == nil || ps.dirs.BeingCleaned(p.Log()) {
		return 0, false, nil
	}
	im := ps.image.Load()
	if state := im.Partition(p.topicID, p.name.Partition); !im.MetadataVersion().Before(image.MV37IV2) && state != nil &&
		state.Directory(ps.self) != m.to {
		ps.reportMoveTarget(p, m)
		return 0, false, nil
	}
	future, err := ps.dirs.Future(p.name)
	if err != nil {
		return 0, false, err
	}
	if err := future.Flush(); err != nil { // so that little remains to flush while appends are blocked
		return 0, false, err
	}
	return p.finishMove(m)
}

// reportMoveTarget reports the move's target directory to the controllers.
func (ps *Partitions) reportMoveTarget(p *Partition, m *move) {
	if m.nextReportMs > ps.nowMs() {
		return
	}
	m.nextReportMs = ps.nowMs() + moveReportRetryMs
	ps.moves.mu.Lock()
	defer ps.moves.mu.Unlock()
	if ps.moves.all[p] == m { // the move has not been canceled
		m.reported = true
		ps.dirAssignments.assign(p, m.to)
	}
}

// paceMoves enforces replica.alter.log.dirs.io.max.bytes.per.second by sleeping after each chunk of n bytes. At a rate of 0, nothing is copied. A
// rate change takes effect during the sleep, and immediately if the caller passes wake.
func (ps *Partitions) paceMoves(ctx context.Context, n int, wake <-chan struct{}) {
	from := ps.nowMs()
	for {
		rate := ps.moveRate.Load()
		var rest int64 // remaining delay in milliseconds for n bytes at this rate
		if rate > 0 {
			rest = int64(float64(n)/float64(rate)*1000) - (ps.nowMs() - from)
		}
		if rest <= 0 && rate > 0 {
			return
		}
		timer := ps.clock.NewTimer(min(max(time.Duration(rest)*time.Millisecond, moveIdleInterval), maxMoveSleep))
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-timer.C():
		case <-wake:
		}
		timer.Stop()
	}
}
