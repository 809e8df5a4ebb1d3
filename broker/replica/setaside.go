package replica

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
	"kvorum/internal/problem"
	"kvorum/internal/vfs"
)

// expiryInterval is how often expired copies are removed.
const expiryInterval = time.Minute

// TruncationGuard sets records aside before a replica discards them, unless core has found them to be uncommitted.
// It limits the damage of bugs and of unclean elections (docs/operate/set-aside-records.md). It is safe for concurrent use.
type TruncationGuard struct {
	*storage.SetAsideStore
	ps *Partitions
	// committed and possiblyCommitted count the copies made since the broker started.
	committed, possiblyCommitted atomic.Int64

	mu      sync.Mutex
	blocked map[*Partition]blockedTruncation
	// anyBlocked is false if blocked is empty, which keeps mu off the path of ordinary fetches.
	anyBlocked atomic.Bool
}

// blockedTruncation records why a follower cannot perform the truncation that the leader of an epoch requires.
type blockedTruncation struct {
	epoch kafka.LeaderEpoch
	cause error
}

func newTruncationGuard(ps *Partitions, fs vfs.FS) *TruncationGuard {
	g := &TruncationGuard{SetAsideStore: storage.NewSetAsideStore(fs), ps: ps, blocked: map[*Partition]blockedTruncation{}}
	for _, dir := range ps.dirs.StartupStates() {
		if dir.Err != nil {
			continue
		}
		if err := g.Load(dir.Path); err != nil {
			ps.logger.Error("failed to load set-aside records", "directory", dir.Path, "error", err)
		}
	}
	return g
}

// TruncationGuard returns the set-aside records of this broker.
func (ps *Partitions) TruncationGuard() *TruncationGuard { return ps.truncationGuard }

// preserve sets aside what truncating a log to an offset would remove. After an error the log must not be truncated.
func (g *TruncationGuard) preserve(l *storage.Log, to kafka.Offset, c core.Commitment) error {
	if c == core.Uncommitted {
		return nil
	}
	tail, err := l.Tail(to)
	if err != nil {
		return err
	}
	return g.preserveTail(tail, c)
}

func (g *TruncationGuard) preserveTail(tail storage.Tail, c core.Commitment) error {
	if c == core.Uncommitted || tail.Bytes() == 0 {
		return nil
	}
	a, err := g.Add(tail, c == core.Committed, g.ps.clock.Now().UnixMilli())
	if err != nil {
		return err
	}
	log := g.ps.logger.With("partition", tail.Partition, "id", a.ID, "start_offset", a.StartOffset, "end_offset", a.EndOffset,
		"high_watermark", a.HighWatermark, "path", a.Path)
	if a.Committed {
		g.committed.Add(1)
		log.Error("committed records are missing from the leader's log and were set aside; see `kvorum partitions set-aside list`")
	} else {
		g.possiblyCommitted.Add(1)
		log.Info("records above the high watermark were set aside before truncation", "retention", storage.SetAsideRetention)
	}
	return nil
}

// preserveFollower is preserve for a follower's own log. A failure is reported until unblock is called or the leader epoch changes.
func (g *TruncationGuard) preserveFollower(p *Partition, l *storage.Log, epoch kafka.LeaderEpoch, d core.LogChange) error {
	err := g.preserve(l, d.DiscardsFrom, d.Discards)
	if err == nil || l.Err() != nil { // An offline log is reported as such.
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, known := g.blocked[p]; !known {
		g.ps.logger.Error("replica stopped following because it cannot set records aside before truncation", "partition", p.name, "error", err)
	}
	g.blocked[p] = blockedTruncation{epoch, err}
	g.anyBlocked.Store(true)
	return err
}

// unblock records that a follower has applied a response, with or without a truncation.
func (g *TruncationGuard) unblock(p *Partition) {
	if !g.anyBlocked.Load() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.blocked, p)
	g.anyBlocked.Store(len(g.blocked) > 0)
}

// blockedTruncations returns the followers that are still waiting to truncate, and forgets the others.
func (g *TruncationGuard) blockedTruncations() map[*Partition]blockedTruncation {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.blocked, func(p *Partition, why blockedTruncation) bool {
		epoch, _ := p.LeaderEpoch()
		return epoch != why.epoch || p.fault() != nil
	})
	return maps.Clone(g.blocked)
}

// run removes expired copies until ctx is done.
func (g *TruncationGuard) run(ctx context.Context) {
	timer := g.ps.clock.NewTimer(aging.Scale(expiryInterval))
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C():
		}
		g.ForgetRemoved()
		succeeded := true
		if err := g.Age(aging.Scale(expiryInterval)); err != nil {
			g.ps.logger.Warn("failed to save the ages of set-aside records", "error", err)
			succeeded = false
		}
		for _, a := range g.Expired(g.ps.dirs.LowOnSpace) {
			if err := g.Delete(a); err != nil {
				g.ps.logger.Warn("failed to delete expired set-aside records", "path", a.Path, "error", err)
				succeeded = false
			}
		}
		periodic.SetAsideCheck.DoneIf(succeeded)
		timer.Reset(aging.Scale(expiryInterval))
	}
}

// SetAsideCounts are the metrics of a TruncationGuard.
type SetAsideCounts struct {
	Committed, PossiblyCommitted SetAsideUsage
	// Blocked is the number of followers that cannot truncate.
	Blocked int
}

// SetAsideUsage counts the copies of one kind: Made since the broker started, and Copies and Bytes on disk now.
type SetAsideUsage struct{ Made, Copies, Bytes int64 }

// Counts returns the current metrics.
func (g *TruncationGuard) Counts() SetAsideCounts {
	c := SetAsideCounts{Blocked: len(g.blockedTruncations())}
	c.Committed.Made, c.PossiblyCommitted.Made = g.committed.Load(), g.possiblyCommitted.Load()
	for _, a := range g.List() {
		usage := &c.PossiblyCommitted
		if a.Committed {
			usage = &c.Committed
		}
		usage.Copies++
		usage.Bytes += a.Bytes
	}
	return c
}

// Problems reports committed records that were set aside, unreadable copies, and followers that cannot truncate.
func (g *TruncationGuard) Problems() []problem.Problem {
	var all []problem.Problem
	for _, a := range g.List() {
		if a.Committed {
			all = append(all, problem.Problem{
				Kind: problem.RecordsSetAside, Partitions: []string{a.TopicPartition().String()},
				Summary: "committed records were removed from the log and set aside",
				Impact:  "consumers cannot read these acknowledged records, and after a truncation their offsets may hold other records",
				Remedy: "run `kvorum partitions set-aside list`, export the records that you need, and then delete the copies " +
					"(docs/operate/set-aside-records.md)",
			})
		}
	}
	for _, path := range g.Unreadable() {
		all = append(all, problem.Problem{
			Kind: problem.RecordsSetAside, Summary: "the header of the set-aside records in " + path + " is unreadable",
			Impact: "the file may have the only copy of committed records, and cannot be listed or exported",
			Remedy: fmt.Sprintf("check the disk of broker %d, and move the file out of the log directory (docs/operate/set-aside-records.md)", g.ps.self),
		})
	}
	for p, why := range g.blockedTruncations() {
		remedy := fmt.Sprintf("fix the error on broker %d, which retries automatically: %v", g.ps.self, why.cause)
		if errors.Is(why.cause, storage.ErrNoSpace) {
			remedy = fmt.Sprintf("free disk space in %s on broker %d, which retries automatically", p.logDirectory(), g.ps.self)
		}
		all = append(all, problem.Problem{
			Kind: problem.TruncationBlocked, Partitions: []string{p.name.String()}, Remedy: remedy,
			Summary: "a replica stopped following because it cannot set aside the records that it must truncate",
			Impact:  "the replica keeps its records but cannot rejoin the ISR",
		})
	}
	return all
}
