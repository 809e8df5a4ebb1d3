package replica

import (
	"fmt"
	"slices"
	"sync"

	"kvorum/broker/replica/follower"
	"kvorum/broker/replica/rebuild"
	"kvorum/broker/storage"
	"kvorum/broker/storage/logdirs"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// TruncationGuard returns the set-aside records of this broker.
func (ps *Partitions) TruncationGuard() *rebuild.TruncationGuard { return ps.truncationGuard }

// AlterLogDir moves a replica to the log directory at path while the replica keeps serving (ReplicaManager.alterReplicaLogDirs in Apache Kafka). It
// returns once the move has started. It cancels any move to a different directory, and a move to the replica's current directory does nothing else.
//
// The errors are INVALID_TOPIC_EXCEPTION if the name is too long (logdirs.CanMove), LOG_DIR_NOT_FOUND, KAFKA_STORAGE_ERROR, INVALID_REPLICA_ASSIGNMENT
// if the directory is cordoned, REPLICA_NOT_AVAILABLE if this broker has no replica of the partition, and UNKNOWN_TOPIC_OR_PARTITION. After the last
// two, the directory is remembered in case the replica is created later.
func (ps *Partitions) AlterLogDir(tp kafka.TopicPartition, path string) error {
	if err := logdirs.CanMove(tp); err != nil {
		return err
	}
	to, err := ps.dirs.DirectoryAt(path)
	if err != nil {
		return err
	}
	if slices.Contains(ps.dirs.Cordoned(), to) {
		return errcode.New(errcode.InvalidReplicaAssignment, "log directory %s is cordoned; choose another one or remove it from cordoned.log.dirs", path)
	}
	p, err := ps.Lookup(tp)
	switch errcode.CodeOf(err) {
	case errcode.None:
		if err := p.rebuild.MoveTo(to); err != nil {
			return ps.failed(p, err)
		}
		return nil
	case errcode.NotLeaderOrFollower:
		err = errcode.New(errcode.ReplicaNotAvailable, "%v", err)
	case errcode.UnknownTopicOrPartition:
	default:
		return err
	}
	if !ps.dirs.Prefer(tp, to) {
		return fmt.Errorf("%w; the preferred log directory was not saved because too many are already pending", err)
	}
	return err
}

// rebuildable implements rebuild.Partition. It is a separate type so that the users of a Partition cannot acquire its locks or replace its log.
type rebuildable struct{ *Partition }

func (p rebuildable) Role() *sync.RWMutex   { return &p.role }
func (p rebuildable) Reopen(l *storage.Log) { p.owner.Reopened(l) }
func (p rebuildable) AssignDirectory(id kafka.DirectoryID) {
	p.owner.dirAssignments.assign(p.Partition, id)
}
func (p rebuildable) ReadJournal(dir string) { p.owner.journal.read(dir) }
func (p rebuildable) CopyJournal(dir string) error {
	return p.owner.journal.copyEntry(p.Partition, dir)
}
func (p rebuildable) TierOf(l *storage.Log) follower.Tier { return p.tierOf(l) }

func (p rebuildable) State() rebuild.State {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := rebuild.State{
		Epoch: p.epoch, Leads: p.leader != nil, Fault: p.gone, Unopenable: p.Log() == nil && errcode.CodeOf(p.gone) == errcode.KafkaStorageError,
		Starting: p.cold.Load() != nil || p.owner.unconfirmed.Load(),
	}
	if f := p.follower; f != nil {
		s.Stale, s.Matched, s.LeaderReportsLosses = f.Stale(), f.Matched(), f.LeaderReportsLosses()
	}
	return s
}

func (p rebuildable) SwitchLog(l *storage.Log, repaired bool) {
	p.mu.Lock()
	if p.leader != nil {
		l.AssignEpochStart(p.epoch, l.LogEnd()) // in case the epoch has no records yet
	}
	p.switchLog(l)
	p.flushed() // The new log has completed a flush that was due on the old one.
	if repaired && p.follower != nil {
		p.follower.Rebuilt()
	}
	p.mu.Unlock()
	if repaired {
		p.owner.fetchers.Wake(p.Partition)
	}
}
