package repair

import (
	"kvorum/broker/repair/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
)

// maxReadBytes limits one range read, unless a single batch is larger.
const maxReadBytes = 1 << 20

// maxInspectedBytes limits what one range read verifies. It is the default size of a response to a follower.
const maxInspectedBytes = 10 << 20

// Serve answers another replica's range read from a local log. The log must not be truncated concurrently.
func (r *Repairer) Serve(l *storage.Log, from kafka.Offset, maxBytes int) (Reply, error) {
	reply, err := r.readRange(l, from, maxBytes)
	reply.Condition = r.conditionOf(l) // The read may have found corruption.
	return reply, err
}

// conditionOf returns what another replica can expect from a local log.
func (r *Repairer) conditionOf(l *storage.Log) core.Condition {
	c := core.Sound
	for _, d := range r.damagesOf(l) {
		if d.State == Repairing || d.State == Waiting && len(d.Lost) == 0 {
			return core.Recovering
		}
		c = core.Stuck
	}
	return c
}

func (r *Repairer) readRange(l *storage.Log, from kafka.Offset, maxBytes int) (reply Reply, err error) {
	switch {
	case from >= l.LogEnd():
		return Reply{Answer: core.Ends}, nil
	case from < l.LocalStart():
		return Reply{Answer: core.Lacks, Next: l.LocalStart()}, nil
	}
	maxBytes = max(maxBytes, 0)
	if _, known := l.Corruptions().At(from); !known {
		if err := l.Corruptions().Inspect(from, int64(min(maxBytes, maxInspectedBytes))); err != nil {
			return reply, err
		}
	}
	if c, corrupt := l.Corruptions().At(from); corrupt {
		return Reply{Answer: core.Lacks, Next: c.To}, nil
	}
	answer, end := core.Intact, l.HighWatermark()
	if from >= end {
		answer, end, maxBytes = core.Uncommitted, l.LogEnd(), 1 // The receiver checks these batches one at a time.
	}
	if gap, ok := l.Gap(); ok {
		end = min(end, gap)
	}
	for _, c := range l.Corruptions().All() {
		if c.From > from && c.To > c.From {
			end = min(end, c.From)
		}
	}
	if from >= end {
		return Reply{Answer: core.Unknown}, nil
	}
	reply = Reply{Answer: answer, Next: end, Compaction: r.compactionOf(l), LastStable: l.LastStable()}
	s, aborted, err := l.ReadCommitted(from, min(maxBytes, maxReadBytes), end, true)
	if reply.Aborted = aborted; err != nil { // The transaction index may be waiting for a repair of this log.
		end = min(end, from+maxReadBytes) // This limits the number of transactions.
		reply.Next = end
		reply.Aborted, _, _ = l.RecordedAborts(from, end)
		reply.AbortsUnknown = true // Any later segment can have the missing entry.
		s, err = l.Read(from, min(maxBytes, maxReadBytes), end, true)
	}
	if err != nil {
		return reply, err
	}
	defer s.Release()
	reply.Records, err = s.AppendTo(nil)
	note := l.Deletions().Note() // Compaction may have run during the read.
	reply.Compaction.Purged, reply.Compaction.Basis = note.Purge.End, note.Compaction
	return reply, err
}

// compactionOf returns how far a local log has been compacted. A log purges only what it has compacted in an earlier round.
func (r *Repairer) compactionOf(l *storage.Log) core.Compaction {
	purged := l.Deletions().Note().Purge.End
	return core.Compaction{Known: true, Cleaned: max(r.cfg.Dirs.Cleaner.Checkpoint(l.Partition()), purged), Purged: purged}
}
