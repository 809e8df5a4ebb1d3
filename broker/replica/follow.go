package replica

import (
	stderrors "errors"
	"slices"

	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errors"
)

// question is what a fetcher asks for of one partition.
type question struct {
	core.Ask
	logStart kafka.Offset
	full     bool // there is no room for records
}

// position is where the log ends.
func (p *Partition) position() core.Position { return positionOf(p.Log()) }

func positionOf(l *storage.Log) core.Position {
	return core.Position{End: l.LogEnd(), HighWatermark: l.HighWatermark(), LastEpoch: l.LatestEpoch()}
}

// asks says what this follower wants of its leader next; false: nothing until the
// image has moved on, because the partition is led here or by nobody, is gone, or
// its leader knows a newer epoch.
func (p *Partition) asks() (question, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.follower == nil || p.gone != nil {
		return question{}, false
	}
	ask, ok := p.follower.Ask(p.position())
	return question{Ask: ask, logStart: p.Log().LogStart(), full: !p.Log().RoomFor(storage.Followers, 0)}, ok
}

// take does with its log what an answer to an Ask asks for. records may be cut
// short, and are the caller's again when it returns: by then they are in the
// file system's cache, and the next Ask tells the leader so. false: the answer is
// to an older question and nothing was done. The error is a wire error.
func (p *Partition) take(asked core.Ask, a core.Answer, records []byte) (bool, error) {
	// A cut waits for every reader of the log; an append does not.
	if a.OutOfRange || a.Diverging.Epoch != kafka.NoEpoch {
		// A copy can take long, so it is made before the role lock is taken. Only this fetcher changes the log during
		// the epoch, and the second decision below rejects the response if the epoch has changed meanwhile.
		deed, ok := p.decide(asked, a)
		if !ok {
			return false, nil
		}
		if err := p.owner.backstop.preserveFollower(p, asked.LeaderEpoch, deed); err != nil {
			return true, errors.New(errors.KafkaStorageError, "%v", err)
		}
		p.role.Lock()
		defer p.role.Unlock()
	} else {
		p.role.RLock()
		defer p.role.RUnlock()
	}
	deed, ok := p.decide(asked, a)
	if !ok {
		return false, nil
	}
	if err := p.do(deed, records); err != nil {
		return true, p.owner.failed(p, err)
	}
	return true, nil
}

// decide asks the follower core what to do with a fetch response.
func (p *Partition) decide(asked core.Ask, a core.Answer) (core.Deed, bool) {
	state := p.owner.image.Load().Partition(p.topicID, p.name.Partition)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.follower == nil || p.gone != nil {
		return core.Deed{}, false
	}
	if state != nil {
		p.follower.Observe(state.LeaderEpoch, state.Leader, slices.Contains(state.ISR, p.owner.self))
	}
	return p.follower.Take(asked, a, p.position(), p.epochEnd)
}

func (p *Partition) epochEnd(epoch kafka.LeaderEpoch) kafka.EpochOffset {
	return epochEndsOf(p.Log())(epoch)
}

func epochEndsOf(l *storage.Log) core.EpochEnd {
	return func(epoch kafka.LeaderEpoch) kafka.EpochOffset {
		found, end := l.EpochEnd(epoch)
		return kafka.EpochOffset{Epoch: found, Offset: end}
	}
}

// do carries out what the core decided; role is held.
func (p *Partition) do(d core.Deed, records []byte) error {
	l := p.Log()
	before := l.LogEnd()
	if err := change(l, d, records, p.owner.clock.Now().UnixMilli()); err != nil {
		return err
	}
	if d.Restart || d.Truncate {
		p.owner.moves.cut(p)
		p.owner.logger.Info("follower cut its log to agree with its leader", "partition", p.name, "from", before, "to", l.LogEnd())
	}
	p.grown(len(records), d.HighWatermark, d.Restart || d.Truncate)
	if d.LogStart > l.LogStart() && d.LogStart <= l.HighWatermark() {
		_, err := l.DeleteRecordsTo(d.LogStart)
		return err
	}
	return nil
}

// change cuts a log or appends to it.
func change(l *storage.Log, d core.Deed, records []byte, nowMs int64) error {
	switch {
	case d.Restart:
		return l.TruncateFullyAndStartAt(d.To)
	case d.Truncate:
		return l.TruncateTo(d.To)
	case d.Append:
		return appendTo(l, whole(records, d.UpToEpoch), nowMs)
	default:
		return nil
	}
}

// appendTo appends what a leader sent. Its first batch may begin before an
// empty log does, which begins inside that batch where the leader's log begins:
// then the log begins with the batch, and the leader's log start follows
// (Partition.doAppendRecordsToFollowerOrFutureReplica).
func appendTo(l *storage.Log, records []byte, nowMs int64) error {
	if v, _, err := batch.Next(records); err == nil && v.BaseOffset() < l.LogEnd() && v.EndOffset() > l.LogEnd() &&
		l.LogStart() == l.LogEnd() {
		if err := l.TruncateFullyAndStartAt(v.BaseOffset()); err != nil {
			return err
		}
	}
	for len(records) > 0 {
		n := within(records, int(l.Config().SegmentBytes))
		if _, err := l.AppendFollower(records[:n], nowMs); err != nil {
			return err
		}
		records = records[n:]
	}
	return nil
}

// within is the length of the first batches that have at most so many bytes
// together, of one batch at least: an append goes into one segment, and segments
// here may have become smaller than those of the leader.
func within(records []byte, most int) int {
	if len(records) <= most {
		return len(records)
	}
	n := 0
	for rest := records; ; {
		v, after, err := batch.Next(rest)
		if err != nil {
			return len(records) // the append says what is wrong
		}
		if n > 0 && n+v.Size() > most {
			return n
		}
		n, rest = n+v.Size(), after
	}
}

// grown tells who reads from this follower that there is more. The high watermark
// goes back only with the log.
func (p *Partition) grown(bytes int, highWatermark kafka.Offset, cut bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unseen += int64(bytes)
	if highWatermark > p.Log().HighWatermark() || cut {
		p.raise(highWatermark)
	}
}

// whole is the part of a fetch's records that may be appended: whole batches, for
// a leader cuts its answer at a number of bytes, and of leader epochs up to one
// (core.Deed.UpToEpoch).
func whole(records []byte, upTo kafka.LeaderEpoch) []byte {
	for rest := records; ; {
		v, after, err := batch.Next(rest)
		switch {
		case err != nil && !stderrors.Is(err, batch.ErrShort):
			return records // it is damaged, and the append says how
		case err != nil || v.Epoch() > upTo:
			return records[:len(records)-len(rest)]
		}
		rest = after
	}
}
