package replica

import (
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
)

// session is the follower's side of a fetch session (FetchSessionHandler in Apache Kafka). It mirrors the partition state that the leader has cached,
// so that a fetch lists only the partitions that changed, and an idle fetch lists none. The fetcher's loop owns it.
type session struct {
	id    int32
	epoch int32 // epoch of the next fetch; 0 creates a session that replaces id
	size  int   // number of partitions in the session
	// changed lists the partitions whose position may differ from the one in the session.
	changed []*fetchState
	// forgotten holds the partitions that the leader must remove from the session.
	forgotten map[partitionKey]struct{}
	// missedOffsets is true if a replica has ignored the log start offset and the high watermark in a response. Only a new session repeats them.
	missedOffsets bool

	// req and topics belong to the request being built, and are reused.
	req    kmsg.FetchRequest
	topics map[kafka.TopicID]int
}

func newSession() session {
	return session{forgotten: map[partitionKey]struct{}{}, topics: map[kafka.TopicID]int{}}
}

// touch marks a partition whose position may have changed.
func (s *session) touch(l *fetchState) {
	if !l.changed {
		l.changed = true
		s.changed = append(s.changed, l)
	}
}

// forget removes a partition from the session.
func (s *session) forget(key partitionKey, l *fetchState) {
	if l.inSession {
		l.inSession = false
		s.size--
		s.forgotten[key] = struct{}{}
	}
}

// reset makes the next fetch create a new session.
func (s *session) reset(states map[partitionKey]*fetchState) {
	s.epoch, s.size, s.missedOffsets = 0, 0, false
	clear(s.forgotten)
	for _, l := range states {
		l.inSession = false
		s.touch(l)
	}
}

// advance advances the session after the leader has accepted a fetch. An id of 0 means that the leader's session cache is full.
func (s *session) advance(id int32, states map[partitionKey]*fetchState) {
	switch {
	case id == 0 || s.missedOffsets:
		s.id = id
		s.reset(states)
	case s.epoch == math.MaxInt32:
		s.epoch = 1
	default:
		s.id = id
		s.epoch++
	}
}

// request builds the next fetch, or returns nil if there is nothing to fetch. wait is how long the leader may hold the request or, if req is nil, how
// long the fetcher can sleep. It ends no later than when the first delayed partition is due.
func (f *fetcher) request(epoch kafka.BrokerEpoch) (req *kmsg.FetchRequest, wait time.Duration) {
	s, rules := &f.session, &f.ps.rules
	req = &s.req
	req.ReplicaID, req.ReplicaState.ID, req.ReplicaState.Epoch = int32(f.ps.self), int32(f.ps.self), int64(epoch)
	req.MinBytes, req.MaxBytes = rules.MinBytes, rules.ResponseBytes
	req.Topics, req.ForgottenTopics = req.Topics[:0], req.ForgottenTopics[:0]
	req.UnknownTags = kmsg.Tags{}
	if f.ps.faults != nil && f.ps.faults.DiskStalled() {
		req.UnknownTags.Set(protocol.TagDiskStalled, nil)
	}
	clear(s.topics)
	for _, l := range s.changed {
		l.changed = false
		f.addToRequest(req, l)
	}
	s.changed = s.changed[:0]
	if wait = f.nextDelay(rules.MaxWait); s.size == 0 {
		s.reset(nil)
		return nil, wait
	}
	for key := range s.forgotten {
		t := kmsg.NewFetchRequestForgottenTopic()
		t.TopicID, t.Partitions = key.topic, []int32{int32(key.partition)}
		req.ForgottenTopics = append(req.ForgottenTopics, t)
	}
	clear(s.forgotten) // safe, because a failed fetch ends the session
	if s.epoch == 0 {
		req.ForgottenTopics = nil
	}
	req.SessionID, req.SessionEpoch = s.id, s.epoch
	req.MaxWaitMillis = int32((wait + time.Millisecond - 1).Milliseconds()) // Rounding down would poll until a delay expires.
	return req, wait
}

// addToRequest adds a partition to req if its position differs from the one in the session. It removes the partition from the session if the partition has
// nothing to fetch.
func (f *fetcher) addToRequest(req *kmsg.FetchRequest, l *fetchState) {
	s, key := &f.session, l.key()
	if f.states[key] != l || !l.delayedUntil.IsZero() {
		return
	}
	q, ok := l.partition.nextFetch()
	if !ok {
		s.forget(key, l)
		return
	}
	if q.unflushed { // The flush can cover a whole segment, so the other partitions must not wait for it.
		l.partition.Log().RequestFlush()
		f.backOff(l)
		return
	}
	if q.full {
		f.keepPolling() // only a fetch tells the leader that the disk has space again
	}
	var wait time.Duration
	if q.maxBytes, wait = f.allowance(l); wait > 0 {
		f.delayFor(l, wait)
		return
	}
	if l.inSession && q == l.sent {
		return
	}
	if !l.inSession {
		s.size++
	}
	l.sent, l.inSession = q, true
	delete(s.forgotten, key)
	at, ok := s.topics[key.topic]
	if !ok {
		at = len(req.Topics)
		s.topics[key.topic] = at
		if at < cap(req.Topics) {
			req.Topics = req.Topics[:at+1]
		} else {
			req.Topics = append(req.Topics, kmsg.NewFetchRequestTopic())
		}
		t := &req.Topics[at]
		t.Topic, t.TopicID, t.Partitions = l.partition.name.Topic, key.topic, t.Partitions[:0]
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.PartitionMaxBytes = int32(key.partition), q.maxBytes
	if q.full {
		p.PartitionMaxBytes = 0
	}
	p.FetchOffset, p.LogStartOffset = int64(q.Offset), int64(q.LogStart)
	p.CurrentLeaderEpoch, p.LastFetchedEpoch = int32(q.LeaderEpoch), int32(q.LastEpoch)
	if q.Noted {
		SetNote(&p.UnknownTags, q.Note)
	}
	req.Topics[at].Partitions = append(req.Topics[at].Partitions, p)
}
