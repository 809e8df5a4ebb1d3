package mirroring

import (
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/mirroring/core"
	"kvorum/broker/mirroring/source"
	"kvorum/internal/kafka"
)

// fetchState is a fetcher's state for one route.
type fetchState struct {
	*route
	// sent is the request that the source has in its fetch session. It is the zero value if the partition is not in the session.
	sent core.Request
	// queued is true while the state is in the fetcher's queue.
	queued    bool
	failures  int // consecutive failures of the partition
	notBefore time.Time
	// suspect is true if the partition must be fetched alone: either it was in a fetch whose response was too large, or it receives no records although
	// it is behind.
	suspect bool
	// planned is the partition's latest request, which unlike sent outlasts the session. swept is its value at the last sweep.
	planned, swept core.Request
}

// session builds the requests of an incremental fetch session (KIP-227), which list only the partitions whose position has changed. If the source creates
// no session, every request is a full one.
type session struct {
	id, epoch int32
	size      int
	// changed lists the partitions to send, and forgotten those to remove.
	changed   []*fetchState
	forgotten []*route
}

// set makes r the partition's position in the next request. The zero Request removes the partition.
func (s *session) set(f *fetchState, r core.Request) {
	switch {
	case r == f.sent:
		return
	case r.Kind == core.NoRequest:
		s.size--
		s.forgotten = append(s.forgotten, f.route)
	case f.sent.Kind == core.NoRequest:
		s.size++
		fallthrough
	default:
		s.changed = append(s.changed, f)
	}
	f.sent = r
}

// request returns the next request. byName is true if some topic has no ID.
func (s *session) request(wait time.Duration, maxBytes int32, byName bool) kmsg.Request {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.SessionID, req.SessionEpoch = -1, s.id, s.epoch
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(wait.Milliseconds()), 1, maxBytes
	listed, topics := map[kafka.TopicPartition]bool{}, map[string]int{}
	for _, f := range s.changed {
		name := f.partition.name
		if f.sent.Kind == core.NoRequest || listed[name] {
			continue
		}
		if _, found := topics[name.Topic]; !found {
			topics[name.Topic] = len(req.Topics)
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: name.Topic, TopicID: f.topicID})
		}
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch, p.PartitionMaxBytes = int32(name.Partition), int32(f.epoch), maxResponseBytes
		p.FetchOffset, p.LastFetchedEpoch = int64(f.sent.Offset), int32(f.sent.LastEpoch)
		t := &req.Topics[topics[name.Topic]]
		t.Partitions, listed[name] = append(t.Partitions, p), true
	}
	for _, r := range s.forgotten {
		if name := r.partition.name; !listed[name] && s.epoch > 0 {
			req.ForgottenTopics = append(req.ForgottenTopics,
				kmsg.FetchRequestForgottenTopic{Topic: name.Topic, TopicID: r.topicID, Partitions: []int32{int32(name.Partition)}})
		}
	}
	s.changed, s.forgotten = s.changed[:0], s.forgotten[:0]
	if byName {
		return source.Limit(req, source.LastNamedFetch)
	}
	return req
}

// advance continues the session after a response with a nonzero session ID.
func (s *session) advance(id int32) {
	s.id, s.epoch = id, s.epoch%math.MaxInt32+1
}
