package logdirs

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"kvorum/broker/storage"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
)

// untieredCheck returns storage.Options.ConfirmUntiered for the logs of a topic. It reads the config again, because a log that is being recovered or has
// no owner yet still has the config with which it was opened.
func (d *Dirs) untieredCheck(topic string) func() bool {
	if d.o.ConfigCurrent == nil {
		return nil
	}
	return func() bool {
		if !d.o.ConfigCurrent() {
			return false
		}
		c := d.o.Config(topic)
		return !c.Tiered && !c.TieringUnavailable
	}
}

// reconcileTiering waits until the configs are up to date, and then applies them to the logs whose topics stopped being tiered while the broker was down.
func (d *Dirs) reconcileTiering(ctx context.Context) {
	if d.o.ConfigCurrent == nil {
		return
	}
	ctx, done := context.WithCancel(ctx)
	defer done()
	d.every(ctx, d.o.Times.Probe, d.o.Times.Probe, func() {
		if !d.o.ConfigCurrent() {
			return
		}
		for _, e := range d.listAll(nil) {
			if l := e.log.Load(); l != nil && l.MayBeTiered() {
				l.ReconcileTiering()
			}
		}
		done()
	})
}

// TieringProblems reports the replicas that lack their earliest records because their topic is no longer tiered. It also works on a broker without
// tiered storage.
func (d *Dirs) TieringProblems() (all []problem.Problem) {
	for _, e := range d.list(func(e *logEntry) bool { l := e.log.Load(); return l != nil && l.LacksPrefix() }) {
		switch l := e.log.Load(); {
		case l == nil:
		case l.HasUnreadablePrefix():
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
		Kind: problem.RemoteReplicaIncomplete, Warning: true, Partitions: []string{p.String()},
		Summary: fmt.Sprintf("tiered storage is disabled for topic %s, and a follower of %s has not yet copied the records before offset %d", p.Topic, p, localStart),
		Impact:  "if that follower becomes the leader, all replicas delete those records",
		Remedy: "do not stop the leader or move the leadership until this warning ends; " +
			"if it persists, check the broker's log, its free disk space, and that its principal may READ the topic",
	}
}

// copiedShortfall returns how many bytes of copied segments to delete from a disk. Deletion starts at twice the free space that producers need, so that it
// is ahead of them.
func copiedShortfall(s diskspace.Status) int64 { return 2*s.NeedFree - s.Free }

// evictCopied frees space on the disks that are nearly full. It deletes local segments that are in remote storage, regardless of local retention and
// file.delete.delay.ms.
func (d *Dirs) evictCopied() {
	for _, dir := range d.dirs {
		if dir.disk != nil && dir.offline() == nil && copiedShortfall(dir.disk.Status()) > 0 {
			d.evictCopiedFrom(dir.disk)
		}
	}
}

// copiedSegment is the first segment of a log, which is also in remote storage.
type copiedSegment struct {
	parent          *directory
	log             *storage.Log
	writtenMs, size int64
}

// evictCopiedFrom deletes the copied segments of all logs on a disk, oldest first, until the disk has enough free space.
func (d *Dirs) evictCopiedFrom(disk *diskspace.Disk) {
	var queue []copiedSegment // sorted by writtenMs
	enqueue := func(parent *directory, l *storage.Log) {
		if writtenMs, size, ok := l.OldestCopied(); ok {
			i, _ := slices.BinarySearchFunc(queue, writtenMs, func(s copiedSegment, ms int64) int { return cmp.Compare(s.writtenMs, ms) })
			queue = slices.Insert(queue, i, copiedSegment{parent, l, writtenMs, size})
		}
	}
	for _, e := range d.list(func(e *logEntry) bool { l := e.log.Load(); return e.parent.disk == disk && l != nil && l.MayBeTiered() }) {
		if l := e.log.Load(); l != nil {
			enqueue(e.parent, l)
		}
	}
	if len(queue) == 0 {
		return
	}
	var segments, freed int64
	for missing := copiedShortfall(disk.Refresh()); freed < missing && len(queue) > 0; {
		s := queue[0]
		queue = queue[1:]
		paths, err := s.log.DeleteOldestCopied()
		d.scheduleFileDeletes(s.parent, paths, 0)
		if err == nil && len(paths) > 0 { // logFailed handles an error.
			segments, freed = segments+1, freed+s.size
			enqueue(s.parent, s.log)
		}
	}
	if segments > 0 {
		d.runPendingDeletes()
		d.o.Logger.Info("deleted local copies of remote segments to free disk space", "path", disk.Refresh().Directory, "segments", segments, "bytes", freed)
	}
}
