package remote

import (
	"context"
	"errors"
	"time"

	"kvorum/broker/remote/core"
	"kvorum/broker/remote/tasks"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
)

// sweepInterval is the longest time between two searches for the segments of deleted topics.
const sweepInterval = 5 * time.Second

// leftover is a partition that has remote segments but whose topic is not in the metadata.
type leftover struct {
	core.Partition
	// first is true if this broker leads the partition's metadata partition, and is therefore the first to delete the segments.
	first bool
}

// sweep deletes the segments of deleted topics after their restore window, and retries until they are gone.
func (s *Service) sweep(ctx context.Context) {
	defer s.deleted.update(func(core.DeletedTopics) {}) // saves the remaining windows
	var cursors map[core.Partition]tasks.DeletionCursor // only of the partitions whose last attempt failed
	for clock.Sleep(ctx, min(s.cfg.Interval, sweepInterval)) {
		leftovers := s.leftovers()
		absent := map[kafka.TopicID]bool{}
		for _, l := range leftovers {
			absent[l.TopicID] = true
		}
		s.deleted.advance(absent)
		var result sweepResult
		previous := cursors
		cursors = map[core.Partition]tasks.DeletionCursor{}
		for _, l := range leftovers {
			cursor := previous[l.Partition]
			if s.deleted.verdict(l.TopicID, l.first) == core.Report && s.cfg.Confirmed() {
				result.unknown = append(result.unknown, l.Partition)
			} else if err := s.sweepPartition(ctx, l, &cursor); err != nil && ctx.Err() == nil {
				s.cfg.Logger.Warn("cannot delete the remote segments of a deleted topic yet", "partition", l.TopicPartition.String(), "error", err)
				result.failed, result.err = append(result.failed, l.Partition), err
				cursors[l.Partition] = cursor
			}
		}
		s.report.swept.Store(&result)
	}
}

func (s *Service) leftovers() (all []leftover) {
	im := s.cfg.Image()
	topic := im.TopicByName(kafka.RemoteMetadataTopic)
	if topic == nil {
		return nil
	}
	for id, metadata := range topic.Partitions() {
		for _, p := range s.cfg.Catalogs.Partitions(id) {
			if im.Topic(p.TopicID) == nil {
				all = append(all, leftover{p, metadata.Leader == s.cfg.Self})
			}
		}
	}
	return all
}

// sweepPartition deletes a partition's segments in batches, for as long as the topic is due and has not been restored.
func (s *Service) sweepPartition(ctx context.Context, l leftover, cursor *tasks.DeletionCursor) error {
	due := func() bool {
		return s.prober.reachable() && s.cfg.Confirmed() && s.deleted.verdict(l.TopicID, l.first) == core.Delete && s.cfg.Image().Topic(l.TopicID) == nil
	}
	if err := s.runner.Sweep(ctx, l.Partition, cursor, due); !errors.Is(err, errCatalogLoading) {
		return err
	}
	return nil
}
