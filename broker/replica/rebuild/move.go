package rebuild

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"time"

	backgroundcore "kvorum/broker/background/core"
	"kvorum/broker/internal/loop"
	"kvorum/broker/storage/logdirs"
	"kvorum/internal/aging"
	"kvorum/internal/backoff"
	"kvorum/internal/kafka"
)

// A replica can move between the log directories of its broker while it serves (KIP-113, KIP-858). One goroutine copies the log to a future log in
// the target directory, one chunk at a time and round-robin with other moves. When the future log has caught up, the broker reports the new directory
// to the controllers. When the image shows that directory, the future log replaces the current one. The order matters because a broker that restarts in
// between, kvorum or Apache Kafka, relies on the image.

// Move is the Copy of a log directory move.
type Move struct {
	r  *Replica
	to kafka.DirectoryID
	// reported is true if the target directory may have been reported to the controllers. A move that ends without a swap must then report the
	// replica's real directory again. Rebuilder.mu guards it.
	reported bool

	// The copying goroutine owns the remaining fields.

	// alignedAt is the value of Replica.truncations at which the future log was known to be a prefix of the current log, or notAligned.
	alignedAt    int64
	failures     int   // consecutive failures
	retryMs      int64 // time of the next attempt after a failure
	nextReportMs int64 // when to report the directory to the controllers again
	// leastLag is the smallest number of offsets by which the future log has been behind, or 0 before the first chunk.
	leastLag kafka.Offset
}

// notAligned is Move.alignedAt after a restart. A crash may have cost either log some of its records.
const notAligned = -1

// moveReportRetryMs is how long to wait for the image to show the new directory before reporting it to the controllers again.
const moveReportRetryMs = 10_000

// maxFullRetries gives the target about a minute to reclaim space. The move then fails, because it keeps that disk full and its source from being compacted.
const maxFullRetries = 6

// errMoveCanceled declines the swap of a move that has ended since its last chunk.
var errMoveCanceled = errors.New("the move was canceled")

// MoveTo starts to move the replica to a log directory. It first removes any other copy, and a move to the replica's current directory does nothing else.
func (r *Replica) MoveTo(to kafka.DirectoryID) error {
	r.p.Role().Lock()
	defer r.p.Role().Unlock()
	if err := r.p.State().Fault; err != nil {
		return err
	}
	name := r.p.Name()
	at, _ := r.dirs.DirectoryOf(name)
	if future, moving := r.dirs.Moves.FutureIn(name); moving {
		if future.ID == to {
			return nil
		}
		r.StopMove()
		r.client.Log.Info("log directory move canceled", "partition", name, "to", future.Path)
		if err := r.removeCopy(); err != nil {
			return err
		}
	}
	if at == to {
		return nil
	}
	if err := r.dirs.Moves.Begin(name, to); err != nil {
		return err
	}
	future, _ := r.dirs.Moves.FutureIn(name)
	r.client.Log.Info("log directory move started", "partition", name, "to", future.Path)
	r.addMove(&Move{r: r, to: to, alignedAt: r.truncations.Load()}, future.Path)
	return nil
}

// ResumeMove resumes a move that was in progress when the broker stopped, if there is one, and returns its target directory.
func (r *Replica) ResumeMove() (to kafka.DirectoryID, moving bool) {
	future, moving := r.dirs.Moves.FutureIn(r.p.Name())
	if !moving || r.dirs.Moves.Repairing(r.p.Name()) {
		return kafka.DirectoryUnassigned, false
	}
	r.client.Log.Info("log directory move resumed", "partition", r.p.Name(), "to", future.Path)
	r.addMove(&Move{r: r, to: future.ID, reported: true, alignedAt: notAligned}, future.Path)
	return future.ID, true
}

// addMove hands a move to RunMoves. path is its target directory.
func (r *Replica) addMove(m *Move, path string) {
	r.p.ReadJournal(path)
	r.mu.Lock()
	r.moves[r] = m
	r.mu.Unlock()
	loop.Wake(r.wake)
}

// StopMove stops copying the replica, but leaves the future log on disk. If the controllers may have recorded a target that the replica has not reached,
// it reports the real directory.
func (r *Replica) StopMove() {
	r.mu.Lock()
	m := r.moves[r]
	delete(r.moves, r)
	reported := m != nil && m.reported
	r.mu.Unlock()
	if at, ok := r.dirs.DirectoryOf(r.p.Name()); reported && ok && at != m.to {
		r.p.AssignDirectory(at)
	}
}

// Moves returns the moves in progress, in no particular order.
func (b *Rebuilder) Moves() []*Move {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Collect(maps.Values(b.moves))
}

// RunMoves copies the moving replicas until ctx is done.
func (b *Rebuilder) RunMoves(ctx context.Context) {
	for ctx.Err() == nil {
		all := b.Moves()
		copied := 0
		for _, m := range all {
			if ctx.Err() != nil {
				return
			}
			b.pace(ctx, 0, b.wake) // a rate of 0 stops all moves
			n := m.Advance(ctx)
			copied += n
			b.pace(ctx, n, b.wake)
			b.charge(ctx, m, n)
		}
		if len(all) == 0 {
			loop.Await(ctx, b.client.Clock, b.wake, loop.Forever)
		} else if copied == 0 {
			loop.Await(ctx, b.client.Clock, b.wake, idleInterval)
		}
	}
}

// charge reports n copied bytes to the scheduler of background work. The move pauses only while it gains on the log, because the scheduler does not see
// the growth of a log that this broker follows.
func (b *Rebuilder) charge(ctx context.Context, m *Move, n int) {
	future, err := m.Log()
	if l := m.r.p.Log(); err == nil && l != nil && m.gains(l.LogEnd()-future.LogEnd()) {
		_ = b.scheduler.Wait(ctx, backgroundcore.DirectoryMove, n) // RunMoves checks ctx.
	}
}

// gains records the lag after a chunk, and reports whether the move is closer to the end of the log than ever before, without having reached it.
func (m *Move) gains(lag kafka.Offset) bool {
	if lag <= 0 || m.leastLag > 0 && lag >= m.leastLag {
		return false
	}
	m.leastLag = lag
	return true
}

// Advance performs one step of a move, unless the move is backing off, and returns the number of bytes copied.
func (m *Move) Advance(ctx context.Context) int {
	r, name := m.r, m.r.p.Name()
	if r.nowMs() < m.retryMs {
		return 0
	}
	n, reached, err := r.step(ctx, m)
	switch {
	case errors.Is(err, logdirs.ErrNoLog):
		// The future log's directory has failed, or the partition was removed from this broker.
		r.StopMove()
		r.client.Log.Warn("log directory move failed", "partition", name, "error", err)
	case errors.Is(err, errMoveFull) && m.failures >= maxFullRetries:
		r.client.Log.Error("log directory move failed", "partition", name, "error", errors.Join(err, m.cancel()))
	case err != nil && !errors.Is(err, errMoveCanceled):
		m.failures++
		delayMs := backoff.Schedule{Initial: time.Second, Max: aging.Scale(time.Minute)}.Delay(m.failures).Milliseconds()
		m.retryMs = r.nowMs() + delayMs
		r.client.Log.Error("log directory move paused after an error", "partition", name, "for_ms", delayMs, "error", err)
	case reached == swapped:
		r.StopMove()
		r.client.Log.Info("log directory move completed", "partition", name, "path", filepath.Dir(r.p.Log().Dir()))
	default:
		m.failures = 0
	}
	return n
}

// cancel ends the move and removes its copy, unless another move has replaced it.
func (m *Move) cancel() error {
	m.r.p.Role().Lock()
	defer m.r.p.Role().Unlock()
	if !slices.Contains(m.r.Moves(), m) {
		return nil
	}
	m.r.StopMove()
	return m.r.removeCopy()
}

// reportTarget reports the move's target directory to the controllers.
func (m *Move) reportTarget() {
	r := m.r
	if m.nextReportMs > r.nowMs() {
		return
	}
	m.nextReportMs = r.nowMs() + moveReportRetryMs
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.moves[r] == m { // the move has not been canceled
		m.reported = true
		r.p.AssignDirectory(m.to)
	}
}
