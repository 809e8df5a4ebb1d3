package share

import (
	"bytes"
	"slices"

	"kvorum/broker/coordinator/group/core/kind"
	"kvorum/internal/kafka"
)

// Initialize is a task that asks the share coordinator to initialize partitions with a start offset. The result is reported as Initialized or Failed.
type Initialize struct {
	Group string
	Epoch int32 // state epoch; leader writes with an earlier epoch are then rejected
	From  []From
}

// From is the start offset of a set of partitions. -1 means that the group's configs determine the offset.
type From struct {
	Part
	Offset int64
}

// These events report what happened to partitions.
type (
	// Initialized reports that the partitions can be consumed.
	Initialized Parts
	// Failed reports that the share coordinator rejected the partitions. They are retried on the next heartbeat of a subscriber.
	Failed Parts
	// StateDeleted reports that the share coordinator has deleted the state of these topics.
	StateDeleted Parts
	// TopicsDeleted reports that these topics were deleted.
	TopicsDeleted map[kafka.TopicID]bool
)

// Outcome splits the task's partitions into those that succeeded and those that failed. Partitions whose start offset comes from the group's configs
// succeed or fail together with the rest of their topic. A partition that was retried alone would be treated as newly added and would start at offset
// 0 (see initialize).
func (i Initialize) Outcome(rejected func(kafka.TopicID, int32) bool) (done Initialized, failed Failed) {
	broken := map[kafka.TopicID]bool{}
	for _, from := range i.From {
		if from.Offset < 0 && slices.ContainsFunc(from.Partitions, func(n int32) bool { return rejected(from.ID, n) }) {
			broken[from.ID] = true
		}
	}
	for _, from := range i.From {
		for _, n := range from.Partitions {
			part := Part{ID: from.ID, Name: from.Name, Partitions: []int32{n}}
			if rejected(from.ID, n) || from.Offset < 0 && broken[from.ID] {
				failed = append(failed, part)
			} else {
				done = append(done, part)
			}
		}
	}
	return done, failed
}

// retryMs is the delay before retrying an initialization that had no result, which happens if the client that set the offsets has disconnected
// (group.share.initialize.retry.interval.ms).
const retryMs = 30_000

// initializeMissing requests the initialization of subscribed partitions that the share coordinator does not know yet
// (GroupMetadataManager.maybeCreateInitializeShareGroupStateRequest).
func (g *Group) initializeMissing(t *kind.Turn) {
	if len(g.status().initializing) > 0 && t.NowMs >= g.initRequestedMs+retryMs {
		g.resume(t)
	}
	if g.known >= 0 && !t.Topics.ChangedSince(g.known) {
		return
	}
	p := g.status()
	var missing Parts
	for _, name := range g.topics.Keys() {
		topic := t.Topics.Named(name)
		if topic == nil {
			continue
		}
		part := Part{ID: topic.ID, Name: name}
		for n := range int32(topic.PartitionCount()) {
			if !p.initialized.has(topic.ID, n) && !p.initializing.has(topic.ID, n) {
				part.Partitions = append(part.Partitions, n)
			}
		}
		if len(part.Partitions) > 0 {
			missing = append(missing, part)
		}
	}
	if len(missing) > 0 {
		missing = Parts{}.with(missing...)
		g.save(t, &progress{p.initializing.with(missing...), p.initialized, p.deleting.drop(topicsOf(missing))})
		g.initialize(t, missing, p)
	}
	g.known = t.Topics.Offset()
}

// status returns the group's progress, or an empty progress if there is no record.
func (g *Group) status() *progress {
	if g.progress == nil {
		return &progress{}
	}
	return g.progress
}

func (g *Group) save(t *kind.Turn, p *progress) {
	t.Write(kind.Key{Type: typeProgress, Group: g.id}, p.value())
}

// initialize schedules an Initialize task. Partitions that are added to a topic that the group already consumes start at their first record, so that
// no record is skipped. before is the progress before this change.
func (g *Group) initialize(t *kind.Turn, parts Parts, before *progress) {
	g.initRequestedMs = t.NowMs
	task := Initialize{Group: g.id, Epoch: g.epoch}
	for _, p := range parts {
		offset := int64(-1)
		if topicsOf(before.initialized)(p.ID) || topicsOf(before.initializing)(p.ID) {
			offset = 0
		}
		task.From = append(task.From, From{p, offset})
	}
	t.Do(task)
}

// resume retries initializations that had no result, for example after a coordinator failover. Partitions that are already initialized keep their
// state, because the admin client that tried to reset them never received a successful response.
func (g *Group) resume(t *kind.Turn) {
	p := g.status()
	if left := p.initializing.without(p.initialized); len(left) > 0 {
		g.initialize(t, left, &progress{initialized: p.initialized})
	}
}

// HandleEvent implements kind.Group.
func (g *Group) HandleEvent(t *kind.Turn, e any) {
	p := g.progress
	if p == nil {
		return // the group has since been deleted
	}
	next := *p
	switch e := e.(type) {
	case Initialized:
		done := p.initializing.without(p.initializing.without(Parts{}.with(e...)))
		next.initialized, next.initializing = p.initialized.with(done...), p.initializing.without(done)
	case Failed:
		next.initializing = p.initializing.without(Parts{}.with(e...))
	case StateDeleted:
		forgotten := topicsOf(Parts{}.with(e...))
		next = progress{p.initializing.drop(forgotten), p.initialized.drop(forgotten), p.deleting.drop(forgotten)}
		// If members joined during the deletion, the deletion may also have removed the state that was initialized for them. Their next heartbeat
		// initializes it again. If they have left, that state must be deleted too.
		for _, t := range p.initializing.with(p.initialized...) {
			if forgotten(t.ID) {
				next.deleting = next.deleting.with(Part{ID: t.ID, Name: t.Name})
			}
		}
	case TopicsDeleted:
		next = g.topicsDeleted(t, e)
	case TopicsRestored:
		next = g.topicsRestored(t, e)
	case Missing:
		next.initialized = p.initialized.without(Parts{}.with(e...))
	default:
		return
	}
	if value := next.value(); !bytes.Equal(value, p.value()) {
		t.Write(kind.Key{Type: typeProgress, Group: g.id}, value)
	}
}
