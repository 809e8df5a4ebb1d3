package handler

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/deletion"
	"kvorum/broker/replica"
	replicacore "kvorum/broker/replica/core"
	"kvorum/internal/bounded/fair"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// These session epochs mark a full fetch (FetchMetadata.INITIAL_EPOCH, FINAL_EPOCH).
const (
	initialEpoch int32 = 0
	finalEpoch   int32 = -1
)

const (
	// sessionStaleMs is how long a session is protected from eviction by a new session (min.incremental.fetch.session.eviction.ms, a constant in Apache
	// Kafka).
	sessionStaleMs = 120_000
	// maxSessionPartitions limits the total number of partitions in consumer sessions. Each takes about 200 bytes. The limit allows 500 partitions per
	// session at the default max.incremental.fetch.session.cache.slots. A fetch beyond its owner's share is served without a session. Follower
	// sessions are exempt, so consumers cannot crowd them out. Their size is bounded by the partitions in the metadata.
	maxSessionPartitions = 500_000
)

// partitionKey identifies a partition in the same way as the request: by topic name up to v12, and by topic ID from v13.
type partitionKey struct {
	topic     string
	id        kafka.TopicID
	partition kafka.PartitionID
}

// cachedPartition is one partition of a fetch. It holds the client's fetch parameters and, in a session, the offsets that were last sent to the
// client (CachedPartition).
type cachedPartition struct {
	key  partitionKey
	want replica.FetchPartition // has no topic name if key uses the topic ID

	highWatermark, logStart kafka.Offset
	note                    *deletion.Note   // nil if none was sent, or if the follower has sent a note since
	prev, next              *cachedPartition // links in the session's active ring or idle ring
	idle                    bool
}

// oversized reports whether the topic name is too long to be valid. A name in a request can have 32 KiB, which a session must not retain.
func (e *cachedPartition) oversized() bool { return len(e.key.topic) > kafka.MaxTopicName }

// session is a fetch session (KIP-227). It stores the partitions that a client fetches repeatedly, so that requests and responses can omit unchanged
// partitions.
type session struct {
	id         int32
	owner      fair.Owner
	privileged bool // belongs to a follower
	byID       bool
	createdMs  int64

	// Guarded by sessions.mu.
	lastUsedMs int64
	size       int // number of partitions
	charged    int // the part of peak that is recorded in sessions.partitions

	mu    sync.Mutex
	epoch int32 // the epoch that the next request must have
	parts map[partitionKey]*cachedPartition
	order cachedPartition // sentinel of the active ring, which is in read order
	peak  int             // the largest size of parts, which counts toward maxSessionPartitions because a map never frees memory
	// oversized is true if the session must close, because its client has added an overlong topic name.
	oversized bool

	// These fields are used only by follower sessions (see fetchidle.go) and are guarded by mu.
	idleSet       *replica.IdlePartitions // nil in a consumer's session
	idle          cachedPartition         // sentinel of the idle ring, least recently read first
	lastRefreshMs int64                   // when idle partitions were last activated for a refresh
}

// sessions is a broker's fetch session cache (FetchSessionCache).
type sessions struct {
	limit     int   // max.incremental.fetch.session.cache.slots
	refreshMs int64 // every idle partition is read once per interval

	mu   sync.Mutex
	byID map[int32]*session
	// slots and partitions divide the cache among the owners of consumer sessions. Creating a session needs no ACL.
	slots, partitions fair.Ledger[*session]
}

// owner returns the party that is charged for the entries that a request adds to a shared table.
func (c *call) owner() fair.Owner { return fair.OwnerOf(c.Principal.Name, c.Client.Addr()) }

func newSessions(limit int, lagMax time.Duration) *sessions {
	return &sessions{limit: limit, refreshMs: refreshIntervalOf(lagMax), byID: map[int32]*session{}}
}

// fetchContext describes which partitions one Fetch reads and how its response is built.
type fetchContext struct {
	session *session // nil for a sessionless fetch
	// incremental is true if the response omits unchanged partitions. epoch is the session's epoch after this request.
	incremental bool
	epoch       int32
	closed      bool // this fetch closed the session, and the client must create another
	parts       []*cachedPartition
	idleSet     *replica.IdlePartitions // the session's idle partitions, which are not in parts; nil if it has none
}

// begin creates, continues or closes the session of a request and returns the partitions to read (FetchManager.newContext). privileged is true for a
// follower. The error code is set if the session cannot be used.
func (s *sessions) begin(req *kmsg.FetchRequest, owner fair.Owner, privileged bool, nowMs int64) (fetchContext, errcode.Code) {
	byID := req.Version >= 13
	if req.SessionEpoch == initialEpoch || req.SessionEpoch == finalEpoch || req.Version < 7 {
		if req.SessionID != 0 {
			s.remove(req.SessionID)
		}
		ctx := fetchContext{parts: requestedPartitions(req, privileged)}
		if req.SessionEpoch == initialEpoch && req.Version >= 7 && !slices.ContainsFunc(ctx.parts, (*cachedPartition).oversized) {
			ctx.session = s.create(ctx.parts, owner, privileged, byID, nowMs)
		}
		return ctx, errcode.None
	}
	found := s.find(req.SessionID)
	if found == nil {
		return fetchContext{}, errcode.FetchSessionIDNotFound
	}
	found.mu.Lock()
	defer found.mu.Unlock()
	switch {
	case found.epoch != req.SessionEpoch:
		return fetchContext{}, errcode.InvalidFetchSessionEpoch
	case found.byID != byID:
		return fetchContext{}, errcode.FetchSessionTopicIDError
	}
	found.update(req, privileged)
	return s.proceed(found, nowMs), errcode.None
}

// proceed advances a session and returns the partitions that its next fetch reads. The caller must hold e.mu.
func (s *sessions) proceed(e *session, nowMs int64) fetchContext {
	if len(e.parts) == 0 || e.oversized || !s.touch(e, nowMs) {
		s.remove(e.id)
		e.activateOldest(int64(len(e.parts)))
		return fetchContext{parts: e.active(), closed: true}
	}
	e.epoch = nextEpoch(e.epoch)
	e.activateChanged()
	e.activateDue(nowMs, s.refreshMs)
	ctx := fetchContext{session: e, incremental: true, epoch: e.epoch, parts: e.active()}
	if e.hasIdle() {
		ctx.idleSet = e.idleSet
	}
	return ctx
}

func nextEpoch(epoch int32) int32 {
	if epoch == math.MaxInt32 {
		return 1
	}
	return epoch + 1
}

// requestedPartitions returns the partitions of a request without duplicates. The last entry for a partition wins.
func requestedPartitions(req *kmsg.FetchRequest, privileged bool) []*cachedPartition {
	n := 0
	for i := range req.Topics {
		n += len(req.Topics[i].Partitions)
	}
	list, seen := make([]*cachedPartition, 0, n), make(map[partitionKey]*cachedPartition, n)
	eachRequested(req, privileged, func(key partitionKey, want replica.FetchPartition) {
		if f := seen[key]; f != nil {
			f.want = want
			return
		}
		f := &cachedPartition{key: key, want: want, highWatermark: kafka.NoOffset, logStart: kafka.NoOffset}
		seen[key] = f
		list = append(list, f)
	})
	return list
}

// eachRequested calls take for each partition of a request. It ignores the notes of a sender that is not privileged.
func eachRequested(req *kmsg.FetchRequest, privileged bool, take func(partitionKey, replica.FetchPartition)) {
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			w := replica.FetchPartition{
				TopicID: t.TopicID, Offset: kafka.Offset(p.FetchOffset), LogStart: kafka.NoOffset,
				MaxBytes: int(p.PartitionMaxBytes), LeaderEpoch: kafka.NoEpoch, LastEpoch: kafka.NoEpoch,
			}
			w.Topic, w.Partition = t.Topic, kafka.PartitionID(p.Partition)
			if req.Version >= 5 {
				w.LogStart = kafka.Offset(p.LogStartOffset)
			}
			if req.Version >= 9 {
				w.LeaderEpoch = kafka.LeaderEpoch(p.CurrentLeaderEpoch)
			}
			if req.Version >= 12 {
				w.LastEpoch = kafka.LeaderEpoch(p.LastFetchedEpoch)
			}
			if privileged {
				w.Note = replicacore.NoteIn(&p.UnknownTags)
			}
			take(partitionKey{t.Topic, t.TopicID, w.Partition}, w)
		}
	}
}

// update adds or updates the partitions in the request and removes its forgotten partitions. The caller must hold s.mu.
func (s *session) update(req *kmsg.FetchRequest, privileged bool) {
	eachRequested(req, privileged, func(key partitionKey, want replica.FetchPartition) {
		if f := s.parts[key]; f != nil {
			if f.want = want; want.Note != nil {
				f.note = nil // The follower waits for the reply to its note.
			}
			s.activate(f)
			return
		}
		s.add(&cachedPartition{key: key, want: want, highWatermark: kafka.NoOffset, logStart: kafka.NoOffset})
	})
	for i := range req.ForgottenTopics {
		t := &req.ForgottenTopics[i]
		for _, p := range t.Partitions {
			key := partitionKey{t.Topic, t.TopicID, kafka.PartitionID(p)}
			if f := s.parts[key]; f != nil {
				f.unlink()
				delete(s.parts, key)
			}
		}
	}
}

func (s *session) add(f *cachedPartition) {
	s.parts[f.key] = f
	s.peak, s.oversized = max(s.peak, len(s.parts)), s.oversized || f.oversized()
	s.order.before(f)
}

// before inserts f before e in the ring. Inserting before the sentinel appends f.
func (e *cachedPartition) before(f *cachedPartition) {
	f.prev, f.next = e.prev, e
	e.prev.next, e.prev = f, f
}

func (e *cachedPartition) unlink() {
	e.prev.next, e.next.prev = e.next, e.prev
	e.prev, e.next = nil, nil
}

// active returns the partitions that are not idle, in read order. The caller must hold s.mu.
func (s *session) active() (list []*cachedPartition) {
	if !s.hasIdle() {
		list = make([]*cachedPartition, 0, len(s.parts))
	}
	for f := s.order.next; f != &s.order; f = f.next {
		list = append(list, f)
	}
	return list
}

// recordResponse stores the offsets that are sent for a partition and reports whether an incremental response must include it. A partition that
// returned records moves to the end of the read order, so that no partition starves (CachedPartition.maybeUpdateResponseData).
func (s *session) recordResponse(f *cachedPartition, p *kmsg.FetchResponseTopicPartition, bytes int, note *deletion.Note) bool {
	mark, start := kafka.Offset(p.HighWatermark), kafka.Offset(p.LogStartOffset)
	changed := bytes > 0 || mark != f.highWatermark || start != f.logStart || p.PreferredReadReplica >= 0 || !sameNote(note, f.note)
	f.highWatermark, f.logStart, f.note = mark, start, note
	if p.ErrorCode != 0 || p.DivergingEpoch.Epoch >= 0 {
		f.highWatermark, changed = kafka.NoOffset, true // report the partition again once the condition clears
	}
	if bytes > 0 && f.next != nil {
		f.unlink()
		s.order.before(f)
	}
	return changed
}

// upToDate reports whether the client already has all information in r.
func (s *session) upToDate(f *cachedPartition, r *replica.FetchResult) bool {
	return r.Err == nil && r.Records.Len() == 0 && r.Diverging.Epoch == kafka.NoEpoch && r.Preferred == kafka.NoLeader &&
		r.HighWatermark == f.highWatermark && r.LogStart == f.logStart && sameNote(r.Note, f.note)
}

func sameNote(a, b *deletion.Note) bool { return a == b || a != nil && b != nil && *a == *b }

// create creates a session. It returns nil if the cache is full and the owner has used its share.
func (s *sessions) create(parts []*cachedPartition, owner fair.Owner, privileged, byID bool, nowMs int64) *session {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !privileged && !s.admitsPartitions(owner, len(parts), nowMs) {
		return nil
	}
	if len(s.byID) >= s.limit && !s.evict(owner, privileged, len(parts), nowMs) && (privileged || !s.slots.Admits(owner, 1, s.consumerSlots())) {
		return nil
	}
	n := &session{
		id: s.newID(), owner: owner, privileged: privileged, byID: byID, createdMs: nowMs, lastUsedMs: nowMs,
		size: len(parts), epoch: nextEpoch(initialEpoch), parts: make(map[partitionKey]*cachedPartition, len(parts)),
	}
	n.order.prev, n.order.next = &n.order, &n.order
	n.idle.prev, n.idle.next = &n.idle, &n.idle
	if privileged {
		n.idleSet, n.lastRefreshMs = replica.NewIdlePartitions(), nowMs
	}
	for _, f := range parts {
		n.add(f)
	}
	if !privileged { // Both calls succeed, because sessions have only been removed since the checks above.
		s.chargePartitions(n)
		s.slots.Admit(n, owner, 1, s.consumerSlots(), s.drop)
	}
	s.byID[n.id] = n
	return n
}

// consumerSlots returns the number of slots that followers do not use.
func (s *sessions) consumerSlots() int { return s.limit - (len(s.byID) - s.slots.Used()) }

// admitsPartitions reports whether an owner may add partitions. At the limit, it first removes the stale sessions of consumers.
func (s *sessions) admitsPartitions(owner fair.Owner, count int, nowMs int64) bool {
	if s.partitions.Used()+count > maxSessionPartitions {
		for _, e := range s.byID {
			if !e.privileged && nowMs-e.lastUsedMs > sessionStaleMs {
				s.drop(e)
			}
		}
	}
	return s.partitions.Admits(owner, count, maxSessionPartitions)
}

// chargePartitions charges the growth of a consumer's session, and reports whether it is within the owner's share.
func (s *sessions) chargePartitions(e *session) bool {
	growth := e.peak - e.charged
	e.charged = e.peak
	return growth == 0 || s.partitions.Admit(e, e.owner, growth, maxSessionPartitions, s.drop)
}

func (s *sessions) newID() int32 {
	for {
		if id := rand.Int32N(math.MaxInt32-1) + 1; s.byID[id] == nil {
			return id
		}
	}
}

// evict tries to free a slot for a new session. It evicts a stale session if one exists. Otherwise it evicts the lowest-priority session, provided
// that the new session has a higher priority (FetchSessionCache.tryEvict). It scans all sessions, of which there are at most 1,000 by default.
//
// A client chooses the size of its session, so a consumer can outrank only the sessions of its own owner and of owners with more sessions.
func (s *sessions) evict(owner fair.Owner, privileged bool, size int, nowMs int64) bool {
	var stale, minimum *session
	held := s.slots.Held(owner)
	for _, e := range s.byID {
		if nowMs-e.lastUsedMs > sessionStaleMs && (stale == nil || e.lastUsedMs < stale.lastUsedMs) {
			stale = e
		}
		old := nowMs-e.createdMs > sessionStaleMs
		outranked := (old || privileged && !e.privileged) && e.lessThan(privileged, size)
		if outranked && (minimum == nil || e.lessThan(minimum.privileged, minimum.size)) && (privileged || e.owner == owner || s.slots.Held(e.owner) > held) {
			minimum = e
		}
	}
	victim := cmp.Or(stale, minimum)
	if victim != nil {
		s.drop(victim)
	}
	return victim != nil
}

// lessThan reports whether s has a lower priority than a session with the given properties. Follower sessions rank above consumer sessions, and
// larger sessions above smaller ones.
func (s *session) lessThan(privileged bool, size int) bool {
	if s.privileged != privileged {
		return privileged
	}
	return s.size < size
}

// drop removes a session. The caller must hold s.mu.
func (s *sessions) drop(e *session) {
	delete(s.byID, e.id)
	s.slots.Release(e)
	s.partitions.Release(e)
}

func (s *sessions) remove(id int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.byID[id]; e != nil {
		s.drop(e)
	}
}

func (s *sessions) find(id int32) *session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byID[id]
}

// touch records the use and the new size of a session. It returns false if the session would exceed its owner's share of the partitions or has been
// evicted. The caller must hold e.mu.
func (s *sessions) touch(e *session, nowMs int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	e.size, e.lastUsedMs = len(e.parts), nowMs
	if s.byID[e.id] != e {
		return false
	}
	growth := e.peak - e.charged
	return e.privileged || growth == 0 || s.admitsPartitions(e.owner, growth, nowMs) && s.chargePartitions(e)
}
