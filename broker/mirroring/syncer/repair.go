package syncer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"kvorum/broker/internal/rpc"
	"kvorum/broker/storage"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/mirror"
)

const (
	// repairInterval is how often a broker looks for replicas to repair.
	repairInterval = 2 * time.Second
	// repairBackoff is the pause after a repair that may have read much of the source in vain.
	repairBackoff = time.Minute
)

// repair is the task of dropping the records that the source lacks from one replica that has missed tombstones.
type repair struct {
	mirror.RepairedReplica
	name  kafka.TopicPartition
	topic mirror.Topic
	// done is true if the replica is repaired already, and only the report is missing.
	done bool
}

// repairReplicas repairs this broker's replicas one at a time, until ctx is done. Unlike the other work of a Syncer, it does not depend on the coordinator.
func (s *Syncer) repairReplicas(ctx context.Context) {
	var entries statetable.Contents[statetable.Partition, mirror.Partition]
	failedAt := map[statetable.Partition]time.Time{}
	for clock.Sleep(ctx, repairInterval) {
		entries, _ = mirrorstate.Partitions.Read(s.cfg.Images.Load(), entries)
		maps.DeleteFunc(failedAt, func(_ statetable.Partition, at time.Time) bool { return time.Since(at) > repairBackoff })
		for _, e := range entries.Entries {
			if e.Value.Suspect == nil || !failedAt[e.Key].IsZero() {
				continue
			}
			r, due := s.view().repairOf(s.cfg.Self, e.Key)
			if !due {
				continue
			}
			if err := s.repair(ctx, r); err != nil && !errors.Is(err, storage.ErrNotStable) && !errors.Is(err, storage.ErrRewriteAborted) && ctx.Err() == nil {
				failedAt[e.Key] = time.Now()
				s.cfg.Log.Warn("cannot repair a replica that may have missed tombstones", "mirror", r.topic.Mirror, "partition", r.name, "error", err)
			}
		}
	}
}

// repairOf returns the repair of a broker's replica, and whether it is due. The followers wait for the leader, because they may have to copy its log.
func (v view) repairOf(self kafka.BrokerID, key statetable.Partition) (r repair, due bool) {
	entry, _ := mirrorstate.Partitions.Get(v.image, key)
	s, p, topic := entry.Suspect, v.image.Partition(key.Topic, key.Partition), v.state.Topics[key.Topic]
	if s == nil || !s.Repairable || p == nil || topic.Phase != mirror.Mirroring || topic.Paused || v.state.Mirrors[topic.Mirror].Paused {
		return repair{}, false
	}
	r = repair{topic: topic, name: kafka.TopicPartition{Topic: v.image.Topic(key.Topic).Name, Partition: key.Partition}, done: slices.Contains(s.Repaired, self)}
	r.RepairedReplica = mirror.RepairedReplica{TopicID: key.Topic, Partition: key.Partition, Broker: self, EndOffset: s.EndOffset}
	if r.done { // A reassignment can remove the last replica that the suspicion waits for.
		return r, p.Leader == self && !slices.ContainsFunc(p.Replicas, func(id kafka.BrokerID) bool { return !slices.Contains(s.Repaired, id) })
	}
	return r, slices.Contains(p.Replicas, self) && (p.Leader == self || slices.Contains(s.Repaired, p.Leader)) && !topic.SourceID.IsZero()
}

func (s *Syncer) repair(ctx context.Context, r repair) error {
	if !r.done {
		l, err := s.cfg.Replica(r.name)
		if err != nil {
			return err
		}
		if l == nil || l.TopicID() != r.TopicID || l.LastStable() < r.EndOffset {
			return storage.ErrNotStable
		}
		source := s.newSourceLog(r, l)
		defer source.close()
		if err := source.checkCompaction(ctx); err != nil {
			return err
		}
		if err := s.cfg.CompactLike(ctx, l, source.reference(ctx), r.EndOffset); err != nil {
			return err
		}
		s.cfg.Log.Info("repaired a replica that may have missed tombstones", "mirror", r.topic.Mirror, "partition", r.name, "end", int64(r.EndOffset))
	}
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	report := mirror.Report{Mirror: r.topic.Mirror, Repaired: []mirror.RepairedReplica{r.RepairedReplica}}
	if _, err := rpc.ReportMirror(ctx, s.cfg.Controller, report); err != nil {
		return fmt.Errorf("report the repair to the controller: %w", err)
	}
	return s.cfg.Confirm(ctx)
}
