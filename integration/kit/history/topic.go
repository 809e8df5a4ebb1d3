package history

import (
	"fmt"
	"slices"
	"time"
)

// Unlimited disables a limit of a Retention.
const Unlimited = -1

// Retention holds the topic configs retention.ms and retention.bytes.
type Retention struct{ Ms, Bytes int64 }

// Forever deletes nothing.
var Forever = Retention{Unlimited, Unlimited}

// Policy is what a topic may delete when it is created.
type Policy struct {
	Retention Retention
	// Tombstones is the delete.retention.ms of a compacted topic, and zero for any other.
	Tombstones time.Duration
}

// Topic is one incarnation of a topic. A restored topic retains it, and a topic that is created again gets a new one.
type Topic struct {
	model      *Model
	name       string
	tombstones time.Duration
	partitions []*Partition
	// retentions are the configs that may be in effect. There are several after a request with an unknown result.
	retentions []*RetentionChange
	// expired is the latest timestamp that any retention has reached.
	expired time.Time
}

// NewTopic adds a topic without partitions.
func (m *Model) NewTopic(name string, p Policy) *Topic {
	return &Topic{model: m, name: name, tombstones: p.Tombstones, retentions: []*RetentionChange{{Retention: p.Retention}}}
}

// Grow adds partitions until the topic has the given number.
func (t *Topic) Grow(count int) {
	t.model.mu.Lock()
	defer t.model.mu.Unlock()
	for i := len(t.partitions); i < count; i++ {
		t.partitions = append(t.partitions, &Partition{
			Index: int32(i), topic: t, model: t.model, name: fmt.Sprintf("%s-%d", t.name, i),
			byID: map[ID]*write{}, byOffset: map[Offset]*write{}, byKey: map[string][]*write{},
		})
	}
}

// Partitions returns the partitions in order.
func (t *Topic) Partitions() []*Partition {
	t.model.mu.Lock()
	defer t.model.mu.Unlock()
	return slices.Clone(t.partitions)
}

// RetentionChange is a request to change a topic's retention.
type RetentionChange struct {
	Retention
	// inFlight is true while a copy of the request may wait in a paused node or behind a network partition, and overwrite a later change.
	inFlight bool
}

// Retention returns the retention that was last requested.
func (t *Topic) Retention() Retention {
	t.model.mu.Lock()
	defer t.model.mu.Unlock()
	return t.retentions[len(t.retentions)-1].Retention
}

// ChangingRetention must be called before the request is sent.
func (t *Topic) ChangingRetention(to Retention) *RetentionChange {
	t.model.mu.Lock()
	defer t.model.mu.Unlock()
	change := &RetentionChange{to, true}
	t.retentions = append(t.retentions, change)
	return change
}

// ChangedRetention reports that a change was acknowledged, so that earlier configs can expire no further records. retried is true if the request
// may have been sent more than once. Changes of one topic must not overlap.
func (t *Topic) ChangedRetention(change *RetentionChange, retried bool, now time.Time) {
	t.model.mu.Lock()
	defer t.model.mu.Unlock()
	t.expire(now)
	t.retentions = slices.DeleteFunc(t.retentions, func(c *RetentionChange) bool { return c != change && !c.inFlight })
	change.inFlight = retried
}

// Drained reports that no earlier request can still arrive.
func (t *Topic) Drained() {
	t.model.mu.Lock()
	defer t.model.mu.Unlock()
	for _, c := range t.retentions {
		c.inFlight = false
	}
}

// expire marks the records that the possible retentions allow the cluster to delete by now.
func (t *Topic) expire(now time.Time) {
	for _, r := range t.retentions {
		if limit := now.Add(-time.Duration(r.Ms) * time.Millisecond); r.Ms != Unlimited && limit.After(t.expired) {
			t.expired = limit
		}
		if r.Bytes != Unlimited {
			for _, p := range t.partitions {
				p.expireBeyond(r.Bytes)
			}
		}
	}
}
