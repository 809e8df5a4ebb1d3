package rebuild

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/broker/internal/loop"
	"kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage"
	"kvorum/broker/storage/logdirs"
	"kvorum/broker/storage/setaside"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
	"kvorum/internal/problem"
)

// expiryInterval is how often expired copies are removed.
const expiryInterval = time.Minute

// TruncationGuard sets records aside before a replica discards them, unless core has found them to be uncommitted.
// It limits the damage of bugs and of unclean elections (docs/operate/set-aside-records.md). It is safe for concurrent use.
type TruncationGuard struct {
	*setaside.Store
	dirs   *logdirs.Dirs
	client *follower.Client
	// committed and possiblyCommitted count the copies made since the broker started.
	committed, possiblyCommitted atomic.Int64

	mu      sync.Mutex
	blocked map[blocker]blockage
	// anyBlocked is false if blocked is empty, which keeps mu off the path of ordinary fetches.
	anyBlocked atomic.Bool
}

// blocker is an operation of a replica that must set records aside first. A follower keeps fetching during its repair, so the two fail independently.
type blocker struct {
	r  *Replica
	by operation
}

type operation uint8

const (
	byTruncation operation = iota
	byRepair
)

// blockage records why the records of a log directory could not be set aside in a leader epoch.
type blockage struct {
	epoch kafka.LeaderEpoch
	dir   string
	cause error
}

func newTruncationGuard(c Config) *TruncationGuard {
	g := &TruncationGuard{Store: setaside.NewStore(c.FS), dirs: c.Dirs, client: c.Client, blocked: map[blocker]blockage{}}
	for _, dir := range c.Dirs.StartupStates() {
		if dir.Err != nil {
			continue
		}
		ages, list := c.Dirs.Value(dir.Path, sidecar.SetAsideAges), c.Dirs.Rows(dir.Path, sidecar.SetAsideCopies)
		if err := errors.Join(g.Load(dir.Path), g.Restore(dir.Path, ages, list)); err != nil {
			c.Client.Log.Error("failed to load set-aside records", "directory", dir.Path, "error", err)
		}
	}
	return g
}

// Preserve sets aside what truncating a log to an offset would remove. After an error the log must not be truncated.
func (g *TruncationGuard) Preserve(l *storage.Log, to kafka.Offset, c core.Commitment) error {
	_, err := g.preserve(l, core.Discard{From: to, Commitment: c})
	return err
}

// PreserveTail is Preserve for bytes that the caller has selected.
func (g *TruncationGuard) PreserveTail(tail storage.Tail, c core.Commitment) error {
	_, err := g.preserveTail(tail, c)
	return err
}

// preserve returns the ID of the copy, or "" if none was needed.
func (g *TruncationGuard) preserve(l *storage.Log, d core.Discard) (id string, err error) {
	if d.Commitment == core.Uncommitted {
		return "", nil
	}
	tail, err := l.Tail(d.From)
	if err != nil {
		return "", err
	}
	return g.preserveTail(tail, d.Commitment)
}

func (g *TruncationGuard) preserveTail(tail storage.Tail, c core.Commitment) (id string, err error) {
	if c == core.Uncommitted || tail.Bytes() == 0 {
		return "", nil
	}
	a, err := g.Add(tail, c == core.Committed, g.client.Clock.Now().UnixMilli())
	if err != nil {
		return "", err
	}
	log := g.client.Log.With("partition", tail.Partition, "id", a.ID, "start_offset", a.StartOffset, "end_offset", a.EndOffset,
		"high_watermark", a.HighWatermark, "path", a.Path)
	if a.Committed {
		g.committed.Add(1)
		log.Error("committed records are missing from the leader's log and were set aside; see `kvorum partitions set-aside list`")
	} else {
		g.possiblyCommitted.Add(1)
		log.Info("records above the high watermark were set aside before truncation", "retention", setaside.Retention)
	}
	return a.ID, nil
}

// PreserveTruncated sets aside what a change would remove from a follower's own log. A failure is reported as a problem until Changed records a success or the
// leader epoch changes.
func (r *Replica) PreserveTruncated(l *storage.Log, epoch kafka.LeaderEpoch, d core.LogChange) error {
	err := r.guard.Preserve(l, d.DiscardsFrom, d.Discards)
	if r.guard.block(blocker{r, byTruncation}, epoch, l, err) {
		r.client.Log.Error("replica stopped following because it cannot set records aside before truncation", "partition", r.p.Name(), "error", err)
	}
	return err
}

// block records the failure to set records aside in the log directory of l, if err is not nil. It reports whether the operation has just become blocked.
func (g *TruncationGuard) block(b blocker, epoch kafka.LeaderEpoch, l *storage.Log, err error) (first bool) {
	if err == nil || l.Err() != nil { // An offline log is reported as such.
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	_, known := g.blocked[b]
	g.blocked[b] = blockage{epoch, filepath.Dir(l.Dir()), err}
	g.anyBlocked.Store(true)
	return !known
}

// unblock records that an operation has succeeded or is no longer needed.
func (g *TruncationGuard) unblock(b blocker) {
	if !g.anyBlocked.Load() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.blocked, b)
	g.anyBlocked.Store(len(g.blocked) > 0)
}

// blockages returns the operations that are still blocked, and forgets the others. A new leader may not require the truncation, but the repair is needed
// under any leader.
func (g *TruncationGuard) blockages() map[blocker]blockage {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.blocked, func(b blocker, why blockage) bool {
		s := b.r.p.State()
		if b.by == byRepair && !g.dirs.Moves.Repairing(b.r.p.Name()) { // The log directory has failed.
			return true
		}
		return s.Fault != nil && !s.Unopenable || b.by == byTruncation && s.Epoch != why.epoch
	})
	return maps.Clone(g.blocked)
}

// Run removes expired copies until ctx is done.
func (g *TruncationGuard) Run(ctx context.Context) {
	for loop.Sleep(ctx, g.client.Clock, aging.Scale(expiryInterval)) {
		if err := g.Check(); err != nil {
			g.client.Log.Warn("failed to check the files of set-aside records", "error", err)
		}
		succeeded := true
		if err := g.Age(aging.Scale(expiryInterval)); err != nil {
			g.client.Log.Warn("failed to save the ages of set-aside records", "error", err)
			succeeded = false
		}
		for _, a := range g.Expired(g.dirs.LowOnSpace) {
			if err := g.DeleteExpired(a); err != nil {
				g.client.Log.Warn("failed to delete expired set-aside records", "path", a.Path, "error", err)
				succeeded = false
			}
		}
		periodic.SetAsideCheck.DoneIf(succeeded)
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
	var c SetAsideCounts
	for b := range g.blockages() {
		if b.by == byTruncation {
			c.Blocked++
		}
	}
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

// Problems reports committed records that were set aside, unreadable and missing copies, and replicas that cannot truncate or be repaired.
func (g *TruncationGuard) Problems() []problem.Problem {
	var all []problem.Problem
	for _, a := range g.List() {
		if a.Committed {
			all = append(all, problem.Problem{
				Kind: problem.RecordsSetAside, Partitions: []string{a.TopicPartition().String()},
				Summary: "committed records were removed from the log and set aside",
				Impact:  "consumers cannot read these acknowledged records, and after a truncation their offsets may hold other records",
				Remedy:  "run `kvorum partitions set-aside list`, export the records that you need, and then delete the copies",
			})
		}
	}
	for _, path := range g.Unreadable() {
		all = append(all, problem.Problem{
			Kind: problem.RecordsSetAside, Summary: "the header of the set-aside records in " + path + " is unreadable",
			Impact: "the file may have the only copy of committed records, and cannot be listed or exported",
			Remedy: fmt.Sprintf("check the disk of broker %d, and move the file out of the log directory", g.client.Self),
		})
	}
	for _, a := range g.Missing() {
		all = append(all, problem.Problem{
			Kind: problem.RecordsSetAside, Partitions: []string{a.TopicPartition().String()}, Summary: "the set-aside records in " + a.Path + " are missing",
			Impact: "the file may have had the only copy of committed records",
			Remedy: "put the file back, or export another broker's copy and run `kvorum partitions set-aside delete " + a.ID + "`",
		})
	}
	for b, why := range g.blockages() {
		remedy := fmt.Sprintf("fix the error on broker %d, which retries automatically: %v", g.client.Self, why.cause)
		if errors.Is(why.cause, storage.ErrNoSpace) {
			remedy = fmt.Sprintf("free disk space in %s on broker %d, which retries automatically; `kvorum cluster log-dirs` shows what uses it",
				why.dir, g.client.Self)
		}
		found := problem.Problem{
			Kind: problem.TruncationBlocked, Partitions: []string{b.r.p.Name().String()}, Remedy: remedy,
			Summary: "a replica stopped following because it cannot set aside the records that it must truncate",
			Impact:  "the replica keeps its records but cannot rejoin the ISR",
		}
		if b.by == byRepair {
			found.Summary = "a replica cannot be repaired because it cannot set aside the records that the repair would remove"
			found.Impact = "the replica keeps its records but remains corrupt or incomplete, and its repair copy uses disk space"
		}
		all = append(all, found)
	}
	return all
}
