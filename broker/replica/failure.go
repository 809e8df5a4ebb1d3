package replica

import (
	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// TopicConfig returns a topic's effective log config in the last published image. It implements logdirs.Options.Config. Before the first image no
// topic config is known, so deletion and compaction are disabled, because the defaults could remove records that the topic retains.
func (ps *Partitions) TopicConfig(topic string) storage.LogConfig {
	im := ps.image.Load()
	set := ps.lastSettings.Load()
	if set == nil || set.image != im {
		set = ps.newSettings(im)
		ps.lastSettings.Store(set)
	}
	config := set.of(topic).log
	if im.At().Offset == kafka.NoOffset {
		config.Delete, config.Compact = false, false
	}
	return config
}

// DirectoryFailed permanently takes the partitions of a log directory offline. New and waiting requests fail with KAFKA_STORAGE_ERROR. It implements
// logdirs.Events.Failed. The controllers move the leaderships away when the broker's heartbeat reports the directory.
func (ps *Partitions) DirectoryFailed(dir kafka.DirectoryID) {
	for _, p := range ps.Hosted() {
		if where, ok := ps.dirs.DirectoryOf(p.name); ok && where == dir {
			p.end(errcode.KafkaStorageError.Err())
			if now, _ := ps.dirs.DirectoryOf(p.name); now != dir { // A swap has just finished, but the controllers must still learn that the replica is offline.
				ps.dirAssignments.assign(p, dir)
			}
			ps.losses.remove(p)
		}
	}
}

// CheckOnline returns KAFKA_STORAGE_ERROR if the log could not be opened or has failed.
func (p *Partition) CheckOnline() error {
	online := func() bool { l := p.Log(); return l != nil && l.Err() == nil }
	if online() {
		return nil
	}
	p.role.RLock() // A move between log directories takes the old log offline before it switches to the new one.
	defer p.role.RUnlock()
	if online() {
		return nil
	}
	return errcode.New(errcode.KafkaStorageError, "the log of partition %s is offline", p.name)
}

// Reopened replaces the log of a partition that was offline because its disk was full. It implements logdirs.Events.Reopened. A leader continues
// from the log end offset on disk in a new leader generation, so requests that wait for records that were never written fail. A partition whose log
// could not be opened before takes the role that the image assigns.
func (ps *Partitions) Reopened(l *storage.Log) {
	p := ps.known(l.Partition())
	if p == nil || p.topicID != l.TopicID() {
		return
	}
	p.openMu.Lock() // a concurrent open of the partition may hold the old log
	defer p.openMu.Unlock()
	if p.Log() == nil {
		ps.retryOpen(p)
		return
	}
	p.role.Lock()
	defer p.role.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.switchLog(l)
	if p.leader == nil || p.gone != nil {
		return
	}
	im := ps.image.Load()
	a := p.assignmentIn(im)
	if a.state == nil {
		return // the next Publish removes the partition
	}
	if a.state.LeaderEpoch == p.epoch {
		l.AssignEpochStart(p.epoch, l.LogEnd()) // Recovery cannot restore an epoch that has no records.
		p.begin(ps.coreState(a, im, ps.newSettings(im).of(p.name.Topic).minISR), l.LogEnd())
	} else {
		p.leader = nil // Publish is about to apply the new epoch, in which another broker may lead.
	}
	p.wakeAll()
}

// begin creates a new leader core. The caller must hold mu.
func (p *Partition) begin(s core.State, end kafka.Offset) {
	l, effects := core.NewLeader(core.LeaderOptions{
		Self: p.owner.self, LagMaxMs: p.owner.lagMaxMs, SlowFollowerMs: p.owner.slowFollowerMs, State: s, End: end,
		HighWatermark: p.Log().HighWatermark(), Proposed: p.owner.journal.adopt(p, s), NowMs: p.owner.nowMs(),
	})
	p.leader = l
	p.leaderGen++
	p.traffic.Lead(p.owner.nowMs())
	p.applyEffects(effects)
}
