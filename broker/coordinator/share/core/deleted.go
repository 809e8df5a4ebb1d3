package core

import (
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/quorumrecovery"
	"kvorum/internal/kafka"
)

// The state of a deleted topic is retained for World.RestoreWindowMs, because the topic can be restored with its ID. No record stores the
// deadline: a new coordinator starts the window again, which can only retain the state for longer.

// TopicsDeleted is an event that reports deleted topics.
type TopicsDeleted map[kafka.TopicID]bool

func (t *step) topicsDeleted(topics TopicsDeleted) {
	deleted := func(id kafka.TopicID) bool { return topics[id] }
	if t.world.RestoreWindowMs > 0 {
		t.retain(deleted)
	} else {
		t.deleteTopics(deleted)
	}
}

// resumeRetention starts the window of the topics that were deleted before this coordinator loaded the log. After a quorum recovery, an absent topic may
// have been lost instead, so its state remains until the group is deleted.
func (t *step) resumeRetention() {
	if t.world.RestoreWindowMs > 0 && !quorumrecovery.Recovered(t.world.Image) {
		t.retain(func(id kafka.TopicID) bool { return t.world.Image.Topic(id) == nil })
	}
}

// retain starts the restore window of the deleted topics that have state here.
func (t *step) retain(deleted func(kafka.TopicID) bool) {
	for _, part := range t.parts.Keys() {
		if p, err := parseKey(part); err == nil && deleted(p.Topic) {
			t.out.Timers = append(t.out.Timers, logcore.TimerChange{
				Timer: logcore.Timer{Kind: retentionTimer, Of: string(p.Topic[:])}, AtMs: t.env.NowMs + t.world.RestoreWindowMs,
			})
		}
	}
}

// endRetention deletes the state of a topic that was not restored within its window.
func (t *step) endRetention(timer logcore.Timer) {
	if t.env.StaleMetadata {
		t.out.Timers = append(t.out.Timers, logcore.TimerChange{Timer: timer, AtMs: t.env.NowMs + logcore.StaleRetryMs})
		return
	}
	if expired := kafka.TopicID([]byte(timer.Of)); t.world.Image.Topic(expired) == nil {
		t.deleteTopics(func(id kafka.TopicID) bool { return id == expired })
	}
}

func (t *step) deleteTopics(deleted func(kafka.TopicID) bool) {
	for _, part := range t.parts.Keys() {
		if p, err := parseKey(part); err == nil && deleted(p.Topic) {
			t.delete(part)
		}
	}
}
