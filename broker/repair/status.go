package repair

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/broker/repair/core"
	"kvorum/broker/storage"
	"kvorum/internal/backoff"
	"kvorum/internal/kafka"
)

// State is the progress of the repair of a corrupt range. The values are sent to clients.
type State string

const (
	// Repairing means that the attempts are not conclusive yet.
	Repairing State = "repairing"
	// Waiting means that a source has not responded or must be repaired first, or that this broker cannot write the repaired segment.
	Waiting State = "waiting"
	// Rebuilding means that the replica must be replaced with a copy of another replica's log.
	Rebuilding State = "rebuilding"
	// Unrecoverable means that all sources have responded, and that none has a usable copy of some of the offsets.
	Unrecoverable State = "unrecoverable"
)

// Verdict is the result of the last attempt to repair a range.
type Verdict struct {
	State State
	// Lost lists the offsets that no source has supplied, and Reason explains the state Waiting.
	Lost   []core.Range
	Reason string
	// Unreplicated is true if the range is not committed, and an in-sync replica waits to fetch it.
	Unreplicated bool

	lostInSync   bool // all in-sync replicas have responded, and none has the first offset
	incompatible bool // the lost offsets have copies, but none is usable
	leads        bool // this replica is the one that can skip
	offline      bool // the log cannot be opened
	needsForce   bool // a skip may have to guess the outcome of a transaction
}

// Damage is a corrupt range that has not been repaired.
type Damage struct {
	storage.Corruption
	Verdict
}

// Counts holds totals since the broker started.
type Counts struct {
	// Found counts corrupt segments, and Repaired counts corrupt ranges.
	Found, Repaired              int64
	FetchedBytes, SkippedOffsets int64
}

// Status describes the corruption on a broker.
type Status struct {
	Open []Damage
	Counts
}

// Status returns the current status. It does not block.
func (r *Repairer) Status() (s Status) {
	if r.cfg.Dirs.MayNeedRepair() {
		for _, l := range r.cfg.Replicas.Logs() {
			s.Open = append(s.Open, r.damagesOf(l)...)
		}
		for _, c := range r.cfg.Dirs.CorruptLogs() {
			if !slices.ContainsFunc(s.Open, func(d Damage) bool { return d.Partition == c.Partition }) {
				s.Open = append(s.Open, Damage{c, Verdict{State: Rebuilding, offline: true}})
			}
		}
	}
	slices.SortStableFunc(s.Open, func(a, b Damage) int { return strings.Compare(a.Partition.String(), b.Partition.String()) })
	r.mu.Lock()
	defer r.mu.Unlock()
	s.Counts = r.counts
	return s
}

func (r *Repairer) damagesOf(l *storage.Log) (all []Damage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range l.Corruptions().All() {
		d := Damage{c, Verdict{State: Repairing}}
		if p := r.segments[segmentKey{l, c.Segment}]; p != nil && p.verdicts[c.From].State != "" {
			d.Verdict = p.verdicts[c.From]
		}
		all = append(all, d)
	}
	return all
}

// Blocking returns the corrupt range that makes a read from an offset fail.
func (r *Repairer) Blocking(l *storage.Log, at kafka.Offset) (Damage, bool) {
	s, err := l.Read(at, 1, l.LogEnd(), true)
	if s.Release(); err == nil {
		return Damage{}, false
	}
	return r.Find(l, func(d Damage) bool { return d.To > at })
}

// Find returns the first corrupt range of a log that satisfies a condition.
func (r *Repairer) Find(l *storage.Log, matches func(Damage) bool) (Damage, bool) {
	for _, d := range r.damagesOf(l) {
		if matches(d) {
			return d, true
		}
	}
	return Damage{}, false
}

// Explain describes why the range has not been repaired.
func (v Verdict) Explain() string {
	switch {
	case v.State == Unrecoverable && v.incompatible:
		return "every replica is corrupt, and the copies of offsets " + describe(v.Lost) + " may revive deleted keys"
	case v.State == Unrecoverable:
		return "no intact copy of offsets " + describe(v.Lost) + " exists"
	case v.State == Waiting && len(v.Lost) > 0:
		return fmt.Sprintf("the repair waits for an intact copy of offsets %s (%s)", describe(v.Lost), v.Reason)
	case v.State == Waiting:
		return "the repair has failed: " + v.Reason
	case v.State == Rebuilding:
		return "the replica must be copied from the leader"
	}
	return "the repair is in progress"
}

// describe lists ranges by their first and last offsets.
func describe(ranges []core.Range) string {
	texts := make([]string, len(ranges))
	for i, r := range ranges {
		texts[i] = fmt.Sprintf("%d-%d", r.From, r.To-1)
	}
	return strings.Join(texts, ", ")
}

// conditionOf returns what the attempt has learned about a source.
func (a *attempt) conditionOf(s Source) core.Condition {
	if c, known := a.conditions[s.Name]; known && a.failures[s.Name] == nil {
		return c
	}
	return core.Unreachable
}

// fallback returns what ends the repair of a range that has no usable version.
func (a *attempt) fallback() core.Fallback {
	var peers []core.Peer
	for _, s := range a.sources {
		peers = append(peers, core.Peer{InSync: s.InSync, Condition: a.conditionOf(s)})
	}
	return core.ChooseFallback(a.leads, a.force, peers)
}

// needsForce reports whether a skip of a patch may be rejected unless it is forced, although all sources respond.
func (a *attempt) needsForce(f *filling) bool {
	if a.log.Partition().Topic == kafka.TransactionsTopic || f.indexLost || f.undecided && f.Compacted() || a.log.Producers().Check() != nil {
		return true
	}
	_, err := a.log.AbortedTransactions(f.patch.Next, a.log.LogEnd())
	return err != nil
}

// verdict returns the verdict for a patch that is not complete. previous is the verdict of the last attempt.
func (a *attempt) verdict(f *filling, previous Verdict) Verdict {
	fallback := a.fallback()
	switch {
	case f.incompatible && previous.State == "" && a.severalRanges: // The repair of another range may reveal a marker that makes the copies usable.
		return Verdict{State: Repairing}
	case f.blocked.Conflict && !a.leads, (f.incompatible || f.blocked.Conflict) && fallback == core.Rebuild:
		return Verdict{State: Rebuilding, leads: a.leads, incompatible: f.incompatible}
	case f.gapsDoubted && !f.blocked.Silent && !a.leads && fallback == core.Rebuild: // The leader may have nothing that an operator could skip.
		return Verdict{State: Rebuilding}
	}
	v := Verdict{State: Unrecoverable, Lost: f.lost, leads: a.leads, needsForce: f.needsForce, incompatible: f.incompatible}
	if f.incompatible {
		v.Lost = []core.Range{{From: f.patch.From, To: f.patch.To}}
	} else if !f.blocked.Conflict {
		v.lostInSync = !f.blocked.SilentInSync && f.To == f.patch.Next
		v.Unreplicated = f.blocked.Unreplicated && f.lost[0].From >= a.log.HighWatermark()
	}
	switch {
	case f.blocked.Silent || f.blocked.Conflict || v.Unreplicated || f.incompatible && fallback == core.Wait:
		v.State, v.Reason = Waiting, a.whyWaiting(f, v.Unreplicated)
	case len(a.sources) > 0 && !slices.Equal(v.Lost, previous.Lost):
		v.State = Repairing // The sources may just have found their own corruption, and a repair can uncover intact batches behind it.
	case f.incompatible && previous.State == Waiting:
		v.State = Repairing // Whatever has ended the wait may also help another replica at its next attempt.
	}
	return v
}

// whyWaiting explains the state Waiting.
func (a *attempt) whyWaiting(f *filling, unreplicated bool) string {
	var reasons []string
	if f.incompatible {
		reasons = append(reasons, "the other copies are in an incompatible state of compaction")
	} else if f.blocked.Conflict {
		reasons = append(reasons, "another replica has other records there")
	}
	for _, s := range a.sources {
		switch {
		case a.failures[s.Name] != nil:
			reasons = append(reasons, fmt.Sprintf("%s: %v", s.Name, a.failures[s.Name]))
		case !f.incompatible && !f.blocked.Conflict:
		case a.conditionOf(s).MayBeSound():
			reasons = append(reasons, s.Name+" is not in sync")
		default:
			reasons = append(reasons, s.Name+" is corrupt too")
		}
	}
	if unreplicated {
		reasons = append(reasons, "they are not committed, so another leader can replace them")
	}
	return strings.Join(append(reasons, f.reasons...), "; ")
}

// record stores and logs the result of an attempt, and reports whether it was the first one for the segment.
func (r *Repairer) record(key segmentKey, a *attempt, fillings []*filling, committed bool, failure error) (first bool) {
	now, tp := r.cfg.Clock.Now(), key.log.Partition()
	log := r.cfg.Log.With("partition", tp, "segment", key.base)
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.segments[key]
	if first = p == nil; first {
		p = new(progress)
		r.segments[key] = p
		r.counts.Found++
	}
	r.counts.FetchedBytes += a.fetched
	verdicts := map[kafka.Offset]Verdict{}
	for _, f := range fillings {
		for _, s := range f.skipped {
			r.counts.SkippedOffsets += int64(s.To - s.From)
			log.Warn("skipped corrupt records at the request of an operator", "first_offset", s.From, "last_offset", s.To-1)
		}
		if !f.patch.Complete() {
			verdicts[f.patch.Next] = a.verdict(f, p.verdicts[f.patch.Next])
		} else if len(f.skipped) == 0 {
			r.counts.Repaired++
			r.repaired.add(tp, now)
			log.Info("repaired corrupt records", "first_offset", f.patch.From, "last_offset", f.patch.To-1, "bytes", f.patch.Size)
		}
	}
	for _, c := range key.log.Corruptions().All() {
		if failure != nil && c.Segment == key.base {
			verdicts[c.From] = Verdict{State: Waiting, Reason: failure.Error()}
		}
	}
	for at, v := range verdicts {
		if v.State != p.verdicts[at].State && v.State != Repairing {
			log.Warn("cannot repair corrupt records, will retry", "offset", at, "reason", v.Explain())
		}
	}
	switch p.verdicts = verdicts; {
	case len(verdicts) == 0:
		delete(r.segments, key)
	case committed:
		p.failures, p.retryAt = 0, now
	default:
		p.failures++
		pause := backoff.Schedule{Initial: scanInterval / 2, Max: maxBackoff}.Delay(p.failures)
		p.retryAt = now.Add(max(pause, time.Duration(a.fetched/retryBytesPerSecond)*time.Second))
	}
	return first
}
