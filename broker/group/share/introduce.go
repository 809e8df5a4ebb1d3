package share

import (
	"bytes"
	"slices"

	"kvorum/broker/group/kind"
	"kvorum/internal/kafka"
)

// Initialize is a task: the share coordinator is to know of partitions, with deliveries from an
// offset on. Initialized or Failed says what has come of it.
type Initialize struct {
	Group string
	Epoch int32 // of the state: what leaders write by earlier ones is refused then
	From  []From
}

// From is where the deliveries of some partitions begin; -1: where the group's settings say.
type From struct {
	Part
	Offset int64
}

// The events that tell how it went with partitions.
type (
	// Initialized says that they can be read.
	Initialized Parts
	// Failed says that the share coordinator does not take them. They are tried again with the next
	// heartbeat of who subscribes to them.
	Failed Parts
	// Forgotten says that it has nothing of these topics any more.
	Forgotten Parts
	// TopicsDeleted says that these are gone.
	TopicsDeleted map[kafka.TopicID]bool
)

// Outcome sorts the partitions of the task by what has come of them. Those that begin where the
// group's settings say count together with the others of their topic: a partition that was tried again
// alone would begin like one that the topic has got since (initialize).
func (i Initialize) Outcome(refused func(kafka.TopicID, int32) bool) (done Initialized, failed Failed) {
	broken := map[kafka.TopicID]bool{}
	for _, from := range i.From {
		if from.Offset < 0 && slices.ContainsFunc(from.Partitions, func(n int32) bool { return refused(from.ID, n) }) {
			broken[from.ID] = true
		}
	}
	for _, from := range i.From {
		for _, n := range from.Partitions {
			part := Part{ID: from.ID, Name: from.Name, Partitions: []int32{n}}
			if refused(from.ID, n) || from.Offset < 0 && broken[from.ID] {
				failed = append(failed, part)
			} else {
				done = append(done, part)
			}
		}
	}
	return done, failed
}

// retryMs is after how long partitions are tried again of which nothing was heard: the client that has
// set their offsets has hung up meanwhile (group.share.initialize.retry.interval.ms).
const retryMs = 30_000

// introduce has the share coordinator told of partitions that the group subscribes to and that it
// does not know yet (GroupMetadataManager.maybeCreateInitializeShareGroupStateRequest).
func (g *Group) introduce(t *kind.Turn) {
	if len(g.status().making) > 0 && t.NowMs >= g.toldMs+retryMs {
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
			if !p.made.has(topic.ID, n) && !p.making.has(topic.ID, n) {
				part.Partitions = append(part.Partitions, n)
			}
		}
		if len(part.Partitions) > 0 {
			missing = append(missing, part)
		}
	}
	if len(missing) > 0 {
		missing = Parts{}.with(missing...)
		g.save(t, &progress{p.making.with(missing...), p.made, p.unmaking.drop(topicsOf(missing))})
		g.initialize(t, missing, p)
	}
	g.known = t.Topics.Offset()
}

// status is what is on record, or nothing.
func (g *Group) status() *progress {
	if g.progress == nil {
		return &progress{}
	}
	return g.progress
}

func (g *Group) save(t *kind.Turn, p *progress) {
	t.Write(kind.Key{Type: typeProgress, Group: g.id}, p.value())
}

// initialize gives the task. Partitions that a topic gets while the group reads it begin with their
// first record, so that none is lost; before holds what was known until now.
func (g *Group) initialize(t *kind.Turn, parts Parts, before *progress) {
	g.toldMs = t.NowMs
	task := Initialize{Group: g.id, Epoch: g.epoch}
	for _, p := range parts {
		offset := int64(-1)
		if topicsOf(before.made)(p.ID) || topicsOf(before.making)(p.ID) {
			offset = 0
		}
		task.From = append(task.From, From{p, offset})
	}
	t.Do(task)
}

// resume goes on with partitions of which nothing was heard any more, as when the coordinator has
// changed. Those that were known already keep what they have: an admin who has wanted to change that
// was not told that it is done.
func (g *Group) resume(t *kind.Turn) {
	p := g.status()
	if left := p.making.without(p.made); len(left) > 0 {
		g.initialize(t, left, &progress{made: p.made})
	}
}

// Hear implements kind.Group.
func (g *Group) Hear(t *kind.Turn, e any) {
	p := g.progress
	if p == nil {
		return // the group was deleted meanwhile
	}
	next := *p
	switch e := e.(type) {
	case Initialized:
		done := p.making.without(p.making.without(Parts{}.with(e...)))
		next.made, next.making = p.made.with(done...), p.making.without(done)
	case Failed:
		next.making = p.making.without(Parts{}.with(e...))
	case Forgotten:
		forgotten := topicsOf(Parts{}.with(e...))
		next = progress{p.making.drop(forgotten), p.made.drop(forgotten), p.unmaking.drop(forgotten)}
		// What it was told for members that have come meanwhile it may have forgotten as well, or not. With
		// their next heartbeat it is told again; if they have left, it is to forget that, too.
		for _, t := range p.making.with(p.made...) {
			if forgotten(t.ID) {
				next.unmaking = next.unmaking.with(Part{ID: t.ID, Name: t.Name})
			}
		}
	case TopicsDeleted:
		next = g.topicsDeleted(t, e)
	case TopicsRestored:
		next = g.topicsRestored(t, e)
	case Missing:
		next.made = p.made.without(Parts{}.with(e...))
	default:
		return
	}
	if value := next.value(); !bytes.Equal(value, p.value()) {
		t.Write(kind.Key{Type: typeProgress, Group: g.id}, value)
	}
}
