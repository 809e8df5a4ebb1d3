package tasks

import (
	"context"
	"fmt"
	"sync/atomic"

	"kvorum/broker/remote/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/internal/planted"
)

// Kind is a kind of task.
type Kind int

// The kinds of tasks. The package comment lists their steps. Kinds is their number.
const (
	Copy Kind = iota
	Expire
	Align
	Release
	Kinds
)

// Partition runs the tasks of one hosted replica. Tasks of different kinds may run concurrently with each other and with Survey, but at most one task
// of each kind may run at a time. A restart loses the fields below, which delays work but makes no step unsafe.
type Partition struct {
	*Runner
	name    core.Partition
	replica Replica

	// copying is the segment that Copy is uploading, or nil. It is set before the segment enters the catalog, so Expire never mistakes a running upload
	// for an abandoned one. After a restart, no earlier upload is running.
	copying atomic.Pointer[core.SegmentID]
	stalled atomic.Bool
	// deletions and outages belong to Expire.
	deletions DeletionCursor
	outages   map[kafka.BrokerID]outage
	// examined is the last attempt of Align.
	examined atomic.Pointer[alignment]
}

// NewPartition returns the task state of a replica.
func NewPartition(r *Runner, name core.Partition, replica Replica) *Partition {
	return &Partition{Runner: r, name: name, replica: replica}
}

// Run runs one task to its end. The task decides again what to do, so it returns ErrNoWork if the survey that called for it is outdated.
func (p *Partition) Run(ctx context.Context, kind Kind) error {
	s, err := p.synchronize(ctx, kind)
	if err != nil {
		return err
	}
	return [Kinds]func(*Partition, context.Context, State) error{
		Copy: (*Partition).copyNext, Expire: (*Partition).expire, Align: (*Partition).align, Release: (*Partition).release,
	}[kind](p, ctx, s)
}

// synchronize reads the catalog to its end and returns the replica's state. It fails if the leader epoch changed in the meantime, because the catalog is
// current only if it was read after the election.
func (p *Partition) synchronize(ctx context.Context, kind Kind) (State, error) {
	epoch, _ := p.replica.LeaderEpoch()
	ctx, cancel := p.WithTimeout(ctx, CatalogTimeout)
	defer cancel()
	if kind != Expire || !planted.Is(planted.ExpireOnIncompleteCatalog) {
		if err := p.Catalogs.Sync(ctx, p.name); err != nil {
			return State{}, fmt.Errorf("read the list of remote segments: %w", err)
		}
	}
	s, ok := p.state()
	if !ok || s.Epoch != epoch {
		return s, ErrNoWork
	}
	return s, nil
}

// State is what the decisions need from a replica. It is read before Catalogs.View, so that no log is locked while the catalog is.
type State struct {
	Log    *storage.Log
	Layout core.Log
	Config storage.LogConfig
	Epoch  kafka.LeaderEpoch
	Leads  bool

	confirmed      bool
	kvorumReplicas []kafka.BrokerID
}

// state returns false if the replica has no usable log.
func (p *Partition) state() (State, bool) {
	s := State{Log: p.replica.Log(), confirmed: p.Confirmed()}
	if s.Log == nil || s.Log.Err() != nil {
		return s, false
	}
	s.Epoch, s.Leads = p.replica.LeaderEpoch()
	s.Config, s.Layout = s.Log.Config(), core.LogOf(s.Log.Tiering().Layout())
	s.Layout.Defective, s.kvorumReplicas = p.Bucket.Defective(p.name), p.replica.KvorumReplicas()
	return s, true
}

// decide calls f with the inputs of the core, which are valid only during the call. It returns false without calling f if the catalog is not loaded.
// The inputs treat a leader's catalog as current and its log as replicated. A caller that acts on the result must have established both.
func (p *Partition) decide(s State, f func(core.Leader)) (loaded bool) {
	return p.Catalogs.View(p.name, func(c *core.Catalog) {
		l := core.Leader{
			Log: s.Layout, Epoch: s.Epoch, Catalog: c, Policy: PolicyOf(s.Config), Mode: ModeOf(s.Config), CatalogCurrent: s.Leads,
			Broker: p.Self, Confirmed: s.confirmed, Leads: s.Leads, KvorumReplicas: s.kvorumReplicas, Replicated: true,
		}
		if id := p.copying.Load(); id != nil {
			l.Copying = *id
		}
		f(l)
	})
}

// Survey describes a replica according to a catalog that may be behind.
type Survey struct {
	State
	// Loaded is false while the catalog is unknown. No task is wanted then.
	Loaded bool
	Wanted [Kinds]bool
	// CopiedEnd is the first local offset that is not in remote storage, or NoOffset if the catalog is unknown or the topic is not tiered.
	CopiedEnd kafka.Offset
	Usage     core.Usage
	// Missing is true if the offset MissingFrom is in neither tier.
	Missing     bool
	MissingFrom kafka.Offset
	// RetentionBlocked is true if the replica leads and its oldest remote segment has a future timestamp.
	RetentionBlocked bool
}

// Survey looks for work, and tells the log how much of it is remote, so that local retention can select those segments. It does not block. It returns
// false if the replica has no usable log.
func (p *Partition) Survey() (Survey, bool) {
	s, ok := p.state()
	if !ok {
		return Survey{}, false
	}
	v := Survey{State: s, CopiedEnd: kafka.NoOffset, Usage: core.Usage{OldestUncopiedMs: -1}}
	var copied kafka.EpochOffset
	v.Loaded = p.decide(s, func(l core.Leader) {
		c, nowMs := l.Catalog, p.nowMs()
		_, v.Wanted[Copy] = l.NextCopy(nowMs)
		v.Wanted[Expire] = p.selectExpiry(l).Pending(s.Layout)
		_, v.Wanted[Align] = p.alignmentSource(l)
		copied, v.Usage = c.LastCopied(s.Layout), c.Usage(s.Layout)
		v.MissingFrom, v.Missing = c.FirstMissing(s.Layout)
		if oldest, ok := c.Find(s.Layout, s.Layout.Start); ok && s.Leads && s.Config.Tiered {
			v.RetentionBlocked = s.Config.Retention().BlockedBy(oldest.Segment.LastWrittenMs(), nowMs)
		}
	})
	if v.Loaded && s.Config.Tiered {
		v.CopiedEnd = copied.Offset
		s.Log.Tiering().SetCopiedEnd(copied.Offset, copied.Epoch)
		v.Wanted[Release] = s.Log.Tiering().SelectedEnd() > s.Layout.LocalStart()
	}
	return v, true
}
