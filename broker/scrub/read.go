package scrub

import (
	"context"
	"fmt"
	"slices"

	"kvorum/broker/scrub/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
	"kvorum/protocol/scrubbing"
)

const (
	// stepBytes is the size of one step of a pass. It is small, so that a step delays other I/O only briefly.
	stepBytes = 1 << 20
	// maxCompareBytes limits the reads for one CompareReplica request, and thereby the size of the response.
	maxCompareBytes = 2 * stepBytes
)

// reading is the result of reading a range of a local log.
type reading struct {
	core.Reading
	step core.Step
}

func keyOf(l *storage.Log) core.Key {
	return core.Key{TopicID: l.TopicID(), Partition: l.Partition().Partition}
}

// open returns the current log of a replica. A move or a repair can replace it between two steps.
func (s *Scrubber) open(key core.Key) (*storage.Log, error) {
	t := s.cfg.Image().Topic(key.TopicID)
	if t == nil {
		return nil, errcode.UnknownTopicID.Err()
	}
	p, err := s.cfg.Replicas.Lookup(kafka.TopicPartition{Topic: t.Name, Partition: key.Partition})
	if err != nil {
		return nil, err
	}
	if l := p.Log(); l != nil && p.TopicID() == key.TopicID {
		return l, nil
	}
	return nil, errcode.KafkaStorageError.Err()
}

// isRequested reports whether an operator waits for the scrub of a log.
func (s *Scrubber) isRequested(l *storage.Log) bool {
	r, _ := s.state.get(keyOf(l))
	return r.Requested
}

// read scrubs a range, and stops early after about limit bytes. requested is true if an operator waits for the read.
func (s *Scrubber) read(ctx context.Context, l *storage.Log, want scrubbing.Range, limit int64, requested bool) (reading, error) {
	var batches core.Batches
	r, err := s.scan(ctx, l, want, limit, requested, func(v batch.View) { batches = append(batches, core.BatchOf(v)) })
	r.Batches = batches
	return r, err
}

// scan is like read, but passes the batches to a function.
func (s *Scrubber) scan(ctx context.Context, l *storage.Log, want scrubbing.Range, limit int64, requested bool, each func(batch.View)) (r reading, _ error) {
	committed, end := l.HighWatermark(), l.LogEnd()
	next := max(want.From, l.LocalStart())
	for charged := int64(0); next < min(want.To, end) && charged < limit; {
		from := next
		err := s.throttle.do(ctx, requested, func() (bytes int64, err error) {
			before := l.Corruptions().All() // A repair can complete at any time.
			next, bytes, err = l.Corruptions().Scrub(from, want.To, limit-charged, each)
			for _, c := range slices.Concat(before, l.Corruptions().All()) {
				if known := (scrubbing.Range{From: c.From, To: c.To}); known.Overlaps(want) && !slices.Contains(r.Corrupt, known) {
					r.Corrupt = append(r.Corrupt, known)
				}
			}
			r.step.Bytes, charged = r.step.Bytes+bytes, charged+max(bytes, minCharge)
			s.bytesRead.Add(bytes)
			return bytes, err
		})
		if end = min(end, l.LogEnd()); err == nil && next <= from && from < end {
			err = fmt.Errorf("the log of %s changed during the read at offset %d", l.Partition(), from)
		}
		if err != nil {
			return r, err
		}
	}
	r.Next = min(next, want.To)
	r.step.Read, r.step.LogEnd = scrubbing.Range{From: want.From, To: r.Next}, end
	// Retention and truncation may have removed batches during the read.
	r.Comparable = core.Intersect(r.step.Read, scrubbing.Range{From: l.LocalStart(), To: min(committed, l.HighWatermark())})
	r.CleanedEnd, r.History = s.compaction(l)
	return r, nil
}

func describe(l *storage.Log) core.Log {
	return core.Log{End: l.LogEnd(), CompactedEnd: l.Deletions().Note().Compaction.End, ForeignEnd: l.Deletions().ForeignEnd(), Compact: l.Config().Compact}
}

// compaction returns the offset below which this broker's cleaner may have changed the log, and the replica's current history.
func (s *Scrubber) compaction(l *storage.Log) (cleanedEnd kafka.Offset, _ scrubbing.History) {
	r, _ := s.state.get(keyOf(l))
	if s.cfg.Dirs.Cleaner.Busy(l) {
		cleanedEnd = l.ActiveBase()
	}
	cleanedEnd = max(cleanedEnd, s.cfg.Dirs.Cleaner.Checkpoint(l.Partition()), l.Deletions().Note().Purge.End)
	r.ObserveLog(describe(l), false)
	r.CompactedEnd = max(r.CompactedEnd, cleanedEnd)
	if r.Pass.FutileSearches >= core.MaxFutileSearches {
		cleanedEnd = r.UncompactedFrom()
	}
	return cleanedEnd, r.History
}

// checkInSync returns an error unless this broker and a peer are in the ISR in the leader epoch of a comparison. Other replicas can have records that they
// will truncate.
func (s *Scrubber) checkInSync(q scrubbing.Compare, peer kafka.BrokerID) error {
	p := s.cfg.Image().Partition(q.TopicID, q.Partition)
	if p == nil || p.LeaderEpoch != q.LeaderEpoch || !slices.Contains(p.ISR, s.cfg.Self) || !slices.Contains(p.ISR, peer) || s.cfg.Replicas.Unconfirmed() {
		return errcode.New(errcode.ReplicaNotAvailable, "brokers %d and %d are not both in sync in leader epoch %d", s.cfg.Self, peer, q.LeaderEpoch)
	}
	return nil
}

// Compare serves a CompareReplica request. It returns the encoded batches if the request lists them.
func (s *Scrubber) Compare(ctx context.Context, q scrubbing.Compare) (summary scrubbing.Summary, batches []byte, _ error) {
	if err := s.checkInSync(q, q.Sender); err != nil {
		return summary, nil, err
	}
	key := core.Key{TopicID: q.TopicID, Partition: q.Partition}
	l, err := s.open(key)
	if err != nil {
		return summary, nil, err
	}
	if q.Missing != nil {
		return summary, nil, l.Corruptions().MarkMissing(*q.Missing)
	}
	if len(q.FindLive) > 0 {
		summary.Live, err = s.findLive(ctx, l, q.FindLive, q.Requested)
		return summary, nil, err
	}
	r, err := s.read(ctx, l, q.Read, maxCompareBytes, q.Requested)
	if err == nil {
		err = s.checkInSync(q, q.Sender)
	}
	if err != nil {
		return summary, nil, err
	}
	s.state.update(key, func(state *core.Replica) {
		state.Learn(r.Merge(q.History))
		if !q.Reread {
			state.Follow(r.step, q.Sender, q.Last && r.Next >= min(q.Read.To, r.step.LogEnd), nowMs())
		}
	})
	r.Comparable = core.Intersect(r.Comparable, q.Comparable)
	compared := r.Batches.Within(r.Comparable)
	if r.Digest = compared.Digest(); q.ListBatches {
		batches = compared.Encode()
	}
	return r.Summary, batches, nil
}
