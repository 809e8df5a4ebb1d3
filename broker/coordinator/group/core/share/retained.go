package share

import (
	"slices"

	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
)

// A deleted topic can be restored with its ID for Rules.RestoreWindowMs. During that time its partitions stay initialized in the group's progress and
// the share coordinator retains their state, so that the group can resume from its previous offsets. No record stores the deadline. A new coordinator
// restarts the window, which can only retain the state for longer.

// retentionTimer ends the restore window of a deleted topic. Its Part is the 16 bytes of the topic ID.
const retentionTimer logcore.TimerKind = SessionTimer + 1

type (
	// TopicsRestored reports that deleted topics were restored under these names.
	TopicsRestored map[kafka.TopicID]string
	// Verify is a task that checks whether the share coordinator has retained the state of restored partitions. Apache Kafka and earlier kvorum releases
	// do not retain it. The result is reported as Missing.
	Verify struct {
		Group string
		Parts Parts
	}
	// Missing reports that the share coordinator has no state for these partitions. The next heartbeat initializes them again.
	Missing Parts
)

// retain starts the restore window of each deleted topic that the group has consumed. If the deletion is not proven, the window has no end.
func (g *Group) retain(t *kind.Turn, proven bool, deleted func(kafka.TopicID) bool) {
	for _, topic := range g.status().initialized {
		if deleted(topic.ID) {
			g.retained = g.retained.with(Part{ID: topic.ID})
			if !proven {
				continue
			}
			t.Effects.Timers = append(t.Effects.Timers, logcore.TimerChange{
				Timer: logcore.Timer{Kind: retentionTimer, Of: g.id, Part: string(topic.ID[:])}, AtMs: t.NowMs + rules(t).RestoreWindowMs,
			})
		}
	}
}

// topicsDeleted returns the progress after topics were deleted.
func (g *Group) topicsDeleted(t *kind.Turn, topics TopicsDeleted) progress {
	p, deleted := g.status(), func(id kafka.TopicID) bool { return topics[id] }
	next := progress{p.initializing.drop(deleted), p.initialized, p.deleting.drop(deleted)}
	if rules(t).RestoreWindowMs > 0 {
		g.retain(t, true, deleted)
	} else {
		next.initialized = p.initialized.drop(deleted)
	}
	return next
}

// Retains reports whether the group has retained its position in one of the topics since that topic was deleted.
func (g *Group) Retains(topics TopicsRestored) bool {
	return slices.ContainsFunc(g.retained, func(p Part) bool { return topics[p.ID] != "" })
}

// topicsRestored returns the progress with the new names of the restored topics, and schedules a Verify task for them.
func (g *Group) topicsRestored(t *kind.Turn, topics TopicsRestored) progress {
	next := *g.status()
	var restored Parts
	for _, topic := range next.initialized {
		if name := topics[topic.ID]; name != "" && topicsOf(g.retained)(topic.ID) {
			restored = append(restored, Part{topic.ID, name, topic.Partitions})
		}
	}
	g.retained = g.retained.drop(func(id kafka.TopicID) bool { return topics[id] != "" })
	if len(restored) > 0 {
		next.initialized = next.initialized.with(restored...)
		t.Do(Verify{g.id, restored})
	}
	return next
}

// endRetention removes a topic that was not restored within its window.
func (g *Group) endRetention(t *kind.Turn, timer logcore.Timer) {
	if t.StaleMetadata {
		t.Effects.Timers = append(t.Effects.Timers, logcore.TimerChange{Timer: timer, AtMs: t.NowMs + logcore.StaleRetryMs})
		return
	}
	id := kafka.TopicID([]byte(timer.Part))
	expired := func(other kafka.TopicID) bool { return other == id }
	g.retained = g.retained.drop(expired)
	if p := g.status(); t.Topics.Topic(id) == nil && topicsOf(p.initialized)(id) {
		g.save(t, &progress{p.initializing, p.initialized.drop(expired), p.deleting})
	}
}
