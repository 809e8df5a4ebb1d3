package logdirs

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"kvorum/broker/storage"
	"kvorum/broker/storage/tier"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/periodic"
	"kvorum/internal/problem"
)

// reconcileTiering waits until the configs are up to date, and then applies them to the logs whose topics stopped being tiered while the broker was down.
func (d *Dirs) reconcileTiering(ctx context.Context) {
	if d.o.Metadata == nil {
		return
	}
	for d.pause(ctx, d.o.Times.Probe) {
		if d.o.Metadata.ConfigCurrent() {
			for _, e := range d.listAll(nil) {
				if l := e.log.Load(); l != nil && !l.Tiering().IsLocal() {
					l.Tiering().Reconcile()
				}
			}
			return
		}
	}
}

// TieringProblems reports the replicas that lack their earliest records because their topic is no longer tiered. It also works on a broker without
// tiered storage.
func (d *Dirs) TieringProblems() (all []problem.Problem) {
	for _, e := range d.list(func(e *logEntry) bool { l := e.log.Load(); return l != nil && l.Tiering().State().LacksPrefix() }) {
		switch l := e.log.Load(); {
		case l == nil:
		case l.Tiering().State() == tier.Stranded:
			all = append(all, notTieredProblem(e.partition))
		default:
			all = append(all, incompleteReplicaProblem(e.partition, l.LocalStart()))
		}
	}
	return all
}

// notTieredProblem asks for a decision, because only the operator knows whether the remote records are still needed.
func notTieredProblem(p kafka.TopicPartition) problem.Problem {
	alter := "kvorum topic alter-config " + p.Topic
	return problem.Problem{
		Kind: problem.RemoteTopicNotTiered, Partitions: []string{p.String()},
		Summary: "topic " + p.Topic + " is not tiered, but its earliest records are in remote storage",
		Impact:  "consumers of those records wait, and compaction is suspended, until the topic's retention expires the records",
		Remedy: "to read the records, run `" + alter + " --set remote.storage.enable=true --set cleanup.policy=delete`; " +
			"to delete them permanently, run `" + alter + " --set remote.storage.enable=false --set remote.log.delete.on.disable=true`",
	}
}

func incompleteReplicaProblem(p kafka.TopicPartition, localStart kafka.Offset) problem.Problem {
	return problem.Problem{
		Kind: problem.RemoteReplicaIncomplete, Partitions: []string{p.String()},
		Summary: fmt.Sprintf("tiered storage is disabled for topic %s, and a replica of %s lacks the records before offset %d", p.Topic, p, localStart),
		Impact:  "while that replica is the leader, consumers of those records wait",
		Remedy: "a follower copies the records; if that does not end, check its log, its free disk space, and that its principal may READ the topic; " +
			"if the replica is the leader, start all other replicas and move the leadership to the broker that its log names, " +
			"or delete the records with `kvorum topic trim`",
	}
}

// evictCopiedFrom selects the copied segments of all logs on a disk, oldest first and regardless of local retention, until they would free enough space.
func (r *Retention) evictCopiedFrom(disk *diskspace.Disk) {
	type candidate struct {
		storage.CopiedSegment
		log *storage.Log
	}
	var all []candidate
	for _, e := range r.logs.list(func(e *logEntry) bool {
		l := e.log.Load()
		return e.parent.disk == disk && l != nil && !l.Tiering().IsLocal()
	}) {
		if l := e.log.Load(); l != nil {
			var writtenMs int64
			for _, s := range l.Tiering().Evictable() {
				writtenMs = max(writtenMs, s.WrittenMs) // The segments of one log must remain in order.
				s.WrittenMs = writtenMs
				all = append(all, candidate{s, l})
			}
		}
	}
	if len(all) == 0 {
		return
	}
	slices.SortStableFunc(all, func(a, b candidate) int { return cmp.Compare(a.WrittenMs, b.WrittenMs) })
	for missing := disk.Refresh().Shortfall(); missing > 0 && len(all) > 0; all = all[1:] {
		all[0].log.Tiering().Evict(all[0].End)
		missing -= all[0].Size
	}
}

// DeleteVerified deletes the selected segments of a log whose remote copies the caller has just verified (see storage.Tiering). On a disk that
// is nearly full, it ignores file.delete.delay.ms.
func (r *Retention) DeleteVerified(p kafka.TopicPartition, l *storage.Log, verified kafka.EpochOffset) {
	e := r.logs.entry(p)
	if e == nil || e.log.Load() != l {
		return // The log has been moved or removed.
	}
	full := e.parent.needsSpace()
	paths, err := l.Tiering().DeleteVerified(verified, r.wallMs(), full)
	if len(paths) == 0 || err != nil && l.Err() != nil {
		return // logFailed handles an error.
	}
	periodic.LocalRetention.Done()
	r.o.Logger.Info("deleted local copies of remote segments", "partition", p.String(), "local_start", int64(l.LocalStart()), "disk_full", full)
	if !full {
		r.deleter.addFiles(e.parent, paths, l.Config().FileDeleteDelayMs)
		return
	}
	r.deleter.addFiles(e.parent, paths, 0)
	r.deleter.deleteDue()
	e.parent.disk.Refresh()
}
