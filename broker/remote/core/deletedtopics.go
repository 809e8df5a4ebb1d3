package core

import (
	"maps"

	"kvorum/internal/aging"
	"kvorum/internal/kafka"
)

const (
	// holdMs protects the segments of a topic that is about to be restored. It is longer than a restore takes.
	holdMs = 120_000
	// takeoverMs is how long the other brokers leave a due topic to the leader of its metadata partition, which may have missed the deletion.
	takeoverMs = 300_000
	// forgetMs is how long a due topic without segments is remembered, because a catalog that is still loading lists none.
	forgetMs = 86_400_000
	// MaxDeletedTopics limits the topics that a broker remembers. A cluster that deletes one tiered topic per minute stays far below it.
	MaxDeletedTopics = 100_000
)

// DeletedTopic is a topic that no longer exists but may still have remote segments.
type DeletedTopic struct {
	// LeftMs is the remaining restore window, or negative after it. It counts down only while the broker runs, as it does for the topic's local logs.
	LeftMs int64 `json:"left_ms"`
	// Witnessed is true if this broker applied the topic's deletion or was told to purge the topic. Otherwise the topic is merely absent from the
	// metadata, as it would be if the controllers had lost it.
	Witnessed bool `json:"witnessed"`

	heldMs int64
}

// DeletedTopics decides when the remote segments of deleted topics are deleted.
type DeletedTopics map[kafka.TopicID]DeletedTopic

// Verdict is what a broker does with the segments of a topic that is not in the metadata.
type Verdict int8

const (
	// Keep means that the topic can still be restored, or that another broker is deleting the segments.
	Keep Verdict = iota
	// Delete means that the broker deletes the segments.
	Delete
	// Report means that the operator must decide, because no broker has deleted the segments and this one has no evidence that it may.
	Report
)

// Deleted records the deletion of a topic. An earlier purge remains in effect, because a purge can overtake the metadata.
func (d DeletedTopics) Deleted(id kafka.TopicID, windowMs int64) {
	if !d[id].Witnessed {
		d.set(id, DeletedTopic{LeftMs: windowMs, Witnessed: true})
	}
}

// Purge ends the restore window of a topic, as soon as no hold protects it.
func (d DeletedTopics) Purge(id kafka.TopicID) {
	held := d[id].heldMs
	d.set(id, DeletedTopic{LeftMs: held, Witnessed: true, heldMs: held})
}

// Hold protects the segments of a topic whose restore is imminent.
func (d DeletedTopics) Hold(id kafka.TopicID) {
	if t, ok := d[id]; ok {
		t.LeftMs, t.heldMs = max(t.LeftMs, holdMs), holdMs
		d[id] = t
	}
}

// Advance counts the windows down. absent lists the topics that have remote segments but are not in the metadata.
func (d DeletedTopics) Advance(elapsedMs, windowMs int64, absent map[kafka.TopicID]bool) {
	for id, t := range d {
		t.LeftMs, t.heldMs = t.LeftMs-elapsedMs, max(0, t.heldMs-elapsedMs)
		d[id] = t
	}
	maps.DeleteFunc(d, func(id kafka.TopicID, t DeletedTopic) bool { return t.LeftMs < -forgetMs && !absent[id] })
	for id := range absent {
		if _, ok := d[id]; !ok {
			d.set(id, DeletedTopic{LeftMs: windowMs})
		}
	}
}

// Verdict returns what to do with a partition's segments. first is true for the leader of the partition's metadata partition.
func (d DeletedTopics) Verdict(id kafka.TopicID, first bool) Verdict {
	t, ok := d[id]
	switch {
	case ok && t.Witnessed && (t.LeftMs <= -aging.ScaleMs(takeoverMs) || first && t.LeftMs <= 0):
		return Delete
	case ok && !t.Witnessed && t.LeftMs <= -2*aging.ScaleMs(takeoverMs):
		return Report
	}
	return Keep
}

func (d DeletedTopics) set(id kafka.TopicID, t DeletedTopic) {
	if _, ok := d[id]; ok || len(d) < MaxDeletedTopics {
		d[id] = t
	}
}
