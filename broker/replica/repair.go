package replica

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"kvorum/broker/internal/loop"
	"kvorum/broker/replica/core"
	"kvorum/broker/replica/rebuild"
	"kvorum/internal/aging"
	"kvorum/internal/backoff"
	"kvorum/internal/kafka"
)

// A replica that package repair cannot fix is rebuilt from its leader by package rebuild. This file decides which replica is next. One goroutine repairs
// one replica at a time, so that the copies do not fill the disk. Only a follower can be rebuilt, so the same goroutine makes a defective leader resign,
// and makes the replica eligible again afterward (resign.go).

// repairs tracks the replicas that have not been repaired yet. The repair goroutine owns it.
type repairs struct {
	ps       *Partitions
	backoffs map[*Partition]*repairBackoff
	// interrupted is true if a copy was stopped in favor of an overcompacted replica.
	interrupted bool
}

// repairBackoff is the retry backoff of one replica.
type repairBackoff struct {
	failures   int // consecutive failures
	untilMs    int64
	resignedMs *int64 // time of the last resignation because of corruption
	why        string // last logged error
	started    bool   // the start of the repair has been logged
}

// failed reports whether an attempt has failed. b may be nil.
func (b *repairBackoff) failed() bool { return b != nil && b.failures > 0 }

// waits reports whether it is too early for another attempt. b may be nil.
func (b *repairBackoff) waits(nowMs int64) bool { return b != nil && nowMs < b.untilMs }

// resignedRecently returns core.CorruptLeader.Resigned. b may be nil.
func (b *repairBackoff) resignedRecently(nowMs int64) bool {
	if b == nil || b.resignedMs == nil {
		return false
	}
	return nowMs-*b.resignedMs < aging.ScaleMs(minResignationIntervalMs) || b.failed() && nowMs-*b.resignedMs < aging.Scale(maxRepairBackoff).Milliseconds()
}

const (
	// minResignationIntervalMs is well below the default interval of preferred elections, so that a long copy outlasts them.
	minResignationIntervalMs = 60_000
	// repairScanInterval is the interval between scans for corrupt replicas.
	repairScanInterval = time.Second
	maxRepairBackoff   = 5 * time.Minute
)

// errInterrupted stops a copy until the overcompacted replicas have been rebuilt. The copy keeps its records.
var errInterrupted = errors.New("another replica must be rebuilt first")

// runRepairs repairs corrupt replicas until ctx is done.
func (ps *Partitions) runRepairs(ctx context.Context) {
	r := &repairs{ps: ps, backoffs: map[*Partition]*repairBackoff{}}
	for loop.Sleep(ctx, ps.clock, repairScanInterval) {
		if ps.dirs.MayNeedRepair() {
			r.repairAll(ctx)
		}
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
	go func() { done <- p.rebuild.Repair(ctx, remedy) }()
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
		p.rebuild.DropRepair() // the log is not compacted while a copy exists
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
			rest.resignedMs, rest.failures = new(r.ps.nowMs()), 0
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
	if errors.Is(err, rebuild.ErrFull) {
		p.rebuild.DropRepair() // free the disk space for other partitions
		if a.Stale && rest.failures >= failuresBeforeDrop {
			obstacle := p.dropOutdated(ctx)
			if obstacle == nil {
				r.finish(p)
				return
			}
			err = fmt.Errorf("%w; %w", err, obstacle)
		}
	}
	switch {
	case err == nil:
		r.finish(p)
		r.ps.logger.Info("repaired "+subject, "partition", p.name)
	case ctx.Err() != nil, errors.Is(err, rebuild.ErrLeaderChanged), errors.Is(err, errInterrupted):
		p.repairFailure.Store(nil)
		rest.failures = 0 // The copy was running, so an earlier failure is over.
	default:
		if !a.Stale || rest.failures >= failuresBeforeDrop { // Until the drop has been tried, no operator is needed.
			p.repairFailure.Store(&err)
		}
		rest.failures++
		rest.untilMs = r.ps.nowMs() + backoff.Schedule{Initial: time.Second, Max: aging.Scale(maxRepairBackoff)}.Delay(rest.failures).Milliseconds()
		if why := err.Error(); why != rest.why {
			rest.why = why
			r.ps.logger.Warn("cannot repair "+subject+", will retry", "partition", p.name, "error", err)
		}
	}
}

// finish forgets the failures of a replica that needs no further attempt.
func (r *repairs) finish(p *Partition) {
	delete(r.backoffs, p)
	p.repairFailure.Store(nil)
}

// repairState returns the state that decides whether a partition needs repair. A partition that is moving to another log directory is not repaired.
func (ps *Partitions) repairState(p *Partition) core.RepairState {
	none := core.RepairState{Self: ps.self, Leader: kafka.NoLeader}
	state := ps.image.Load().Partition(p.topicID, p.name.Partition)
	corruption, begun := ps.dirs.CorruptionIn(p.name), ps.dirs.Moves.Repairing(p.name)
	if corruption != nil && !p.needsCopy() {
		corruption = nil
	}
	l := p.Log()
	lacksPrefix := l != nil && l.Tiering().State().LacksPrefix()
	missesPrefix, stale := p.missesPrefix(), p.stale()
	defective := corruption != nil || lacksPrefix || missesPrefix || stale
	if _, future := ps.dirs.Moves.FutureIn(p.name); !begun && (!defective || future) || p.cold.Load() != nil || !hosts(state, ps.self) {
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
			a.TruncationPending = p.rebuild.TruncationPending(state.LeaderEpoch)
		}
	}
	return a
}
