package replica

import (
	"context"
	stderrors "errors"
	"fmt"
	"maps"
	"time"

	"kvorum/broker/replica/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/errors"
)

// A replica with damaged records is repaired while this broker follows: one goroutine
// fetches a whole copy of the leader's log beside its own (storage.Dirs.BeginRepair), one
// replica at a time and within the rate of moves, and exchanges the two when the copy is
// whole. When that is so is decided in core; until then the damaged log is all that
// anybody sees, and keeps what can be read of it. Its files are deleted after the exchange,
// as those of a moved replica are: every record in them is in the copy or was set aside.

// repairs are the replicas that could not be repaired yet. They belong to the goroutine.
type repairs struct {
	ps    *Partitions
	rests map[*Partition]*repairRest
}

// repairRest is how long a replica is not tried again.
type repairRest struct {
	untilMs, backoffMs int64
	why                string // as it was logged
}

const (
	// repairPause is how often damaged replicas are looked for.
	repairPause                           = time.Second
	firstRepairRetryMs, lastRepairRetryMs = 1_000, 300_000
)

// errElected ends a copy's fetches from a leader that has a successor, or may have; they
// go on with that.
var errElected = stderrors.New("the partition has another leader")

// runRepairs repairs what is damaged until ctx ends.
func (ps *Partitions) runRepairs(ctx context.Context) {
	r := &repairs{ps: ps, rests: map[*Partition]*repairRest{}}
	timer := ps.clock.NewTimer(repairPause)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C():
		}
		if ps.dirs.EverDamaged() {
			r.attendAll(ctx)
		}
		timer.Reset(repairPause)
	}
}

func (r *repairs) attendAll(ctx context.Context) {
	for _, p := range r.ps.Hosted() {
		if ctx.Err() == nil {
			r.ps.comeHome(p)
			r.attend(ctx, p)
		}
	}
	maps.DeleteFunc(r.rests, func(p *Partition, _ *repairRest) bool { return r.ps.known(p.name) != p })
}

// attend repairs a partition if it is damaged, can be repaired, and does not rest.
func (r *repairs) attend(ctx context.Context, p *Partition) {
	a := r.ps.ailment(p)
	remedy := a.Remedy()
	if remedy == core.NoRemedy {
		if a.Begun && a.Leader == a.Self && !a.Closed {
			r.ps.dropCopy(p) // the log is not compacted beside it
		}
		return
	}
	rest := r.rests[p]
	if rest != nil && r.ps.nowMs() < rest.untilMs {
		return
	}
	if rest == nil {
		rest = new(repairRest)
		r.rests[p] = rest
		r.ps.logger.Info("a damaged replica is fetched anew from its leader", "partition", p.name, "leader", a.Leader)
	}
	err := r.ps.repair(ctx, p, remedy)
	switch {
	case err == nil:
		delete(r.rests, p)
		r.ps.logger.Info("a damaged replica is repaired", "partition", p.name)
	case ctx.Err() != nil, stderrors.Is(err, errElected):
	default:
		if stderrors.Is(err, errRepairFull) {
			r.ps.dropCopy(p) // others need the room
		}
		rest.backoffMs = min(max(2*rest.backoffMs, firstRepairRetryMs), lastRepairRetryMs)
		rest.untilMs = r.ps.nowMs() + rest.backoffMs
		if why := err.Error(); why != rest.why {
			rest.why = why
			r.ps.logger.Warn("a damaged replica cannot be repaired now; it is tried again", "partition", p.name, "error", err)
		}
	}
}

// ailment looks at a partition. One that is moved to another log directory is left to
// the move.
func (ps *Partitions) ailment(p *Partition) core.Ailment {
	none := core.Ailment{Self: ps.self, Leader: kafka.NoLeader}
	state := ps.image.Load().Partition(p.topicID, p.name.Partition)
	damage, begun := ps.dirs.DamageIn(p.name), ps.dirs.Repairing(p.name)
	if _, future := ps.dirs.FutureIn(p.name); damage == nil && !begun || future && !begun || p.cold.Load() != nil || state == nil ||
		!hosts(state, ps.self) {
		return none
	}
	a := core.Ailment{Unconfirmed: ps.unconfirmed.Load(), Self: ps.self, Leader: state.Leader, Begun: begun}
	l := p.Log()
	switch {
	case l == nil && damage == nil, l != nil && p.fault() != nil:
		return none // it is being opened, or its directory has failed
	case l == nil:
		a.Closed = true
	default:
		a.HighWatermark = l.HighWatermark()
		if damage != nil {
			a.Damaged, a.From = true, damage.From
		}
	}
	return a
}

// dropCopy gives a repair up.
func (ps *Partitions) dropCopy(p *Partition) {
	p.role.Lock()
	defer p.role.Unlock()
	if !ps.dirs.Repairing(p.name) {
		return
	}
	if err := ps.dirs.CancelMove(p.name); err != nil {
		ps.logger.Error("the copy of a replica cannot be removed", "partition", p.name, "error", err)
	}
}

// repair fetches what a copy lacks, and puts it in the place of the damaged log.
func (ps *Partitions) repair(ctx context.Context, p *Partition, remedy core.Remedy) error {
	c, err := ps.newCopying(ctx, p, remedy)
	if err != nil {
		return err
	}
	defer c.link.Close()
	for refused := 0; refused < maxRefusals; {
		ps.paceMoves(ctx, 0, nil) // a rate of 0 stops repairs, too
		if err := c.wait(ctx); err != nil {
			return err
		}
		n, err := c.fetch(ctx)
		if err != nil {
			return err
		}
		ps.fetching.count(p.name, n)
		if c.whole() {
			if done, err := c.exchange(); done || err != nil {
				return err
			}
			refused++
		}
		ps.paceMoves(ctx, n, nil)
	}
	return fmt.Errorf("the copy has all that is committed, and the log of %s goes on after that", p.name)
}

// maxRefusals is how often an exchange is tried before other replicas have their turn:
// each time after a fetch, which waits for new records.
const maxRefusals = 20

// wait lets the leader's epoch and the throttle of followers decide whether the next
// fetch is sent.
func (c *copying) wait(ctx context.Context) error {
	for {
		state := c.ps.image.Load().Partition(c.p.topicID, c.p.name.Partition)
		if state == nil || state.Leader != c.source || state.LeaderEpoch != c.follower.Epoch() {
			return errElected
		}
		pause := c.ps.fetching.exceeded(c.p.name)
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

// lost reports whether a partition is here and has no log that can be used.
func (p *Partition) lost() bool {
	return p.Log() == nil && errors.CodeOf(p.fault()) == errors.KafkaStorageError
}
