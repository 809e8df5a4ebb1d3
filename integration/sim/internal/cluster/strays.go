package cluster

import (
	"fmt"
	"slices"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/broker/storage/setaside"
	"kvorum/internal/kafka"
)

// This file is the shell that removes the logs of reassigned replicas in runs with deletions. It repeats the steps of broker/strays/superseded.go, but reads
// the leader's state in one step.

// departure describes a replica that a reassignment removes.
func (p *Replica) departure() deletion.Departure {
	if p.state == nil { // The broker has just started.
		return deletion.Departure{Lagging: true}
	}
	confirmedMs, _ := p.Broker.monitor.lease.ConfirmedMs()
	return deletion.Departure{
		Lagging:       !slices.Contains(p.state.ISR, p.Broker.ID),
		CatchingUp:    slices.Contains(p.state.Adding, p.Broker.ID) && p.follower != nil && p.follower.CatchingUp(),
		CaughtUp:      slices.Contains(p.state.Adding, p.Broker.ID) && slices.Contains(p.state.ISR, p.Broker.ID),
		UnconfirmedMs: p.w.Now - confirmedMs,
		Claimed:       p.Log.Deletions().Claimed() || p.follower != nil && p.follower.RetainsMore(p.Log.LogStart()),
	}
}

// releaseLog turns the closed log of a reassigned replica into a stray, unless it may be deleted immediately.
func (b *Broker) releaseLog(name kafka.TopicPartition, id kafka.TopicID, departure deletion.Departure) {
	c := b.checkpoints[name]
	a := &storage.SetAside{
		Topic: name.Topic, Partition: name.Partition, StartOffset: c.start, HighWatermark: c.highWatermark, Path: "/" + name.String(),
		Stray: &storage.StrayDetails{Stray: deletion.Stray{Reason: deletion.StrayUnassigned}},
	}
	must(setaside.InspectStray(b.fs, a))
	b.w.Tracef("broker %d loses its replica of %s (offsets %d to %d): %+v", b.ID, name, a.StartOffset, a.EndOffset, departure)
	b.w.deletions.leftBelow[name] = max(b.w.deletions.leftBelow[name], a.EndOffset)
	if departure.MayDelete() {
		// The guarantee does not cover a replica that cannot know.
		if departure.Lagging && !departure.CatchingUp || departure.Claimed || departure.UnconfirmedMs > 5000 {
			b.auditRemoval(a)
		}
		return
	}
	b.w.Event("reassigned log kept as a stray")
	path := fmt.Sprintf("%s.%d-stray", a.Path, b.w.Step)
	must(b.fs.Rename(a.Path, path))
	a.Path, a.TopicID, b.strays = path, id, append(b.strays, a)
}

// selectStrays returns the removals of the strays whose records the partition's leader has committed.
func (b *Broker) selectStrays() (removals []func(deletion.Permit)) {
	for _, a := range b.strays {
		name := a.TopicPartition()
		state := PartitionIn(b.Image(), name)
		if state == nil || state.Leader == kafka.NoLeader {
			continue
		}
		host := b.w.Brokers[state.Leader]
		leader := host.Replica(name)
		if !host.Running() || leader == nil || leader.Leader == nil || leader.Epoch != state.LeaderEpoch {
			continue
		}
		reported := deletion.LeaderLog{HighWatermark: leader.Log.HighWatermark(), Start: leader.Log.LogStart()}
		reported.EpochEnd.Epoch, reported.EpochEnd.Offset = leader.Log.Epochs().End(a.Stray.LastEpoch)
		assignment := deletion.Assignment{LeaderEpoch: state.LeaderEpoch, Complete: !state.Reassigning() && len(state.ISR) == len(state.Replicas)}
		var prefix *deletion.StrayPrefix
		switch deletion.JudgeSupersededStray(a.Stray.Stray, a.StartOffset, a.EndOffset, assignment, reported) {
		case deletion.KeepUniqueStray:
			a.Stray.Unique = true
			continue
		case deletion.RemoveStrayIfExpired:
			if prefix = b.measurePrefix(a, leader.Log); prefix == nil {
				a.Stray.Readable = false
				continue
			}
		case deletion.RemoveStray:
		default:
			continue
		}
		removals = append(removals, func(permit deletion.Permit) {
			policy := b.logConfigOf(sourceIn(b.Image(), name.Topic)).Retention()
			if !permit.Confirmed || PartitionIn(b.Image(), name).PartitionEpoch != state.PartitionEpoch {
				return
			}
			if prefix == nil || prefix.Expired(policy, permit.NowMs) {
				b.removeStray(a)
			}
		})
	}
	return removals
}

// measurePrefix describes the records of a stray that precede its leader's log. It returns nil if a power loss has made them unreadable.
func (b *Broker) measurePrefix(a *storage.SetAside, leader *storage.Log) *deletion.StrayPrefix {
	end := min(leader.LogStart(), a.EndOffset)
	prefix, err := setaside.MeasureStrayPrefix(b.fs, a.Path, end)
	if err != nil {
		return nil
	}
	size, err := leader.VisibleSize()
	must(err)
	prefix.LaterBytes, prefix.Requested = max(prefix.LaterBytes, size), leader.Deletions().Note().Requested.Offset >= end
	return &prefix
}

func (b *Broker) removeStray(a *storage.SetAside) {
	b.w.Tracef("broker %d removes %s (offsets %d to %d)", b.ID, a.Path, a.StartOffset, a.EndOffset)
	b.w.Event("stray removed")
	b.strays = slices.DeleteFunc(b.strays, func(other *storage.SetAside) bool { return other == a })
	b.auditRemoval(a)
	must(b.fs.RemoveAll(a.Path))
}
