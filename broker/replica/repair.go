package replica

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"kvorum/broker/replica/core"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// A replica that package repair cannot fix is rebuilt while it is a follower. One goroutine fetches a full copy of the leader's log alongside the
// local log (logdirs.Dirs.BeginRepair), one replica at a time and within the rate limit for log directory moves. It swaps the two logs when core
// decides that the copy is complete. Until then only the corrupt log is visible, and it keeps its readable records. Its files are deleted after the
// swap, like the files of a moved replica, because every record in them is in the copy or was set aside.

// repairs tracks the replicas that have not been repaired yet. The repair goroutine owns it.
type repairs struct {
	ps       *Partitions
	backoffs map[*Partition]*repairBackoff
	// interrupted is true if a copy was stopped in favor of an overcompacted replica.
	interrupted bool
}

// repairBackoff is the retry backoff of one replica.
type repairBackoff struct {
	untilMs, backoffMs int64
	resignedMs         *int64 // time of the last resignation because of corruption
	why                string // last logged error
	started            bool   // the start of the repair has been logged
}

// failed reports whether an attempt has failed. b may be nil.
func (b *repairBackoff) failed() bool { return b != nil && b.backoffMs > 0 }

// waits reports whether it is too early for another attempt. b may be nil.
func (b *repairBackoff) waits(nowMs int64) bool { return b != nil && nowMs < b.untilMs }

// resignedRecently returns core.CorruptLeader.Resigned. b may be nil.
func (b *repairBackoff) resignedRecently(nowMs int64) bool {
	if b == nil || b.resignedMs == nil {
		return false
	}
	return nowMs-*b.resignedMs < aging.ScaleMs(minResignationIntervalMs) || b.failed() && nowMs-*b.resignedMs < aging.ScaleMs(lastRepairRetryMs)
}

const (
	// minResignationIntervalMs is well below the default interval of preferred elections, so that a long copy outlasts them.
	minResignationIntervalMs = 60_000
	// repairScanInterval is the interval between scans for corrupt replicas.
	repairScanInterval                    = time.Second
	firstRepairRetryMs, lastRepairRetryMs = 1_000, 300_000
)

// errLeaderChanged stops a copy from fetching because the leader has changed or may have changed. The copy continues with the new leader.
var errLeaderChanged = errors.New("the partition leader has changed")

// errInterrupted stops a copy until the overcompacted replicas have been rebuilt. The copy keeps its records.
var errInterrupted = errors.New("another replica must be rebuilt first")

// runRepairs repairs corrupt replicas until ctx is done.
func (ps *Partitions) runRepairs(ctx context.Context) {
	r := &repairs{ps: ps, backoffs: map[*Partition]*repairBackoff{}}
	timer := ps.clock.NewTimer(repairScanInterval)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C():
		}
		if ps.dirs.MayNeedRepair() {
			r.repairAll(ctx)
		}
		timer.Reset(repairScanInterval)
	}
}

func (r *repairs) repairAll(ctx context.Context) {
	hosted := r.ps.Hosted()
	for _, p := range hosted {
		p.reconsiderTier() // A broker that has just started could not do this before its metadata was confirmed.
	}
	var dueMs int64
	for i := 0; i < len(hosted) && ctx.Err() == nil; {
		if i == 0 || r.interrupted || r.ps.nowMs() >= dueMs { // Each copy can take hours.
			r.rebuildOvercompacted(ctx, r.ps.Hosted())
			dueMs = r.ps.nowMs() + repairScanInterval.Milliseconds()
		}
		if r.interrupted = false; ctx.Err() == nil {
			r.maybeRepair(ctx, hosted[i])
		}
		if !r.interrupted { // An interrupted copy resumes first, so that unfinished copies do not fill the disk.
			i++
		}
	}
	maps.DeleteFunc(r.backoffs, func(p *Partition, _ *repairBackoff) bool { return r.ps.known(p.name) != p })
}

// rebuildOvercompacted updates the eligibility of all replicas, and rebuilds the overcompacted ones. They precede other repairs, because all followers of a
// partition can be affected together, and it then rejects acks=all writes.
func (r *repairs) rebuildOvercompacted(ctx context.Context, hosted []*Partition) {
	r.updateEligibility(hosted)
	for _, p := range hosted {
		if ctx.Err() == nil && p.overcompacted() {
			r.maybeRepair(ctx, p)
			r.ps.restoreDirAssignment(p, r.backoffs[p].failed())
		}
	}
}

func (r *repairs) updateEligibility(hosted []*Partition) {
	for _, p := range hosted {
		p.leaveISRIfOvercompacted() // The fetcher could not do this before the metadata was confirmed.
		r.ps.restoreDirAssignment(p, r.backoffs[p].failed())
	}
}

// urgent reports whether a replica is overcompacted and can be rebuilt now.
func (r *repairs) urgent(p *Partition) bool {
	return p.overcompacted() && !r.backoffs[p].waits(r.ps.nowMs()) && r.ps.repairState(p).Method() != core.NoRepair
}

// runCopy repairs a replica in another goroutine, and waits for the result. A copy can take hours, so runCopy concurrently updates the eligibility of all
// replicas, and interrupts the copy for an urgent one.
func (r *repairs) runCopy(ctx context.Context, p *Partition, remedy core.RepairMethod) error {
	ctx, interrupt := context.WithCancel(ctx)
	defer interrupt()
	done := make(chan error, 1)
	go func() { done <- r.ps.repair(ctx, p, remedy) }()
	timer := r.ps.clock.NewTimer(repairScanInterval)
	defer timer.Stop()
	for {
		select {
		case err := <-done:
			if r.interrupted = err != nil && ctx.Err() != nil; r.interrupted {
				return errInterrupted
			}
			return err
		case <-timer.C():
		}
		hosted := r.ps.Hosted()
		if r.updateEligibility(hosted); !p.overcompacted() && slices.ContainsFunc(hosted, r.urgent) {
			interrupt()
		}
		timer.Reset(repairScanInterval)
	}
}

// maybeRepair repairs a partition if it is corrupt or lacks its prefix, can be repaired, and is not backing off.
func (r *repairs) maybeRepair(ctx context.Context, p *Partition) {
	a := r.ps.repairState(p)
	remedy := a.Method()
	resigns := a.MissesPrefix && a.Leader == a.Self && !a.Unconfirmed
	rest, im := r.backoffs[p], r.ps.image.Load()
	resigned := rest.resignedRecently(r.ps.nowMs())
	resignation := p.resignation(im, resigned)
	if a.CopyExists && a.Leader == a.Self && !a.Closed && (rest.failed() || resignation == core.KeepLeading && !resigned) {
		r.ps.dropCopy(p) // the log is not compacted while a copy exists
	}
	if remedy == core.NoRepair && !resigns && resignation == core.KeepLeading {
		return
	}
	if rest.waits(r.ps.nowMs()) {
		return
	}
	if rest == nil {
		rest = new(repairBackoff)
		r.backoffs[p] = rest
	}
	subject := "a replica" // Only its copy shows that it needed a repair.
	var err error
	switch {
	case resignation != core.KeepLeading:
		if subject, err = "a corrupt leader", p.resignCorrupt(ctx, im, resignation); err == nil {
			rest.resignedMs, rest.backoffMs = new(r.ps.nowMs()), 0
			return
		}
	case resigns:
		if subject, err = "a leader that lacks its earliest records", p.resignForPrefix(ctx); err == nil {
			return
		}
	case a.Stale:
		subject = "a replica that may have missed tombstones or values"
	case a.OnlyLacksPrefix():
		subject, err = "a replica that lacks its earliest records", p.checkLeaderHasPrefix(ctx, a.Leader)
	case a.Corrupt || a.Closed:
		subject = "a corrupt replica"
	case a.MissesPrefix:
		subject = "a replica that lacks its earliest records"
	}
	if err == nil {
		if !rest.started {
			rest.started = true
			r.ps.logger.Info("repairing "+subject+" by fetching it from the leader", "partition", p.name, "leader", a.Leader)
		}
		err = r.runCopy(ctx, p, remedy)
	}
	switch {
	case err == nil:
		delete(r.backoffs, p)
		r.ps.logger.Info("repaired "+subject, "partition", p.name)
	case ctx.Err() != nil, errors.Is(err, errLeaderChanged), errors.Is(err, errInterrupted):
		rest.backoffMs = 0 // The copy was running, so an earlier failure is over.
	default:
		if errors.Is(err, errRepairFull) {
			r.ps.dropCopy(p) // free the disk space for other partitions
		}
		rest.backoffMs = min(max(2*rest.backoffMs, firstRepairRetryMs), aging.ScaleMs(lastRepairRetryMs))
		rest.untilMs = r.ps.nowMs() + rest.backoffMs
		if why := err.Error(); why != rest.why {
			rest.why = why
			r.ps.logger.Warn("cannot repair "+subject+", will retry", "partition", p.name, "error", err)
		}
	}
}

// repairState returns the state that decides whether a partition needs repair. A partition that is moving to another log directory is not repaired.
func (ps *Partitions) repairState(p *Partition) core.RepairState {
	none := core.RepairState{Self: ps.self, Leader: kafka.NoLeader}
	state := ps.image.Load().Partition(p.topicID, p.name.Partition)
	corruption, begun := ps.dirs.CorruptionIn(p.name), ps.dirs.Repairing(p.name)
	if corruption != nil && !p.needsCopy() {
		corruption = nil
	}
	l := p.Log()
	lacksPrefix := l != nil && l.LacksPrefix()
	missesPrefix, stale := p.missesPrefix(), p.stale()
	defective := corruption != nil || lacksPrefix || missesPrefix || stale
	if _, future := ps.dirs.FutureIn(p.name); !begun && (!defective || future) || p.cold.Load() != nil || state == nil ||
		!hosts(state, ps.self) {
		return none
	}
	a := core.RepairState{Unconfirmed: ps.unconfirmed.Load(), Self: ps.self, Leader: state.Leader, CopyExists: begun, LacksPrefix: lacksPrefix}
	a.MissesPrefix, a.Stale = missesPrefix, stale
	switch {
	case l == nil && corruption == nil, l != nil && p.fault() != nil:
		return none // the log is being opened, or its directory has failed
	case l == nil:
		a.Closed = true
	default:
		a.HighWatermark = l.HighWatermark()
		if corruption != nil {
			a.Corrupt, a.From = true, corruption.From
			_, a.TruncationPending = p.truncationPending(state.LeaderEpoch)
		}
	}
	return a
}

// dropCopy abandons a repair and removes its copy.
func (ps *Partitions) dropCopy(p *Partition) {
	p.role.Lock()
	defer p.role.Unlock()
	if !ps.dirs.Repairing(p.name) {
		return
	}
	if err := ps.dirs.CancelMove(p.name); err != nil {
		ps.logger.Error("cannot remove the repair copy of a replica", "partition", p.name, "error", err)
	}
}

// repair fetches the records that the copy lacks, and replaces the corrupt log with the copy.
func (ps *Partitions) repair(ctx context.Context, p *Partition, remedy core.RepairMethod) error {
	c, err := ps.newRepairCopy(ctx, p, remedy)
	if err != nil {
		return err
	}
	defer c.link.Close()
	if err := c.skipRemote(ctx); err != nil {
		return err
	}
	for attempts := 0; attempts < maxSwapAttempts; {
		ps.paceMoves(ctx, 0, nil) // a rate of 0 also stops repairs
		if err := c.wait(ctx); err != nil {
			return err
		}
		n, err := c.fetch(ctx)
		if err != nil {
			return err
		}
		ps.followerThrottle.Count(p.name, n)
		if c.readyToSwap() {
			if done, err := c.swap(); done || err != nil {
				return err
			}
			attempts++
		}
		ps.paceMoves(ctx, n, nil)
	}
	return fmt.Errorf("the repair copy of %s has all committed records, but the local log extends beyond them or may have diverged", p.name)
}

// maxSwapAttempts is the number of swap attempts before the goroutine moves on to other replicas. Each attempt follows a fetch, which waits for new
// records.
const maxSwapAttempts = 20

// wait blocks until the follower throttle allows the next fetch. It returns errLeaderChanged if the leader or its epoch has changed.
func (c *repairCopy) wait(ctx context.Context) error {
	for {
		state := c.ps.image.Load().Partition(c.p.topicID, c.p.name.Partition)
		if state == nil || state.Leader != c.source || state.LeaderEpoch != c.follower.Epoch() {
			return errLeaderChanged
		}
		pause := c.ps.followerThrottle.Exceeded(c.p.name)
		if ctx.Err() != nil || pause == 0 {
			return ctx.Err()
		}
		timer := c.ps.clock.NewTimer(pause)
		select {
		case <-ctx.Done():
		case <-timer.C():
		}
		timer.Stop()
	}
}

// lost reports whether a hosted partition has no usable log.
func (p *Partition) lost() bool {
	return p.Log() == nil && errcode.CodeOf(p.fault()) == errcode.KafkaStorageError
}
