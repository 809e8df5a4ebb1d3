package replica

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/listener/quota"
	"kvorum/metadatalog/image"
)

// throttle limits the bytes per second that this broker sends to, or fetches for, replicas that are out of sync and listed in their topic's config
// (KIP-73, ReplicationQuotaManager in Apache Kafka). Traffic of in-sync replicas is counted but never delayed, because throttling must not shrink the
// ISR.
type throttle struct {
	clock clock.Clock
	// rateKey is the broker config that holds the limit, and listKey is the topic config that lists the throttled replicas.
	rateKey, listKey string
	// topicCount is the number of topics that list replicas of this broker. If it is zero, a read costs one atomic load and does not even read the clock.
	topicCount atomic.Int32

	mu     sync.Mutex
	topics map[string]throttled // only topics that list replicas of this broker
	meter  quota.Meter
}

// throttled is the set of a topic's partitions whose replicas on this broker are throttled.
type throttled struct {
	all        bool
	partitions []kafka.PartitionID // ascending
}

func newThrottle(c clock.Clock, rateKey, listKey string, w quota.Window) *throttle {
	return &throttle{clock: c, rateKey: rateKey, listKey: listKey, topics: map[string]throttled{}, meter: quota.SimpleMeter(w)}
}

// updateRate updates the rate limit from the broker's configs.
func (t *throttle) updateRate(set *settings) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.meter.Bound = float64(set.layers.Number(t.rateKey))
}

// updateTopic updates a topic's throttled replicas from its configs. c is nil if the topic no longer has any configs.
func (t *throttle) updateTopic(topic string, c *image.ResourceConfig, self kafka.BrokerID) {
	var list throttled
	if c != nil {
		text, _ := c.Get(t.listKey)
		list = parseThrottledReplicas(text, self)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if list.all || len(list.partitions) > 0 {
		t.topics[topic] = list
	} else {
		delete(t.topics, topic)
	}
	t.topicCount.Store(int32(len(t.topics)))
}

// parseThrottledReplicas parses a list of throttled replicas and returns the partitions of broker self. The list was validated when it was set
// (TopicConfigHandler.parseThrottledPartitions in Apache Kafka).
func parseThrottledReplicas(text string, self kafka.BrokerID) (list throttled) {
	for entry := range strings.SplitSeq(text, ",") {
		entry = strings.TrimSpace(entry)
		if entry == "*" {
			return throttled{all: true}
		}
		partition, broker, _ := strings.Cut(entry, ":")
		if broker != strconv.Itoa(int(self)) {
			continue
		}
		if id, err := strconv.ParseInt(partition, 10, 32); err == nil {
			list.partitions = append(list.partitions, kafka.PartitionID(id))
		}
	}
	slices.Sort(list.partitions)
	return list
}

// isThrottled reports whether this broker's replica of tp is throttled. The caller must hold mu.
func (t *throttle) isThrottled(tp kafka.TopicPartition) bool {
	list, ok := t.topics[tp.Topic]
	if !ok {
		return false
	}
	_, found := slices.BinarySearch(list.partitions, tp.Partition)
	return list.all || found
}

// RateOf returns the limit in bytes per second, and reports whether this broker's replica of tp is throttled.
func (t *throttle) RateOf(tp kafka.TopicPartition) (rate float64, throttled bool) {
	if t.topicCount.Load() == 0 {
		return 0, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.meter.Bound, t.isThrottled(tp)
}

// Count records the bytes of a throttled partition, whether or not the replica is in sync.
func (t *throttle) Count(tp kafka.TopicPartition, bytes int) {
	if t.topicCount.Load() == 0 || bytes == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.isThrottled(tp) {
		t.meter.Record(float64(bytes), t.clock.Now())
	}
}

// Exceeded returns how long an out-of-sync replica must wait for the rate to fall within the limit, or 0 if it need not wait. The wait is at most one
// sample window.
func (t *throttle) Exceeded(tp kafka.TopicPartition) time.Duration {
	if t.topicCount.Load() == 0 {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.isThrottled(tp) {
		return 0
	}
	return t.meter.Wait(t.clock.Now())
}

// updateThrottles applies the config changes of an image to both throttles.
func (ps *Partitions) updateThrottles(c *image.Changes, set *settings) {
	for _, t := range []*throttle{ps.leaderThrottle, ps.followerThrottle} {
		t.updateRate(set)
		for r := range c.Configs() {
			if resource := r.Either().Resource; resource.Type == image.ResourceTopic {
				t.updateTopic(resource.Name, r.New, ps.self)
			}
		}
	}
}
