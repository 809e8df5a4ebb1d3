package replica

import (
	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Replicas exchange their deletion.Note in fetches. This file has the leader's side. The follower's side is in core.Follower.

// readForReplica is readLog for a follower or a repair copy, which also exchange notes with the leader. The caller must hold role.
func (p *Partition) readForReplica(l *storage.Log, o *FetchOptions, in *FetchPartition, maxBytes int, minOne bool) (FetchResult, error) {
	before := l.Deletions().Note().Purge
	r, err := p.readLog(o, in, maxBytes, minOne)
	if err != nil && errcode.CodeOf(err) != errcode.OffsetOutOfRange || r.Diverging.Epoch != kafka.NoEpoch {
		return r, err
	}
	r.SparseEnd = l.Gaps().SparseEnd() // It rises before a gap can be read.
	var lesson deletion.Lesson
	if err == nil && in.Offset < r.HighWatermark && in.MaxBytes > 0 { // A replica that accepts no records is not catching up.
		l.Deletions().RecordLaggingFetch(in.Offset, p.owner.nowMs())
	}
	if !o.isFollower() {
		p.allowSkip(r.HighWatermark)
	} else if in.Offset < r.LogStart {
		p.allowSkip(r.LogStart)
	}
	if err == nil && in.Note != nil && o.isFollower() {
		if lesson, err = p.learnAsLeader(l, *in.Note); err != nil {
			return r, err
		}
	}
	if note := l.Deletions().Note().Reply(before, lesson); note.LeaderSends(in.Offset, in.LogStart, in.Note != nil) {
		if in.Note != nil && in.Note.Compaction.Awaits(note.Compaction, in.Offset) {
			note.Awaited = in.Note.Compaction.PresenceIn(l.Epochs().End(in.Note.Compaction.Epoch))
		}
		r.Note = new(note)
	}
	return r, err
}

// allowSkip tells the leader core that a repair copy has fetched, or that a follower must restart its log.
func (p *Partition) allowSkip(to kafka.Offset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader != nil {
		p.leader.AllowSkip(to)
	}
}

// learnAsLeader applies a follower's note. The caller must hold role.
func (p *Partition) learnAsLeader(l *storage.Log, note deletion.Note) (deletion.Lesson, error) {
	before := l.Deletions().ProvenStart()
	lesson, err := l.Deletions().Learn(note, deletion.FromFollower)
	if l.Deletions().ProvenStart() != before {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.changed() // The other followers need the proof too.
	}
	return lesson, err
}

// settleStart ends the doubt about a leader's log start offset if no replica has earlier records.
func (p *Partition) settleStart() {
	if l := p.Log(); l == nil || !l.Deletions().Note().InDoubt() && l.Deletions().PrefixGap() == deletion.NoGap {
		return
	}
	p.role.RLock()
	defer p.role.RUnlock()
	p.mu.Lock()
	l, lowest := p.Log(), kafka.NoOffset
	if p.leader != nil && p.gone == nil {
		lowest = p.leader.LowestStart(l.LogStart())
	}
	p.mu.Unlock()
	_ = l.Deletions().Settle(lowest) // A failure takes the log offline and is reported there.
}
