package handler

import (
	"cmp"
	"maps"
	"sync"
	"sync/atomic"

	"kvorum/metadatalog/image"
)

// TopicCounts holds the traffic counters of one topic since this broker first served it (BrokerTopicMetrics). Produce and Fetch requests count once
// per partition.
type TopicCounts struct {
	MessagesIn, BytesIn, BytesOut, BytesRejected atomic.Int64
	ProduceRequests, FailedProduceRequests       atomic.Int64
	FetchRequests, FailedFetchRequests           atomic.Int64

	ShareFetches, FailedShareFetches                   atomic.Int64
	ShareAcknowledgements, FailedShareAcknowledgements atomic.Int64
}

// topicCounters holds the counters of each topic. A lookup reads an immutable map, so it needs no lock and no allocation.
//
// Topic names come from client requests, but only topics with a partition on this broker get here. At most max topics get their own counters, and the
// others share rest. Deleted topics are removed when the map is full and whenever the counters are read.
type topicCounters struct {
	max   int
	known atomic.Pointer[map[string]*TopicCounts]
	rest  TopicCounts

	mu   sync.Mutex                  // serializes updates of known
	full atomic.Pointer[image.Image] // the image for which known was last found to be full
}

func newTopicCounters(limit int) *topicCounters {
	t := &topicCounters{max: limit}
	t.known.Store(&map[string]*TopicCounts{})
	return t
}

// of returns a topic's counters, or the shared counters if the topic limit is reached.
func (t *topicCounters) of(name string, im *image.Image) *TopicCounts {
	if c := (*t.known.Load())[name]; c != nil {
		return c
	}
	if t.full.Load() == im { // same image, so no topic can have been deleted
		return &t.rest
	}
	return t.add(name, im)
}

func (t *topicCounters) add(name string, im *image.Image) *TopicCounts {
	t.mu.Lock()
	defer t.mu.Unlock()
	known := *t.known.Load()
	if c := known[name]; c != nil {
		return c
	}
	var next map[string]*TopicCounts
	if len(known) < t.max {
		next = maps.Clone(known)
	} else {
		next = withoutDeleted(known, im)
	}
	if len(next) >= t.max {
		t.full.Store(im)
		return &t.rest
	}
	c := new(TopicCounts)
	next[name] = c
	t.known.Store(&next)
	return c
}

// withoutDeleted returns a copy of known with only the topics that exist in im.
func withoutDeleted(known map[string]*TopicCounts, im *image.Image) map[string]*TopicCounts {
	next := maps.Clone(known)
	maps.DeleteFunc(next, func(name string, _ *TopicCounts) bool { return im.TopicByName(name) == nil })
	return next
}

// OtherTopics is the name under which topics beyond the limit are reported. It is not a valid topic name.
const OtherTopics = "(other)"

// EachTopic calls f with the counters of each existing topic. It then calls f for OtherTopics if any request was counted there.
func (h *Handlers) EachTopic(f func(name string, c *TopicCounts)) {
	t := h.topics
	t.mu.Lock()
	known := withoutDeleted(*t.known.Load(), h.cfg.Image())
	t.known.Store(&known)
	t.mu.Unlock()
	for name, c := range known {
		f(name, c)
	}
	if r := &t.rest; r.ProduceRequests.Load()+r.FetchRequests.Load()+r.ShareFetches.Load() > 0 {
		f(OtherTopics, r)
	}
}

// countShared counts a share group request once per topic, as Apache Kafka does. at returns the topic and the result of each of the n partitions. The
// partitions of a topic must be adjacent.
func (c *call) countShared(
	n int, at func(int) (topic string, err error), counters func(*TopicCounts) (all, failed *atomic.Int64),
) {
	for i := 0; i < n; {
		topic, firstErr := at(i)
		for i++; i < n; i++ {
			next, err := at(i)
			if next != topic {
				break
			}
			firstErr = cmp.Or(firstErr, err)
		}
		all, failed := counters(c.topics.of(topic, c.image))
		if all.Add(1); firstErr != nil {
			failed.Add(1)
		}
	}
}
