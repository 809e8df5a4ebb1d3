package replica

import (
	"slices"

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

// onlyRemote reports whether the record at an offset exists, but not on this broker's disk.
func (p *Partition) onlyRemote(offset kafka.Offset) bool {
	l := p.Log()
	return p.owner.tiered(l) && offset < l.LocalStart() && offset >= l.LogStart()
}

// readRecords reads the range of r from the tier that has its first offset. The caller must hold role.
func (p *Partition) readRecords(o *FetchOptions, r *FetchResult, maxBytes int, minOne bool) (err error) {
	for {
		if r.Remote = p.onlyRemote(r.from); r.Remote {
			if o.isFollower() {
				return errcode.New(errcode.OffsetMovedToTieredStorage, "offset %d of partition %s is only in remote storage", r.from, p.name)
			}
			if done, err := p.readRemote(o, r, maxBytes, minOne); done || err != nil {
				return err
			}
			continue
		}
		if o.readLimit() == toLastStable {
			r.Records, r.Aborted, err = p.Log().ReadCommitted(r.from, maxBytes, r.upTo, minOne)
		} else {
			r.Records, err = p.Log().Read(r.from, maxBytes, r.upTo, minOne)
		}
		// Local retention may have deleted the segment since the check (KAFKA-16073).
		if err == nil || errcode.CodeOf(err) != errcode.OffsetOutOfRange || !p.onlyRemote(r.from) {
			return err
		}
	}
}

// readRemote reads what the remote reader has downloaded, and never waits for the bucket. If done is false, the read must be repeated from r.from.
func (p *Partition) readRemote(o *FetchOptions, r *FetchResult, maxBytes int, minOne bool) (done bool, err error) {
	l := p.Log()
	layout := l.Layout()
	if r.from < layout.Start {
		return false, nil
	}
	got, err := p.owner.remote.Read(p.remoteID(), layout, reader.Request{
		Offset: r.from, MaxBytes: maxBytes, MinOne: minOne, Committed: o.readLimit() == toLastStable, Wake: p.remoteProgressed,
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
