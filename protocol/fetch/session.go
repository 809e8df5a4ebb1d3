package fetch

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// Position is everything that a request says about one partition, such as its fetch offset and leader epoch. Two equal positions must encode to the
// same fields, because a session does not send a position that equals the previous one.
type Position interface {
	comparable
	// Encode sets the fields of p other than the partition number.
	Encode(p *kmsg.FetchRequestTopicPartition)
}

// Partition is a session's state for one partition. The caller stores it with its own state for that partition, so that a fetch needs no lookup by key.
// It belongs to one session, and the caller must forget it before it sets another Partition with the same key.
type Partition[P Position] struct {
	Key Key

	position P
	// generation is the generation of the session when the partition joined it, or 0 if the partition has been forgotten or has never joined.
	generation uint64
	// listed is true while the partition is in Session.changed.
	listed bool
}

// Position returns the position that was last set, even if the partition has left the session since.
func (p *Partition[P]) Position() P { return p.position }

// Session is the client's side of an incremental fetch session (KIP-227; FetchSessionHandler in Apache Kafka). The broker caches the position of each
// partition in the session, so a request lists only the partitions that have changed, and the request of an idle client lists none.
//
// The invariant is that the broker's cache, once the next request has been applied to it, holds exactly the partitions for which Contains is true, each
// at its Position. Request assumes that the broker will apply the changes, and discards them. That is safe only because the caller reports the outcome
// of every request before it builds the next one:
//
//	outcome                          call      next request
//	response with a session ID       Advance   incremental, with the next epoch
//	response with session ID 0       Advance   full, because the broker's session cache is full
//	error for which Lost is true     Reset     full, and it can be sent immediately
//	any other error, or no response  Reset     full, because the broker may or may not have applied the changes
//
// A full request has epoch 0 and replaces the broker's cache. The session is empty at that point, so the caller must set all of its partitions again.
//
// The zero value is an empty session. A Session is not safe for concurrent use. Once its buffers have grown, it allocates only to forget a partition.
type Session[P Position] struct {
	// id is the broker's ID for the session, or 0 if there is none. It survives Reset, because a full request that names the old session closes it.
	// Otherwise the old session would occupy the broker's cache until it was evicted.
	id int32
	// epoch is the epoch of the next request.
	epoch int32
	// resets counts the calls of Reset. Each one starts a new generation, which removes all partitions without visiting them.
	resets uint64
	size   int

	// changed lists the partitions that were set since the last request. Some of them may have been forgotten since.
	changed []*Partition[P]
	// forgotten holds the partitions that the broker must remove. None of them is in the session: a broker applies removals last, so it would remove a
	// partition that a request both lists and forgets.
	forgotten map[Key]struct{}

	// req is reused for every request. byID and byName hold the indexes of its topics; byName is used only for topics without an ID.
	req    kmsg.FetchRequest
	byID   map[kafka.TopicID]int
	byName map[string]int
}

// generation is never 0, so a new Partition is not in the session.
func (s *Session[P]) generation() uint64 { return s.resets + 1 }

// Contains reports whether p is in the session.
func (s *Session[P]) Contains(p *Partition[P]) bool { return p.generation == s.generation() }

// Len returns the number of partitions in the session.
func (s *Session[P]) Len() int { return s.size }

// Set adds p to the session or changes its position. The next request lists p, unless p was already in the session at that position.
func (s *Session[P]) Set(p *Partition[P], position P) {
	if !s.Contains(p) {
		p.generation = s.generation()
		s.size++
		delete(s.forgotten, p.Key)
	} else if position == p.position {
		return
	}
	p.position = position
	if !p.listed {
		p.listed, s.changed = true, append(s.changed, p)
	}
}

// Forget removes p from the session. It does nothing if p is not in the session.
func (s *Session[P]) Forget(p *Partition[P]) {
	if !s.Contains(p) {
		return
	}
	p.generation = 0
	s.size--
	if s.forgotten == nil {
		s.forgotten = map[Key]struct{}{}
	}
	s.forgotten[p.Key] = struct{}{}
}

// Reset removes all partitions and makes the next request a full one.
func (s *Session[P]) Reset() {
	s.resets++
	s.epoch, s.size = 0, 0
	s.discardChanges()
}

func (s *Session[P]) discardChanges() {
	for _, p := range s.changed {
		p.listed = false
	}
	clear(s.changed) // The buffer must not keep the caller's state of a removed partition alive.
	s.changed = s.changed[:0]
	clear(s.forgotten)
}

// Request returns a consumer's request with the changes since the previous request. The caller sets the limits and, if it is a follower, the replica
// ID. The next call overwrites the request.
func (s *Session[P]) Request() *kmsg.FetchRequest {
	req := &s.req
	*req = kmsg.FetchRequest{Topics: req.Topics[:0], ForgottenTopics: req.ForgottenTopics[:0]}
	req.Default()
	req.SessionID, req.SessionEpoch = s.id, s.epoch
	if s.byID == nil {
		s.byID, s.byName = map[kafka.TopicID]int{}, map[string]int{}
	}
	clear(s.byID)
	clear(s.byName)
	var t *kmsg.FetchRequestTopic
	for _, p := range s.changed {
		if !s.Contains(p) {
			continue
		}
		// Most changes follow a response, which groups its partitions by topic, so the previous entry usually saves the lookup.
		if t == nil || t.TopicID != p.Key.TopicID || t.Topic != p.Key.Topic {
			t = s.topic(&p.Key)
		}
		p.position.Encode(addPartition(t, p.Key.Partition))
	}
	if s.epoch == 0 {
		clear(s.forgotten) // A full request removes every partition that it does not list.
	}
	for key := range s.forgotten {
		req.ForgottenTopics = append(req.ForgottenTopics,
			kmsg.FetchRequestForgottenTopic{Topic: key.Topic, TopicID: key.TopicID, Partitions: []int32{int32(key.Partition)}})
	}
	slices.SortFunc(req.ForgottenTopics, compareForgotten) // The request must not depend on the iteration order of a map.
	s.discardChanges()
	return req
}

func compareForgotten(a, b kmsg.FetchRequestForgottenTopic) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), bytes.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Partitions[0], b.Partitions[0]))
}

// topic returns the request's entry for a topic, and adds the entry if necessary. A new entry reuses the partition buffer of an earlier request.
func (s *Session[P]) topic(key *Key) *kmsg.FetchRequestTopic {
	next := len(s.req.Topics)
	var at int
	if key.TopicID.IsZero() {
		at = indexOf(s.byName, key.Topic, next)
	} else {
		at = indexOf(s.byID, key.TopicID, next)
	}
	if at == next {
		s.req.Topics = slices.Grow(s.req.Topics, 1)[:next+1]
		t := &s.req.Topics[at]
		t.Topic, t.TopicID, t.Partitions = key.Topic, key.TopicID, t.Partitions[:0]
	}
	return &s.req.Topics[at]
}

// indexOf returns the index of a key. A new key gets the index next.
func indexOf[K comparable](indexes map[K]int, key K, next int) int {
	if at, ok := indexes[key]; ok {
		return at
	}
	indexes[key] = next
	return next
}

// Lost reports whether the top-level error code of a response means only that the broker cannot continue the session, for example because it has
// evicted the session. A full request depends on no earlier state, so the same code in response to a full request is an ordinary error. Repeating that
// request without a backoff would be a busy loop.
func (s *Session[P]) Lost(code errcode.Code) bool {
	return s.epoch > 0 && (code == errcode.FetchSessionIDNotFound || code == errcode.InvalidFetchSessionEpoch || code == errcode.FetchSessionTopicIDError)
}

// Advance records the session ID of a response without a top-level error. If the broker has created no session, Advance resets the session and returns
// false. Such a response still has records, so a caller that uses Contains to process the partitions must do that first.
func (s *Session[P]) Advance(id int32) (continues bool) {
	if s.id = id; id == 0 {
		s.Reset()
		return false
	}
	s.epoch = s.epoch%math.MaxInt32 + 1 // The epoch wraps around to 1, because 0 would start a new session.
	return true
}
