package follower

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica/core"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/owntag"
)

// Request is what a fetcher requests for one partition.
type Request struct {
	core.FetchRequest
	// Full is true if the replica accepts no records, because its disk is full or it is Stale (core.Follower.Stale).
	Full, Stale bool
	maxBytes    int32 // set by the fetcher
}

// Encode implements fetch.Position.
func (q Request) Encode(p *kmsg.FetchRequestTopicPartition) {
	if !q.Full {
		p.PartitionMaxBytes = q.maxBytes
	}
	p.FetchOffset, p.LogStartOffset = int64(q.Offset), int64(q.LogStart)
	p.CurrentLeaderEpoch, p.LastFetchedEpoch = int32(q.LeaderEpoch), int32(q.LastEpoch)
	if q.Noted {
		core.SetNote(&p.UnknownTags, q.Note)
	}
}

// touch marks a partition whose position may have changed. A fetch asks only these partitions for their positions, so idle partitions cost nothing.
func (f *fetcher) touch(l *fetchState) {
	if !l.touched {
		l.touched = true
		f.touched = append(f.touched, l)
	}
}

// resetSession makes the next fetch create a new session with all partitions.
func (f *fetcher) resetSession() {
	f.session.Reset()
	f.missedOffsets = false
	for _, l := range f.states {
		f.touch(l)
	}
}

// request builds the next fetch, or returns nil if there is nothing to fetch. wait is how long the leader may hold the request or, if req is nil, how
// long the fetcher can sleep. It ends no later than when the first delayed partition is due.
func (f *fetcher) request(epoch kafka.BrokerEpoch) (req *kmsg.FetchRequest, wait time.Duration) {
	for _, l := range f.touched {
		l.touched = false
		f.updatePosition(l)
	}
	f.touched = f.touched[:0]
	c := f.client
	if wait = f.nextDelay(c.Fetch.MaxWait); f.session.Len() == 0 {
		f.session.Reset()
		return nil, wait
	}
	req = f.session.Request()
	req.ReplicaID, req.ReplicaState.ID, req.ReplicaState.Epoch = int32(c.Self), int32(c.Self), int64(epoch)
	req.MinBytes, req.MaxBytes = c.Fetch.MinBytes, c.Fetch.ResponseBytes
	req.MaxWaitMillis = int32((wait + time.Millisecond - 1).Milliseconds()) // Rounding down would poll until a delay expires.
	if c.Faults != nil && c.Faults.DiskStalled() {
		req.UnknownTags.Set(owntag.DiskStalled, nil)
	}
	protocol.SetFlushTime(req, max(f.flushTimes[0], f.flushTimes[1]))
	return req, wait
}

// updatePosition stores a partition's position in the session. It removes the partition from the session if the partition has nothing to fetch.
func (f *fetcher) updatePosition(l *fetchState) {
	if f.states[l.key] != l || !l.delayedUntil.IsZero() {
		return
	}
	q, ok := l.partition.NextFetch()
	if !ok {
		f.session.Forget(&l.entry)
		return
	}
	if q.Full {
		f.keepPolling() // only a fetch tells the leader that the disk has space again
	}
	var wait time.Duration
	if q.maxBytes, wait = f.allowance(l); wait > 0 {
		f.delayFor(l, wait)
		return
	}
	f.session.Set(&l.entry, q)
}
