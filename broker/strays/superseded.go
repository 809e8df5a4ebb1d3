package strays

import (
	"context"
	"errors"

	"kvorum/broker/deletion"
	"kvorum/broker/internal/rpc"
	"kvorum/broker/replica"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// candidate is a stray whose partition may have all of its records.
type candidate struct {
	storage.SetAside
	// name is the partition's current name. A topic can be restored under another one.
	name   kafka.TopicPartition
	state  *image.Partition
	leader deletion.LeaderLog
	// prefix is nil unless the leader lacks the stray's first records.
	prefix *deletion.StrayPrefix
}

func complete(p *image.Partition) bool {
	return p.Leader != kafka.NoLeader && len(p.Adding)+len(p.Removing) == 0 && len(p.ISR) == len(p.Replicas)
}

func assignmentOf(p *image.Partition) deletion.Assignment {
	return deletion.Assignment{LeaderEpoch: p.LeaderEpoch, Complete: complete(p)}
}

// collectSuperseded removes the strays whose records the partition's current replicas have.
func (c *Collector) collectSuperseded(ctx context.Context, strays []storage.SetAside) error {
	im := c.cfg.Image()
	byLeader := map[kafka.BrokerID][]*candidate{}
	for _, a := range strays {
		if p := im.Partition(a.TopicID, a.Partition); p != nil && deletion.MayBeSuperseded(a.Stray.Stray, assignmentOf(p)) {
			name := kafka.TopicPartition{Topic: im.Topic(a.TopicID).Name, Partition: a.Partition}
			byLeader[p.Leader] = append(byLeader[p.Leader], &candidate{SetAside: a, name: name, state: p})
		}
	}
	var errs []error
	var redundant []*candidate
	prefixes := map[string]measuredPrefix{}
	for leader, all := range byLeader {
		errs = append(errs, c.queryLeader(ctx, leader, all))
		for _, s := range all {
			switch deletion.JudgeSupersededStray(s.Stray.Stray, s.StartOffset, s.EndOffset, assignmentOf(s.state), s.leader) {
			case deletion.RemoveStray:
				redundant = append(redundant, s)
			case deletion.RemoveStrayIfExpired:
				m, err := c.measurePrefix(ctx, s)
				if errs = append(errs, err); m.expired {
					s.prefix, redundant = &m.StrayPrefix, append(redundant, s)
				}
				prefixes[s.ID] = m
			case deletion.KeepUniqueStray:
				c.cfg.Logger.Warn("keeping a stray log that has records that the leader lacks", "path", s.Path, "id", s.ID)
				errs = append(errs, c.cfg.Dirs.Strays.MarkUnique(s.ID))
			}
		}
	}
	c.prefixes.Store(&prefixes)
	if len(redundant) == 0 {
		return errors.Join(errs...)
	}
	return errors.Join(append(errs, c.confirmed(ctx, func(im *image.Image, nowMs int64) error {
		var ids []string
		for _, s := range redundant {
			if s.prefix != nil && !s.prefix.Expired(c.cfg.Retention(s.name.Topic), nowMs) {
				continue
			}
			if p := im.Partition(s.TopicID, s.Partition); p != nil && p.PartitionEpoch == s.state.PartitionEpoch {
				c.cfg.Logger.Info("removing a stray log whose records are on the partition's replicas", "path", s.Path, "replicas", p.Replicas)
				ids = append(ids, s.ID)
			}
		}
		return c.cfg.Dirs.Strays.Remove(ids...)
	}))...)
}

// queryLeader fills in the leader's state for strays. It uses requests that Apache Kafka serves too. The response identifies a partition by its name, so
// a second stray of the same partition waits for a later pass.
func (c *Collector) queryLeader(ctx context.Context, leader kafka.BrokerID, all []*candidate) error {
	asked, queries := map[kafka.TopicPartition]*candidate{}, map[kafka.TopicPartition]rpc.EpochQuery{}
	for _, s := range all {
		s.leader = deletion.LeaderLog{EpochEnd: kafka.EpochOffset{Epoch: kafka.NoEpoch, Offset: kafka.NoOffset}, HighWatermark: kafka.NoOffset, Start: kafka.NoOffset}
		if asked[s.name] != nil || s.Stray.LastEpoch == kafka.NoEpoch {
			continue
		}
		asked[s.name] = s
		queries[s.name] = rpc.EpochQuery{Current: s.state.LeaderEpoch, Wanted: s.Stray.LastEpoch}
	}
	if len(asked) == 0 {
		return nil
	}
	ends, err := rpc.EpochEnds(ctx, c.sendTo(leader), replica.Consumer, queries)
	if err != nil {
		return err
	}
	var names []kafka.TopicPartition
	for name, end := range ends {
		if end.Err == nil {
			asked[name].leader.EpochEnd = end.EpochOffset
			names = append(names, name)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	offsets, errs := c.cfg.HighWatermarks(ctx, names)
	for i, name := range names {
		if errs[i] == nil {
			asked[name].leader.HighWatermark = offsets[i]
		}
	}
	return c.queryStarts(ctx, leader, asked)
}
