package replica

import (
	"context"
	"slices"
	"time"

	backgroundcore "kvorum/broker/background/core"
	"kvorum/broker/deletion"
	"kvorum/broker/replica/core"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// Isolation is a consumer's isolation level.
type Isolation int8

const (
	// ReadUncommitted reads everything below the high watermark.
	ReadUncommitted Isolation = 0
	// ReadCommitted reads up to the last stable offset, so it sees no open transaction, and receives the list of aborted transactions.
	ReadCommitted Isolation = 1
)

// Consumer is the replica ID of a fetch that does not come from a broker.
const Consumer kafka.BrokerID = -1

// FetchOptions holds the fields of a Fetch request that apply to all its partitions.
type FetchOptions struct {
	// Replica is the fetching broker, or Consumer for a client. BrokerEpoch is its broker epoch, or kafka.NoBrokerEpoch if the request has none.
	Replica     kafka.BrokerID
	BrokerEpoch kafka.BrokerEpoch
	// Faulty is true if the follower has a fault that keeps it from joining an ISR.
	Faulty bool
	// FlushTime is how long the follower needs to flush a response.
	FlushTime time.Duration
	Isolation Isolation
	// The fetch waits up to MaxWait for MinBytes. MaxBytes limits the response, but the first batch is returned regardless of its size unless
	// HardMaxBytes is set (Fetch before v3).
	MinBytes, MaxBytes int
	HardMaxBytes       bool
	MaxWait            time.Duration
	// AwaitRemote extends MaxWait to remote.fetch.max.wait.ms if the response would be empty because of a remote read.
	AwaitRemote bool
	// ForClient is true if the records go to a client. Only then are remote reads background work, because requests wait for the broker's own reads.
	ForClient bool
	// CallerStartsDownloads is true if the caller combines several fetches, and passes the Download of each result to core.StartDownloads.
	CallerStartsDownloads bool
	// Peek is true if the caller only waits for records, and then reads them with another fetch.
	Peek bool
	// Waited, if not nil, is called with the duration of each wait.
	Waited func(time.Duration)
	// AllowFollower is true if the consumer may fetch from a follower and may be redirected to one (Fetch v11, KIP-392). Rack is the consumer's rack, or
	// empty if it is unknown. Listener is the listener that the consumer uses.
	AllowFollower  bool
	Rack, Listener string
	// Idle tracks the reader's idle partitions, which are omitted from the fetch. It may be nil. The wait ends when one of them becomes active.
	Idle *IdlePartitions
	// Interrupted returns a channel that ends the wait when it receives a value. It may be nil.
	Interrupted func() <-chan struct{}

	nowMs int64 // time at which a follower's partitions are read
}

// FetchPartition specifies what to read from one partition.
type FetchPartition struct {
	kafka.TopicPartition
	// TopicID is checked unless it is zero.
	TopicID kafka.TopicID
	Offset  kafka.Offset
	// LogStart is the follower's log start offset, or kafka.NoOffset for a consumer.
	LogStart kafka.Offset
	// MaxBytes is 0 for a follower whose disk is full. That follower fetches only the log start offset and the high watermark, and the ISR continues
	// without it.
	MaxBytes int
	// LeaderEpoch is the current leader epoch as known to the reader, and LastEpoch is the epoch of the reader's last record. Each is kafka.NoEpoch if
	// the request omits it.
	LeaderEpoch, LastEpoch kafka.LeaderEpoch
	// Note is the note of a follower or a repair copy, or nil. The caller must have authorized the reader as a replica.
	Note *deletion.Note
}

// FetchResult is the result of reading one partition. The caller must release Records.
type FetchResult struct {
	// Err is a protocol error. If it is set, the offsets are kafka.NoOffset.
	Err                                 error
	HighWatermark, LastStable, LogStart kafka.Offset
	// Records holds complete batches. The first one may start before the fetch offset.
	Records storage.Slice
	// Aborted lists the transactions that a read_committed consumer must skip.
	Aborted []storage.AbortedTransaction
	// Diverging is the diverging epoch: the largest epoch in this log that is not greater than LastEpoch, with its end offset. Its epoch is
	// kafka.NoEpoch unless the reader's log diverges from this one, in which case there are no records.
	Diverging kafka.EpochOffset
	// Preferred is the preferred read replica, or kafka.NoLeader if there is none. If it is set, there are no records.
	Preferred kafka.BrokerID
	// Leader is the current leader. It is set if Err indicates that this broker is not the leader.
	Leader CurrentLeader
	// Remote is true if the offset must be downloaded from remote storage or repaired from another replica. Records is empty until then.
	Remote bool
	// Download is nil unless the offset is in remote storage and Err is nil.
	Download *core.Download
	// Note is the leader's note for a follower or a repair copy, or nil. It is also set with OFFSET_OUT_OF_RANGE.
	Note *deletion.Note
	// SparseEnd is the offset up to which Records may have gaps. It is set for a follower or a repair copy.
	SparseEnd kafka.Offset

	partition *Partition
	changes   uint64
	// from and upTo delimit the offsets that the reader may read. Records may cover only part of that range.
	from, upTo kafka.Offset
	// background is true if the read is background work of flow, and paused if the scheduler therefore withholds the records.
	background, paused bool
	flow               backgroundcore.Flow
}

// isFollower reports whether the fetch comes from a broker.
func (o *FetchOptions) isFollower() bool { return o.Replica >= 0 }

func (o *FetchOptions) readLimit() visibility {
	switch {
	case o.isFollower():
		return toLogEnd
	case o.Isolation == ReadCommitted:
		return toLastStable
	default:
		return toHighWatermark
	}
}

// Fetch reads the partitions in order and appends one result per partition to out. If it finds less than MinBytes and nothing that the reader must
// learn immediately, it waits for more until MaxWait expires or ctx is done. It does not wait if more records already exist that only the next fetch
// can return.
func (ps *Partitions) Fetch(ctx context.Context, o FetchOptions, in []FetchPartition, out []FetchResult) []FetchResult {
	if o.isFollower() && ps.faults != nil {
		reachable := ps.faults.RecordFetch(o.Replica)
		o.Faulty = o.Faulty || !reachable
	}
	first := len(out)
	out, pass := ps.read(&o, in, out)
	if pass.remote && pass.bytes == 0 && o.AwaitRemote {
		o.MinBytes, o.MaxWait = max(o.MinBytes, 1), max(o.MaxWait, ps.remoteTuning.Load().FetchMaxWait)
	}
	mayWait := o.MaxWait > 0 && (len(in) > 0 || o.Idle != nil) && ctx.Err() == nil
	if mayWait && pass.bytes < o.MinBytes && !pass.urgent && !behind(out[first:], pass.bytes) {
		ps.awaitBytes(ctx, &o, in, out[first:], pass.bytes)
	}
	for i := range out[first:] {
		r := &out[first+i]
		if o.isFollower() {
			ps.counters.replicationBytesOut.Add(int64(r.Records.Len()))
			ps.leaderThrottle.Count(in[i].TopicPartition, r.Records.Len())
		} else if n := r.Records.Len(); n > 0 && !o.Peek {
			r.partition.traffic.Fetched(n)
		}
		if r.Records.Len() > 0 && !o.Peek && r.background {
			ps.scheduler.Charge(r.flow, r.Records.Len())
		}
		if r.Err != nil {
			r.Leader = ps.hint(r.Err, in[i].TopicPartition)
		}
	}
	return out
}

// ReleaseAll releases the file references that the results hold.
func ReleaseAll(results []FetchResult) {
	for i := range results {
		results[i].Records.Release()
	}
}

// readPass is the state of one pass over the partitions of a fetch.
type readPass struct {
	remaining int  // bytes of records that still fit in the response
	minOne    bool // return the first batch regardless of its size
	bytes     int
	remote    bool // a partition is read from remote storage
	urgent    bool // the response must be sent immediately
}

func (ps *Partitions) begin(o *FetchOptions) readPass {
	if o.isFollower() {
		o.nowMs = ps.nowMs()
	}
	return readPass{remaining: o.MaxBytes, minOne: !o.HardMaxBytes}
}

// read reads all partitions once.
func (ps *Partitions) read(o *FetchOptions, in []FetchPartition, out []FetchResult) ([]FetchResult, readPass) {
	pass := ps.begin(o)
	for i := range in {
		out = append(out, ps.readOne(o, &in[i], &pass))
	}
	startDownloads(o, &pass, out[len(out)-len(in):])
	return out, pass
}

// reread reads again only the partitions that have changed since the last pass. A follower that waits on a thousand partitions is typically woken by
// just one of them.
func (ps *Partitions) reread(o *FetchOptions, in []FetchPartition, out []FetchResult) readPass {
	pass := ps.begin(o)
	for i := range out {
		if r := &out[i]; r.outdated() || r.Download.Deferred() {
			r.Records.Release()
			r.partition = nil
		} else {
			pass.found(r)
		}
	}
	for i := range out {
		if out[i].partition == nil {
			out[i] = ps.readOne(o, &in[i], &pass)
		}
	}
	startDownloads(o, &pass, out)
	return pass
}

// found accounts for the result of one partition.
func (pass *readPass) found(r *FetchResult) {
	if n := r.Records.Len(); n > 0 {
		pass.minOne = false
		pass.remaining = max(0, pass.remaining-n)
		pass.bytes += n
	}
	// The error of a remote read waits like an empty result, because clients retry it without a pause (KAFKA-19599).
	pass.remote = pass.remote || r.Remote
	pass.urgent = pass.urgent || r.Err != nil && !r.Remote || r.Diverging.Epoch != kafka.NoEpoch || r.Preferred != kafka.NoLeader
}

func (ps *Partitions) readOne(o *FetchOptions, in *FetchPartition, pass *readPass) FetchResult {
	r := ps.readPartition(o, in, min(pass.remaining, in.MaxBytes), pass.minOne)
	pass.found(&r)
	if r.Records.Len() > 0 && ps.dirs.OverFileLimit() {
		pass.remaining = 0 // each partition's records keep a file open until they are sent
	}
	return r
}

func (ps *Partitions) readPartition(o *FetchOptions, in *FetchPartition, maxBytes int, minOne bool) FetchResult {
	p, err := ps.find(in.TopicPartition, in.TopicID)
	if err != nil {
		return failedFetch(err)
	}
	r, err := p.read(o, in, maxBytes, minOne)
	if err != nil {
		r.Records.Release()
		failed := failedFetch(ps.failed(p, err))
		failed.Note = r.Note
		if r.Remote && !o.isFollower() {
			failed.Remote, failed.partition, failed.changes = true, p, r.changes
		}
		if movedToRemote(err) { // An Apache Kafka 3.9 follower adopts the log start offset of this response.
			failed.HighWatermark, failed.LastStable, failed.LogStart = r.HighWatermark, r.LastStable, r.LogStart
		}
		return failed
	}
	return r
}

func failedFetch(err error) FetchResult {
	return FetchResult{
		Err: err, HighWatermark: kafka.NoOffset, LastStable: kafka.NoOffset, LogStart: kafka.NoOffset, Diverging: noDivergence,
		Preferred: kafka.NoLeader,
	}
}

var noDivergence = kafka.EpochOffset{Epoch: kafka.NoEpoch, Offset: kafka.NoOffset}

// read reads one partition and, for a follower, records its fetch position.
func (p *Partition) read(o *FetchOptions, in *FetchPartition, maxBytes int, minOne bool) (FetchResult, error) {
	// Holding role prevents a truncation between the epoch check and the read.
	p.role.RLock()
	defer p.role.RUnlock()
	if l := p.Log(); l != nil && (o.isFollower() || in.Note != nil) {
		return p.readForReplica(l, o, in, maxBytes, minOne)
	}
	return p.readLog(o, in, maxBytes, minOne)
}

// readLog implements read. The caller must hold role.
func (p *Partition) readLog(o *FetchOptions, in *FetchPartition, maxBytes int, minOne bool) (FetchResult, error) {
	r, upTo, err := p.open(o, in)
	if err != nil || r.Preferred != kafka.NoLeader {
		return r, err
	}
	if in.LastEpoch != kafka.NoEpoch {
		if r.Diverging, err = p.diverging(o, in); err != nil || r.Diverging.Epoch != kafka.NoEpoch {
			return r, err
		}
	}
	if end := p.Log().LogEnd(); !core.InLog(in.Offset, r.LogStart, end, r.HighWatermark) {
		if in.Offset > end && p.mayBeStaleLeader() {
			return r, p.staleLeaderError()
		}
		return r, errcode.New(errcode.OffsetOutOfRange, "offset %d of partition %s is out of range: the log has offsets %d to %d", in.Offset, p.name,
			r.LogStart, end)
	}
	if in.Offset < upTo && (maxBytes > 0 || minOne) && !p.shouldThrottle(o) {
		r.from, r.upTo = in.Offset, upTo
		began := p.Log().Corruptions().Revision()
		if forReplica := o.isFollower() || in.Note != nil; !forReplica || !p.pauseCopy(o, &r) {
			err = p.readRecords(o, &r, maxBytes, minOne)
		}
		if !o.isFollower() && p.awaitsRepair(err, began) {
			r.Remote, err = true, errcode.New(errcode.ReplicaNotAvailable, "offset %d of partition %s is being repaired", in.Offset, p.name)
		}
	}
	if o.isFollower() && (err == nil || r.Remote) { // See follower.Source.announce for why a fetch of a remote offset counts.
		p.recordFollowerFetch(o, in)
	}
	return r, err
}

// shouldThrottle reports whether a follower gets no records for now, because it is not in the ISR, this replica is throttled, and the quota is exceeded
// (ReplicaManager.shouldLeaderThrottle in Apache Kafka). The follower fetches again after its maximum wait at the latest.
func (p *Partition) shouldThrottle(o *FetchOptions) bool {
	if !o.isFollower() || p.owner.leaderThrottle.Exceeded(p.name) == 0 {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leader != nil && !slices.Contains(p.leader.ISR(), o.Replica)
}

// open validates the reader and returns the offset up to which it may read.
func (p *Partition) open(o *FetchOptions, in *FetchPartition) (FetchResult, kafka.Offset, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := FetchResult{Diverging: noDivergence, Preferred: kafka.NoLeader, partition: p, changes: p.changes}
	if err := p.checkEpoch(in.LeaderEpoch); err != nil {
		return r, 0, err
	}
	if p.leader == nil && (!o.AllowFollower || !p.servesAsFollower()) {
		return r, 0, p.notLeaderError()
	}
	if in.LastEpoch > p.epoch && p.mayBeStaleLeader() {
		return r, 0, p.staleLeaderError()
	}
	if o.isFollower() && !p.leader.Admits(o.Replica, o.BrokerEpoch) {
		return r, 0, p.rejectFollower(p.leader, o, in)
	}
	if o.isFollower() {
		if err := p.checkFollower(o.Replica, in); err != nil {
			return r, 0, err
		}
	}
	if p.leader != nil && o.AllowFollower {
		r.Preferred = p.nearest(o, in.Offset)
	}
	r.LogStart, r.HighWatermark, r.LastStable = p.Log().LogStart(), p.Log().HighWatermark(), p.Log().LastStable()
	switch o.readLimit() {
	case toLogEnd:
		return r, p.Log().LogEnd(), nil
	case toLastStable:
		return r, r.LastStable, p.Log().Producers().Check()
	default:
		return r, core.ReadableTo(r.HighWatermark, p.Log().LogEnd()), nil
	}
}

// servesAsFollower reports whether the replica is a follower that consumers may read. A consumer of an incomplete log would skip its gap, and the replica keeps
// such a log for as long as the partition has no leader. The caller must hold mu.
func (p *Partition) servesAsFollower() bool {
	if p.follower == nil {
		return false
	}
	_, incomplete := p.Log().Gap()
	return !incomplete
}

// nearest returns the preferred read replica for a consumer. It returns kafka.NoLeader, meaning this broker, if replica.selector.class is not set,
// the consumer's rack is unknown or is this broker's rack, or no other replica in that rack has the offset. The caller must hold mu.
func (p *Partition) nearest(o *FetchOptions, offset kafka.Offset) kafka.BrokerID {
	im := p.owner.image.Load()
	if own := im.Broker(p.owner.self); !p.owner.rackAware || o.Rack == "" || own != nil && own.Rack != nil && *own.Rack == o.Rack {
		return kafka.NoLeader
	}
	return p.leader.Nearest(offset, func(id kafka.BrokerID) bool {
		b := im.Broker(id)
		return b != nil && !b.Fenced && b.Rack != nil && *b.Rack == o.Rack &&
			slices.ContainsFunc(b.Endpoints, func(e image.Endpoint) bool { return e.Name == o.Listener })
	})
}

// rejectFollower returns the error for a broker that may not fetch as a replica. A broker that the leader does not know as a replica may have a newer image
// in which a reassignment added it, so it gets a retriable error (Partition.followerReplicaOrThrow in Apache Kafka).
func (p *Partition) rejectFollower(l *core.Leader, o *FetchOptions, in *FetchPartition) error {
	switch {
	case l.Knows(o.Replica):
		return errcode.New(errcode.NotLeaderOrFollower,
			"broker epoch %d of broker %d is older than its current registration; cannot fetch partition %s", o.BrokerEpoch,
			o.Replica, p.name)
	case in.LeaderEpoch != kafka.NoEpoch:
		return errcode.New(errcode.UnknownLeaderEpoch, "broker %d is not a replica of partition %s in leader epoch %d according to the leader's metadata",
			o.Replica, p.name, in.LeaderEpoch)
	default:
		return errcode.New(errcode.NotLeaderOrFollower, "broker %d is not a replica of partition %s", o.Replica, p.name)
	}
}

// diverging returns the diverging epoch for a reader whose last record has epoch LastEpoch (Partition.readRecords in Apache Kafka, KIP-595).
func (p *Partition) diverging(o *FetchOptions, in *FetchPartition) (kafka.EpochOffset, error) {
	epoch, end := p.Log().Epochs().End(in.LastEpoch)
	if epoch == kafka.NoEpoch || end == kafka.NoOffset {
		return noDivergence, errcode.New(errcode.OffsetOutOfRange, "partition %s has no leader epoch at or below the last fetched epoch %d",
			p.name, in.LastEpoch)
	}
	if err := p.Log().Corruptions().CheckEpochEnd(end, in.Offset); err != nil {
		p.noteBlockedFollower(o.Replica)
		return noDivergence, err
	}
	if epoch < in.LastEpoch || end < in.Offset {
		return kafka.EpochOffset{Epoch: epoch, Offset: end}, nil
	}
	return noDivergence, nil
}

// recordFollowerFetch records a follower's fetch position. As in Apache Kafka, the response to this fetch still carries the previous high watermark.
func (p *Partition) recordFollowerFetch(o *FetchOptions, in *FetchPartition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader == nil {
		return
	}
	start := p.Log().LogStart()
	low := p.leader.LowWatermark(start)
	p.step(core.FollowerFetched{
		ID: o.Replica, BrokerEpoch: o.BrokerEpoch, Offset: in.Offset, LogStart: in.LogStart, Full: in.MaxBytes == 0, Faulty: o.Faulty, NowMs: o.nowMs,
		FlushMs: o.FlushTime.Milliseconds(),
	})
	if p.owner.lease.expired(o.nowMs) != nil {
		p.commits.reached(in.Offset) // acks=1 writes wait for followers, and the high watermark may not advance
	}
	if p.leader.LowWatermark(start) != low {
		p.commits.all() // a DeleteRecords request may be waiting for the low watermark
	}
}
