package share

import (
	"slices"

	"kvorum/broker/group/kind"
	"kvorum/broker/statelog/core"
	"kvorum/internal/kafka"
)

// A deleted topic can be restored with its ID for Rules.RestoreWindowMs. Until then its partitions stay initialized in the group's
// progress, and the share coordinator retains their state, so that the group continues where it was. No record stores the deadline: a new
// coordinator starts the window again, which can only retain the state for longer.

// retentionTimer ends the restore window of a deleted topic. Its Part is the 16 bytes of the topic ID.
const retentionTimer core.TimerKind = SessionTimer + 1

type (
	// TopicsRestored is the event that deleted topics exist again, with these names.
	TopicsRestored map[kafka.TopicID]string
	// Verify is a task: find out whether the share coordinator has retained the state of restored partitions. Apache Kafka and earlier
	// releases have not. The result is Missing.
	Verify struct {
		Group string
		Parts Parts
	}
	// Missing is the event that the share coordinator has no state for these partitions. The next heartbeat initializes them again.
	Missing Parts
)

// retain starts the restore window of those deleted topics that the group has read.
func (g *Group) retain(t *kind.Turn, deleted func(kafka.TopicID) bool) {
	for _, topic := range g.status().made {
		if deleted(topic.ID) {
			g.retained = g.retained.with(Part{ID: topic.ID})
			t.Effects.Timers = append(t.Effects.Timers, core.TimerChange{
				Timer: core.Timer{Kind: retentionTimer, Of: g.id, Part: string(topic.ID[:])}, AtMs: t.NowMs + rules(t).RestoreWindowMs,
			})
		}
	}
}

// topicsDeleted returns the progress after topics were deleted.
func (g *Group) topicsDeleted(t *kind.Turn, topics TopicsDeleted) progress {
	p, deleted := g.status(), func(id kafka.TopicID) bool { return topics[id] }
	next := progress{p.making.drop(deleted), p.made, p.unmaking.drop(deleted)}
	if rules(t).RestoreWindowMs > 0 {
		g.retain(t, deleted)
	} else {
		next.made = p.made.drop(deleted)
	}
	return next
}

// Retains reports whether the group has retained its position in one of the topics since that topic was deleted.
func (g *Group) Retains(topics TopicsRestored) bool {
	return slices.ContainsFunc(g.retained, func(p Part) bool { return topics[p.ID] != "" })
}

// topicsRestored returns the progress with the new names of the restored topics, and has their state verified.
func (g *Group) topicsRestored(t *kind.Turn, topics TopicsRestored) progress {
	next := *g.status()
	var restored Parts
	for _, topic := range next.made {
		if name := topics[topic.ID]; name != "" && topicsOf(g.retained)(topic.ID) {
			restored = append(restored, Part{topic.ID, name, topic.Partitions})
		}
	}
	g.retained = g.retained.drop(func(id kafka.TopicID) bool { return topics[id] != "" })
	if len(restored) > 0 {
		next.made = next.made.with(restored...)
		t.Do(Verify{g.id, restored})
	}
	return next
}

// endRetention forgets a topic that was not restored within its window.
func (g *Group) endRetention(t *kind.Turn, timer core.Timer) {
	id := kafka.TopicID([]byte(timer.Part))
	expired := func(other kafka.TopicID) bool { return other == id }
	g.retained = g.retained.drop(expired)
	if p := g.status(); t.Topics.Topic(id) == nil && topicsOf(p.made)(id) {
		g.save(t, &progress{p.making, p.made.drop(expired), p.unmaking})
	}
}
