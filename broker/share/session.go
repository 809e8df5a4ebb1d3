package share

import (
	"slices"
	"sync"

	"kvorum/broker/share/core"
	"kvorum/internal/bounded/fair"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Special share session epochs (ShareRequestMetadata).
const (
	InitialEpoch int32 = 0
	FinalEpoch   int32 = -1
)

// Sessions is the share session cache. It tracks the partitions that each member fetches from this broker, so that requests need not repeat them. A
// session ends when its connection closes. It is safe for concurrent use.
//
// A session is never evicted for another principal, because its acquired records would lose one of their delivery attempts.
type Sessions struct {
	limit int // group.share.max.share.sessions

	mu         sync.Mutex
	open       map[sessionKey]*session
	byConn     map[uint64][]sessionKey
	groups     map[string]int // number of sessions per group
	partitions int
	lost       int64
	// slots divides limit among the principals, and memory divides maxPartitions.
	slots, memory fair.Ledger[*session]
}

// maxPartitions limits the total number of partitions in all sessions. Each takes about 100 bytes. The limit allows 500 partitions per session at the
// default maximum number of sessions.
const maxPartitions = 1_000_000

type sessionKey struct {
	group  string
	member core.MemberID
}

type session struct {
	epoch int32 // expected epoch of the next request
	conn  uint64
	owner fair.Owner
	peak  int // the partitions that are charged to owner; parts and has never free memory
	parts []partitionKey
	has   map[partitionKey]*cachedPartition
}

// partitionKey identifies a partition in a session. It uses the topic ID, because the topic may be unknown or deleted.
type partitionKey struct {
	topic     kafka.TopicID
	partition kafka.PartitionID
}

// cachedPartition records whether a response has already included the partition.
type cachedPartition struct{ sent bool }

// NewSessions returns a cache that holds at most limit sessions.
func NewSessions(limit int) *Sessions {
	return &Sessions{limit: limit, open: map[sessionKey]*session{}, byConn: map[uint64][]sessionKey{}, groups: map[string]int{}}
}

// PartitionKeys is an ordered list of partitions, identified by topic ID.
type PartitionKeys = []partitionKey

// NewPartitionKey returns the key of a partition.
func NewPartitionKey(topic kafka.TopicID, partition int32) partitionKey {
	return partitionKey{topic, kafka.PartitionID(partition)}
}

// ID returns the topic ID.
func (p partitionKey) ID() kafka.TopicID { return p.topic }

// Number returns the partition index.
func (p partitionKey) Number() kafka.PartitionID { return p.partition }

// Begin updates the session for a ShareFetch request and returns the partitions to fetch. Epoch 0 opens a new session. Epoch -1 means that the
// current session is about to close, so nothing is fetched (SharePartitionManager.newContext).
func (s *Sessions) Begin(group string, member core.MemberID, epoch int32, conn uint64, owner fair.Owner, add, forget PartitionKeys) (PartitionKeys, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := sessionKey{group, member}
	sess := s.open[k]
	if epoch == InitialEpoch {
		s.end(k)
		sess = &session{epoch: 1, conn: conn, owner: owner, has: map[partitionKey]*cachedPartition{}}
		if !s.slots.Overcommit(sess, owner, 1, s.limit) {
			return nil, errcode.ShareSessionLimitReached.Err()
		}
		s.open[k] = sess
		s.groups[group]++
		s.byConn[conn] = append(s.byConn[conn], k)
	} else if err := sess.advance(epoch); err != nil || epoch == FinalEpoch {
		return nil, err
	}
	add = sess.missing(add)
	if growth := len(sess.parts) + len(add) - sess.peak; growth > 0 {
		if !s.memory.Overcommit(sess, sess.owner, growth, maxPartitions) {
			return nil, errcode.New(errcode.InvalidRequest, "too many partitions in share sessions: this broker already has %d", s.memory.Used())
		}
		sess.peak += growth
	}
	s.partitions += sess.change(add, forget)
	return slices.Clone(sess.parts), nil
}

// Acknowledge updates the session for a ShareAcknowledge request, which cannot open a session (SharePartitionManager.acknowledgeSessionUpdate).
func (s *Sessions) Acknowledge(group string, member core.MemberID, epoch int32) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if epoch == InitialEpoch {
		return errcode.InvalidShareSessionEpoch.Err()
	}
	return s.open[sessionKey{group, member}].advance(epoch)
}

// advance checks the epoch of a request that continues or ends the session, which is nil if it does not exist. If the session continues, advance
// increments its epoch, wrapping around to 1.
func (s *session) advance(epoch int32) error {
	switch {
	case s == nil:
		return errcode.ShareSessionNotFound.Err()
	case epoch == FinalEpoch:
		return nil
	case epoch != s.epoch:
		return errcode.InvalidShareSessionEpoch.Err()
	}
	s.epoch = max(s.epoch+1, 1)
	return nil
}

// missing returns the given partitions that are not in the session.
func (s *session) missing(keys PartitionKeys) (missing PartitionKeys) {
	for _, p := range keys {
		if s.has[p] == nil {
			missing = append(missing, p)
		}
	}
	return missing
}

// change adds and removes partitions and returns the net change in their number.
func (s *session) change(add, forget PartitionKeys) int {
	before := len(s.parts)
	for _, p := range add {
		if s.has[p] == nil {
			s.has[p] = new(cachedPartition)
			s.parts = append(s.parts, p)
		}
	}
	if len(forget) > 0 {
		for _, p := range forget {
			delete(s.has, p)
		}
		s.parts = slices.DeleteFunc(s.parts, func(p partitionKey) bool { return s.has[p] == nil })
	}
	return len(s.parts) - before
}

// MustInclude reports whether the response must include a partition. It must if the partition has records or an error, if no response has included it yet,
// or if the previous response had an error for it (CachedSharePartition.maybeUpdateResponseData).
func (s *Sessions) MustInclude(group string, member core.MemberID, at partitionKey, failed, records bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	sess := s.open[sessionKey{group, member}]
	if sess == nil || sess.has[at] == nil {
		return failed || records
	}
	t := sess.has[at]
	include := failed || records || !t.sent
	t.sent = !failed
	return include
}

// End removes a session and returns its partitions. last is true if it was the group's last session.
func (s *Sessions) End(group string, member core.MemberID) (read PartitionKeys, last bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.end(sessionKey{group, member})
}

func (s *Sessions) end(k sessionKey) (read PartitionKeys, last bool) {
	sess := s.open[k]
	if sess == nil {
		return nil, false
	}
	delete(s.open, k)
	s.slots.Release(sess)
	s.memory.Release(sess)
	s.partitions -= len(sess.parts)
	if s.byConn[sess.conn] = slices.DeleteFunc(s.byConn[sess.conn], func(o sessionKey) bool { return o == k }); len(s.byConn[sess.conn]) == 0 {
		delete(s.byConn, sess.conn)
	}
	if s.groups[k.group]--; s.groups[k.group] == 0 {
		delete(s.groups, k.group)
		last = true
	}
	return sess.parts, last
}

// ClosedSession describes a session that ended because its connection closed.
type ClosedSession struct {
	Group  string
	Member core.MemberID
	Read   PartitionKeys
	Last   bool // whether it was the group's last session
}

// Disconnected removes and returns the sessions of a closed connection.
func (s *Sessions) Disconnected(conn uint64) (lost []ClosedSession) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range slices.Clone(s.byConn[conn]) {
		read, last := s.end(k)
		s.lost++
		lost = append(lost, ClosedSession{k.group, k.member, read, last})
	}
	return lost
}

// SessionCounts holds the metrics of the share session cache.
type SessionCounts struct {
	Sessions, Partitions int
	Lost                 int64 // sessions ended by a disconnect since the broker started
}

// Counts returns the current metrics.
func (s *Sessions) Counts() SessionCounts {
	s.mu.Lock()
	defer s.mu.Unlock()
	return SessionCounts{len(s.open), s.partitions, s.lost}
}
