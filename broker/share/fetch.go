package share

import (
	"context"
	"time"

	"kvorum/broker/replica"
	replicacore "kvorum/broker/replica/core"
	"kvorum/broker/share/core"
	"kvorum/broker/storage"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Part identifies a partition that a member fetches, by both topic name and topic ID.
type Part struct {
	kafka.TopicPartition
	ID kafka.TopicID
}

// Fetch holds the parameters of a member's fetch.
type Fetch struct {
	Group  string
	Member core.MemberID
	// The fetch waits up to MaxWait for MinBytes. MaxBytes is divided among the partitions, but each partition can return at least one batch.
	MinBytes, MaxBytes int
	MaxWait            time.Duration
	// MaxRecords, Strict and BatchSize correspond to Max, Strict and Size in core.Fetch.
	MaxRecords, BatchSize int64
	Strict                bool
	// Rotation is the index of the partition to try first, modulo the number of partitions.
	Rotation int
	// Waited is called with the duration of each wait.
	Waited func(time.Duration)
}

// Result holds the records fetched from one partition. The caller must release them.
type Result struct {
	Err error // a Kafka protocol error
	// Records holds complete batches, and Acquired lists the offsets in them that the member has acquired.
	Records  storage.Slice
	Acquired []core.Delivery

	// download is the state of the last read of remote storage, or nil.
	download *replicacore.Download
}

// Fetch acquires records for a member and returns one result per partition. It waits if no records are available
// (SharePartitionManager.fetchMessages, DelayedShareFetch).
func (s *Shares) Fetch(ctx context.Context, q Fetch, parts []Part) []Result {
	out := make([]Result, len(parts))
	if len(parts) == 0 || q.MaxRecords <= 0 || q.MaxBytes <= 0 {
		return out
	}
	ctx, cancel := context.WithTimeout(ctx, q.MaxWait)
	defer cancel()
	start := s.Clock.Now()
	defer func() { s.counts.fetched(q.Group, out, s.Clock.Now().Sub(start)) }()
	for attempt := 0; ; attempt++ {
		if attempt > 0 || q.MinBytes <= 1 {
			if s.tryFetch(&q, parts, out) || ctx.Err() != nil {
				return out
			}
		}
		if attempt > 2 { // other members won the race each time, or the log ends before the group's position
			clock.Sleep(ctx, min(50, time.Duration(attempt))*time.Millisecond)
		}
		started := s.Clock.Now()
		retry := s.await(ctx, &q, parts, out)
		q.Waited(s.Clock.Now().Sub(started))
		if !retry {
			return out
		}
	}
}

// tryFetch tries each partition once. It reports whether the fetch is complete, which is the case if it acquired records or if every
// partition failed.
func (s *Shares) tryFetch(q *Fetch, parts []Part, out []Result) bool {
	records, bytesLeft, failed := q.MaxRecords, q.MaxBytes, 0
	var downloads []*replicacore.Download
	for i := range parts {
		at := (i + q.Rotation) % len(parts)
		r := &out[at]
		if r.Err == nil && records > 0 && bytesLeft > 0 {
			*r = s.fetchPartition(q, &parts[at], records, max(1, bytesLeft/(len(parts)-i)))
			for _, d := range r.Acquired {
				records -= int64(d.Last - d.First + 1)
			}
			bytesLeft -= r.Records.Len()
			if r.download != nil {
				downloads = append(downloads, r.download)
			}
		}
		if r.Err != nil {
			failed++
		}
	}
	replicacore.StartDownloads(downloads)
	return records < q.MaxRecords || failed == len(parts)
}

func (s *Shares) fetchPartition(q *Fetch, part *Part, records int64, bytesLeft int) (r Result) {
	k := Key{q.Group, part.ID, part.Partition}
	for range 2 { // the first loop found may be exiting
		p, err := s.getOrStart(k, part.TopicPartition)
		if err != nil {
			return Result{Err: err}
		}
		p.retire.Store(false)
		switch p.do(func() { r = p.readAndAcquire(q, records, bytesLeft) }) {
		case nil:
			return r
		case errLoading:
			return Result{}
		}
	}
	// Do not expose the loop's exit error to members: the Java client throws IllegalStateException on coordinator error codes.
	return Result{Err: errNotLeader}
}

// maxReads limits the reads that readAndAcquire makes after transaction markers, aborted transactions and newly found corruption, which may get repaired.
const maxReads = 8

// readAndAcquire reads the log and acquires records for one member. It runs on the loop.
func (p *partition) readAndAcquire(q *Fetch, records int64, bytesLeft int) Result {
	for range maxReads {
		if !p.core.Open(p.settings.Rules) {
			break
		}
		from := p.core.Next()
		read := p.read(from, bytesLeft)
		if errcode.CodeOf(read.Err) == errcode.OffsetOutOfRange {
			if start := p.replica.Log().LogStart(); start > from {
				p.core.MoveLogStart(start)
				continue
			}
			break // an unclean leader election truncated the log below the group's position
		}
		if read.Remote && read.Err != nil {
			break // The member would retry an error without a pause, so it waits as it does for a download.
		}
		if read.Err != nil || read.Records.Len() == 0 {
			return Result{Err: read.Err, download: read.Download}
		}
		if r := p.acquire(q, records, from, &read); len(r.Acquired) > 0 || r.Err != nil && errcode.CodeOf(r.Err) != errcode.CorruptMessage {
			return r
		}
	}
	return Result{}
}

// read reads the partition's log.
func (p *partition) read(from kafka.Offset, bytesLeft int) replica.FetchResult {
	in := [1]replica.FetchPartition{p.fetchSpec(from, bytesLeft)}
	var out [1]replica.FetchResult
	return p.s.Replicas.Fetch(p.ctx, replica.FetchOptions{
		Replica: replica.Consumer, BrokerEpoch: kafka.NoBrokerEpoch, Isolation: p.settings.Isolation, MaxBytes: bytesLeft,
		ForClient: true, CallerStartsDownloads: true,
	}, in[:], out[:0])[0]
}

func (p *partition) fetchSpec(from kafka.Offset, bytesLeft int) replica.FetchPartition {
	return replica.FetchPartition{
		TopicPartition: p.name, TopicID: p.Topic, Offset: from, LogStart: kafka.NoOffset, MaxBytes: bytesLeft,
		LeaderEpoch: p.epoch, LastEpoch: kafka.NoEpoch,
	}
}

// acquire acquires the records that were read for the member and trims the result to the batches that contain acquired records.
func (p *partition) acquire(q *Fetch, records int64, from kafka.Offset, read *replica.FetchResult) Result {
	batches, err := read.Records.Batches(p.core.ReadLimit(records))
	if len(batches) == 0 {
		read.Records.Release()
		return Result{Err: err, download: read.Download}
	}
	given := p.core.Acquire(p.s.nowMs(), p.settings.Rules, core.Fetch{
		Member: q.Member, Max: records, Strict: q.Strict, Size: q.BatchSize, From: from, Log: LogBatches(batches, read.Aborted),
	})
	if len(given) == 0 {
		read.Records.Release()
		return Result{}
	}
	first, last := 0, len(batches)-1
	for batches[first].Last < given[0].First {
		first++
	}
	for last > first && batches[last].Base > given[len(given)-1].Last {
		last--
	}
	return Result{Records: read.Records.Between(batches[first], batches[last]), Acquired: given, download: read.Download}
}

// LogBatches converts log batches to the core's representation. It hides control batches and the batches of the listed aborted transactions. Aborted
// transactions are listed only under read_committed isolation.
func LogBatches(batches []storage.Batch, aborted []storage.AbortedTransaction) []core.LogBatch {
	out := make([]core.LogBatch, len(batches))
	for i, b := range batches {
		out[i] = core.LogBatch{Range: core.Range{First: b.Base, Last: b.Last}, Hidden: b.Control}
		for _, a := range aborted {
			if b.Transactional && b.Producer == a.Producer && a.First <= b.Base && b.Last <= a.Last {
				out[i].Hidden = true
			}
		}
	}
	return out
}

// minWait is the lower bound of the shortened wait for a member that holds all in-flight records (see await).
const minWait = 5 * time.Millisecond

// await waits until one of the partitions may have records for the member. It skips the partitions that have an error in out.
//
// It returns false if the member should receive an empty response. If the member has acquired all the records that may be in flight, its
// acknowledgements are queued behind this fetch on the same connection, so the member would be blocking itself. franz-go prefetches in this way. Such
// a fetch waits only for as long as the member has already held the records, so a slow member polls less and less often.
func (s *Shares) await(ctx context.Context, q *Fetch, parts []Part, out []Result) (retry bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w := &watcher{wake: cancel}
	var in []replica.FetchPartition
	var heldSinceMs int64
	for i := range parts {
		p := s.find(Key{q.Group, parts[i].ID, parts[i].Partition})
		if out[i].Err != nil {
			continue
		}
		if p == nil {
			return true // the loop has exited or has not started yet; tryFetch starts one
		}
		defer p.unwatch(w)
		err := p.do(func() {
			seen := p.snapshot()
			p.watch(w, seen)
			if seen.open {
				in = append(in, p.fetchSpec(seen.next, q.MaxBytes))
			} else if at, holds := p.core.HeldSince(q.Member, p.settings.Rules); holds {
				heldSinceMs = max(heldSinceMs, at)
			}
		})
		if err == errLoading {
			p.watch(w, availability{})
			if p.isLoaded() {
				return true // loading finished in the meantime
			}
		} else if err != nil {
			return true
		}
	}
	waitCtx := ctx
	if heldSinceMs > 0 {
		var done context.CancelFunc
		waitCtx, done = context.WithTimeout(ctx, max(minWait, time.Duration(s.nowMs()-heldSinceMs)*time.Millisecond))
		defer done()
	}
	s.awaitRecords(waitCtx, q, in)
	return waitCtx.Err() == nil || ctx.Err() != nil
}

// awaitRecords waits until the log of one of the partitions has records or ctx is done.
func (s *Shares) awaitRecords(ctx context.Context, q *Fetch, in []replica.FetchPartition) {
	if len(in) == 0 {
		<-ctx.Done()
		return
	}
	deadline, _ := ctx.Deadline()
	replica.ReleaseAll(s.Replicas.Fetch(ctx, replica.FetchOptions{
		Replica: replica.Consumer, BrokerEpoch: kafka.NoBrokerEpoch, Isolation: s.Settings(q.Group).Isolation,
		MinBytes: max(1, min(q.MinBytes, q.MaxBytes)), MaxBytes: q.MaxBytes, MaxWait: time.Until(deadline), Peek: true,
		ForClient: true,
	}, in, nil))
}
