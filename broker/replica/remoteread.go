package replica

import (
	"context"
	"slices"
	"time"

	remote "kvorum/broker/remote/core"
	"kvorum/broker/remote/reader"
	"kvorum/broker/storage"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// TuneRemote applies the dynamic broker configs of tiered storage.
func (ps *Partitions) TuneRemote(t config.RemoteTuning) { ps.remoteTuning.Store(&t) }

func (p *Partition) remoteID() remote.Partition {
	return remote.Partition{TopicPartition: p.name, TopicID: p.topicID}
}

// tiered reports whether a log may have records in remote storage.
func (ps *Partitions) tiered(l *storage.Log) bool { return ps.remote != nil && l.Config().Tiered }

// readRecords reads the range of r from the tier that has its first offset. The local read determines the tier, because local retention could delete
// the segment after any earlier check (KAFKA-16073). The caller must hold role.
func (p *Partition) readRecords(o *FetchOptions, r *FetchResult, maxBytes int, minOne bool) (err error) {
	for {
		if o.readLimit() == toLastStable {
			r.Records, r.Aborted, err = p.Log().ReadCommitted(r.from, maxBytes, r.upTo, minOne)
		} else {
			r.Records, err = p.Log().Read(r.from, maxBytes, r.upTo, minOne)
		}
		if r.Remote = movedToRemote(err); !r.Remote || o.isFollower() {
			return err
		}
		if !p.owner.tiered(p.Log()) { // OFFSET_MOVED_TO_TIERED_STORAGE is fatal to consumers.
			return errcode.New(errcode.ReplicaNotAvailable, "offset %d of partition %s is in remote storage, but tiered storage is disabled", r.from, p.name)
		}
		if done, err := p.readRemote(o, r, maxBytes, minOne); done || err != nil {
			return err
		}
	}
}

func movedToRemote(err error) bool {
	return err != nil && errcode.CodeOf(err) == errcode.OffsetMovedToTieredStorage
}

// ReadEitherTier is like ReadLog, but waits up to maxWait for records that are only in remote storage.
func (p *Partition) ReadEitherTier(ctx context.Context, from kafka.Offset, maxBytes int, maxWait time.Duration) (storage.Slice, error) {
	if s, err := p.ReadLog(from, maxBytes); !movedToRemote(err) {
		return s, err
	}
	o := FetchOptions{Replica: Consumer, BrokerEpoch: kafka.NoBrokerEpoch, MinBytes: 1, MaxBytes: maxBytes, MaxWait: maxWait}
	r := p.owner.Fetch(ctx, o, []FetchPartition{{
		TopicPartition: p.name, TopicID: p.topicID, Offset: from, LogStart: kafka.NoOffset, MaxBytes: maxBytes, LeaderEpoch: kafka.NoEpoch, LastEpoch: kafka.NoEpoch,
	}}, nil)[0]
	if r.Err == nil && r.Records.Len() == 0 {
		r.Err = errcode.New(errcode.RequestTimedOut, "remote storage did not return offset %d of partition %s within %v", from, p.name, maxWait)
	}
	return r.Records, r.Err
}

// readRemote reads what the remote reader has downloaded, and never waits for the bucket. If done is false, the read must be repeated from r.from.
func (p *Partition) readRemote(o *FetchOptions, r *FetchResult, maxBytes int, minOne bool) (done bool, err error) {
	l := p.Log()
	layout := l.Outline()
	if r.from < layout.Start {
		return false, nil
	}
	got, err := p.owner.remote.Read(p.remoteID(), layout, reader.Request{
		Offset: r.from, MaxBytes: maxBytes, MinOne: minOne, Committed: o.readLimit() == toLastStable, Peek: o.Peek, Wake: p.remoteProgressed,
	})
	switch {
	case err != nil || got.Pending:
		return true, err
	case len(got.Records) == 0: // If End has advanced, the offsets before it have no records.
		done, r.from = got.End <= r.from, max(r.from, got.End)
		return done, nil
	}
	aborted := got.Aborted
	if got.CheckLocal {
		local, err := l.AbortedTransactions(r.from, got.End)
		if err != nil || l.LocalStart() != layout.LocalStart() { // A deleted segment may have held an abort marker.
			return false, err
		}
		aborted = slices.Clone(aborted)
		for _, a := range local {
			if !slices.Contains(got.Aborted, a) { // The tiers overlap.
				aborted = append(aborted, a)
			}
		}
	}
	if got.End > r.upTo {
		got.Records = batchesBelow(got.Records, r.upTo)
	}
	r.Records, r.Aborted = storage.MemorySlice(got.Records), aborted
	return true, nil
}

// batchesBelow returns the batches that start below an offset.
func batchesBelow(records []byte, upTo kafka.Offset) []byte {
	for rest := records; ; {
		v, after, err := batch.Next(rest)
		if err != nil || v.BaseOffset() >= upTo {
			return records[:len(records)-len(rest)]
		}
		rest = after
	}
}

// remoteProgressed wakes the fetches that wait for a remote read of the partition. Followers are not affected, so the partition remains idle for them.
func (p *Partition) remoteProgressed() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.changes++
	p.fetches.remoteProgressed()
}
