package mirrored

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/mirroring"
	"kvorum/broker/mirroring/core"
	replicacore "kvorum/broker/replica/core"
	"kvorum/broker/replica/follower"
	"kvorum/broker/storage"
	"kvorum/broker/storage/producer"
	"kvorum/integration/sim/internal/leaderlog"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/mirror"
)

// replica is one replica of the destination's partition.
type replica struct {
	w      *world
	id     int
	disk   *vfs.MemFS
	log    *storage.Log
	inSync bool

	follower *replicacore.Follower
	// fetched is the offset from which the follower last fetched in this leader epoch.
	fetched kafka.Offset

	mirror *core.Partition
	// verifiedIn is the source's leader epoch as the leader knows it.
	verifiedIn kafka.LeaderEpoch
	logStart   kafka.Offset
	// prefetch is the request that the source has yet to serve. It survives every event, so that only the core keeps its response from being misapplied.
	prefetch core.Request
	// unapplied is the response that the leader has received and applies in a later step, or nil.
	unapplied *served
}

// served is a response of the source, with the facts that the invariants need about the source at that time.
type served struct {
	request     core.Request
	response    core.Response
	truncations int
	silentGap   bool
}

func newReplica(w *world, id int) *replica {
	r := &replica{w: w, id: id, disk: w.newDisk()}
	r.log = w.openLog(r.disk, 0)
	return r
}

// open recovers the log, which rebuilds the producer state. The broker's metadata may still lack the producer reset.
func (r *replica) open(logStart kafka.Offset) {
	w, reset := r.w, r.w.reset
	if w.Chance(3) {
		w.reset = kafka.ProducerReset{}
	}
	r.log = w.openLog(r.disk, logStart)
	w.reset = reset
}

// replace gives a follower an empty disk, and removes it from the ISR.
func (r *replica) replace() {
	*r = *newReplica(r.w, r.id)
	r.assumeRole()
}

func (r *replica) assumeRole() {
	r.follower, r.fetched = replicacore.NewFollower(r.w.epoch), kafka.NoOffset
	if r == r.w.leader {
		r.log.AssignEpochStart(r.w.epoch, r.log.LogEnd())
		r.w.checkProducers(r)
		r.startMirroring()
	}
}

func (r *replica) startMirroring() {
	r.mirror, r.verifiedIn, r.logStart, r.unapplied = core.NewPartition(r.w.epoch, r.w.stored), kafka.NoEpoch, 0, nil
}

func (r *replica) step() {
	switch w := r.w; {
	case w.Chance(3):
	case r != w.leader:
		r.follow()
	default:
		r.lead()
	}
}

// lead performs the steps of package mirroring in the same order.
func (r *replica) lead() {
	w, l := r.w, mirroring.LocalLog{Log: r.log}
	due, err := core.MustTruncate(l, w.stored.Truncate)
	if w.must(err); due && w.phase != mirror.Promoted {
		if r.log.Epochs().At(r.log.LogEnd()-1) >= w.stored.Truncate.LeaderEpoch {
			w.Failf("TruncatesOnce", "the leader truncates to offset %d again", w.stored.Truncate.Offset)
		}
		w.must(r.log.TruncateTo(w.stored.Truncate.Offset))
		for _, other := range w.replicas {
			other.assumeRole()
		}
	}
	committed := r.log.LogEnd()
	for _, other := range w.replicas {
		if other != r && other.inSync {
			committed = min(committed, other.fetched)
		}
	}
	r.log.SetHighWatermark(max(committed, r.log.HighWatermark()))
	switch w.phase {
	case mirror.Mirroring:
		r.fetchFromSource(l)
	case mirror.Sealing:
		r.seal(l, committed)
	case mirror.Promoted:
		r.produce()
	}
}

func (r *replica) fetchFromSource(l core.Log) {
	w, s := r.w, r.w.source
	if r.logStart > 0 && r.log.HighWatermark() >= r.logStart {
		_, err := r.log.Deletions().DeleteRecordsTo(r.logStart)
		w.must(err)
		r.logStart = 0
	}
	if held := r.unapplied; held != nil {
		if r.unapplied = nil; r.verifiedIn == s.epoch || w.Chance(2) { // Otherwise the router sees the source's new leader first.
			r.apply(l, held)
			return
		}
	}
	request := r.mirror.Next(l)
	if prefetch := r.prefetch; prefetch.Kind == core.Fetch {
		if r.prefetch = (core.Request{}); r.mirror.Awaits(l, prefetch) {
			w.Event("prefetch used")
			request = prefetch
		} else {
			w.Event("prefetch discarded")
		}
	}
	switch {
	case w.Step < s.downUntil:
		r.mirror.Interrupt()
	case r.verifiedIn != s.epoch:
		r.verifiedIn = s.epoch
		r.mirror.SourceLeaderChanged()
	case request.Kind == core.ListOffsets:
		r.mirror.HandleOffsets(l, s.log.LogStart(), s.log.HighWatermark())
	case request.Kind == core.Fetch:
		response, inRange := s.fetch(request)
		if !inRange {
			r.mirror.OutOfRange()
			return
		}
		if received := (&served{request, response, s.truncations, w.isSilentGap(r)}); w.Chance(2) {
			r.unapplied = received
		} else {
			r.apply(l, received)
		}
	}
}

// apply plans a prefetch and appends the records of a response.
func (r *replica) apply(l core.Log, received *served) {
	w, s := r.w, r.w.source
	if preview := core.PreviewOf(received.request, received.response); preview.Behind {
		r.prefetch = r.mirror.NextAfter(l, preview)
	}
	a, err := r.mirror.HandleFetch(l, received.request, received.response)
	if r.mirror.AwaitsRecord() { // The operator follows the advice.
		s.produce()
		s.commitAll()
	}
	w.must(err)
	if len(a.Records) > 0 && w.Chance(12) {
		w.Event("append failed")
		r.mirror.Interrupt()
		return
	}
	if r.logStart = max(r.logStart, a.LogStart); len(a.Records) == 0 {
		return
	}
	if received.silentGap {
		w.Failf("NoSilentGap", "the mirror skips from offset %d to %d", r.log.LogEnd(), received.response.LogStart)
	}
	r.append(a.Records)
	w.Event("batches mirrored")
	w.Tracef("replica %d mirrors up to offset %d", r.id, r.log.LogEnd())
	w.checkPrefetch(r, l)
	if received.truncations == s.truncations {
		w.checkCopy(r)
	} else { // The leader cannot know that the source has lost these records. It must find out before its next append.
		w.Event("response appended after a source truncation")
	}
}

func (r *replica) append(records []byte) {
	r.w.must(follower.Append(r.log, records, r.log.HighWatermark(), r.w.Now))
}

// seal seals the log. The in-sync followers have fetched up to offset fetched in this leader epoch.
func (r *replica) seal(l core.Log, fetched kafka.Offset) {
	w := r.w
	if r.append(r.withBarrier(l, core.Seal(l, w.epoch, sealingMs))); fetched < r.log.LogEnd() {
		return
	}
	stop, err := core.StopPointOf(l, sealingMs)
	w.must(err)
	w.checkStop(r, stop)
	if w.phase = mirror.Promoted; !w.plan.Barrier && r.log.LogEnd() > 0 {
		w.reset = kafka.ProducerReset{Offset: r.log.LogEnd(), LeaderEpoch: w.epoch + 1}
		w.elect(r)
	}
}

// withBarrier adds the producer barrier with which release 0.9.0 ended a seal, if the plan has one and the log lacks it.
func (r *replica) withBarrier(l core.Log, markers []byte) []byte {
	end := l.LogEnd()
	if !r.w.plan.Barrier || end == 0 {
		return markers
	}
	if end > l.LocalStart() {
		last, err := l.Batch(end - 1)
		if r.w.must(err); last != nil && last.Barrier() && last.BaseTimestamp() == sealingMs {
			return markers
		}
	}
	for range batch.AllValidated(markers) {
		end++
	}
	return batch.AppendBarrier(markers, end, r.w.epoch, sealingMs)
}

// produce appends a batch from a producer of the destination. The producers start one after the other, so that some meet a compacted or rebuilt log.
func (r *replica) produce() {
	w := r.w
	if len(r.log.Producers().Open()) > 0 {
		w.Failf("NoOpenTransaction", "replica %d has a mirrored transaction open after the promotion", r.id)
	}
	id := w.Rand.IntN(producerCount)
	if w.Healing || id > 0 && w.sequences[id] == 0 && !w.Chance(12) || w.Chance(2) {
		return
	}
	// A batch that an election has lost would make the next one out of order, so each producer continues from what the log has of its own.
	if w.sequences[id] > 0 {
		w.sequences[id] = 0
		for _, e := range r.log.Producers().All() {
			if e.ID == kafka.ProducerID(id) && e.TimestampMs > sealingMs {
				w.sequences[id] = e.LastSequence() + 1
			}
		}
	}
	b := batch.NewBuilder(batch.None.Default())
	b.SetProducer(kafka.ProducerID(id), 0, w.sequences[id], false)
	b.Add(sealingMs+w.Now, []byte("new"), []byte("value"))
	done, err := r.log.AppendLeader(b.AppendTo(nil, 0, kafka.NoEpoch), w.epoch, storage.AppendOptions{Origin: producer.Client, NowMs: sealingMs + w.Now})
	if err != nil || done.Duplicate {
		w.Failf("NoProducerCollision", "replica %d did not append sequence number %d of producer %d: %v", r.id, w.sequences[id], id, err)
	}
	w.sequences[id]++
	w.Event("record produced after the promotion")
}

// follow sends one fetch request to the leader and applies the response.
func (r *replica) follow() {
	w, leader := r.w, r.w.leader.log
	at := follower.PositionOf(r.log)
	request, _ := r.follower.NextFetch(at)
	response, inRange := leaderlog.Check(leader, request.Offset, request.LastEpoch)
	response.Records = inRange
	change, ok := r.follower.HandleResponse(request, response, at, follower.EpochEndsOf(r.log))
	if !ok {
		return
	}
	if change.Rebuild { // A power loss has removed records that replaced compacted ones. The model uses a new disk instead of a repair.
		w.Event("replica rebuilt")
		r.replace()
		return
	}
	var records []byte
	if change.Append {
		r.fetched, r.inSync = request.Offset, r.inSync || request.Offset == response.LogEnd
		records = w.read(leader, request.Offset, w.Rand.IntN(900))
	}
	w.must(follower.ApplyChange(r.log, change, records, w.Now, func() { r.log.SetHighWatermark(max(r.log.HighWatermark(), change.HighWatermark)) }))
}
