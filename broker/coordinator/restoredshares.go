package coordinator

import (
	"context"
	"time"

	"kvorum/broker/group"
	"kvorum/broker/group/share"
	"kvorum/broker/sharestate"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
)

// verify tells a share group which partitions of restored topics have no state at the share coordinators. It retries until each partition
// has a response, its topic is deleted again, or ctx ends.
func (g *Groups) verify(ctx context.Context, p kafka.PartitionID, task share.Verify) {
	var missing share.Missing
	for questions := questionsAbout(sharestate.Summarize, task.Group, task.Parts); len(questions) > 0; {
		var unanswered []sharestate.Question
		for i, a := range g.persister.Ask(ctx, questions) {
			switch q := questions[i]; {
			case a.Err != nil && g.topicExists(q.Topic):
				unanswered = append(unanswered, q)
			case a.Err == nil && a.Start < 0 && a.StateEpoch <= 0: // a group initializes state with an epoch of at least 1
				missing = append(missing, share.Part{ID: q.Topic, Partitions: []int32{q.Partition}})
			}
		}
		if questions = unanswered; len(questions) > 0 && !clock.Rest(ctx, time.Second) {
			return
		}
	}
	if len(missing) > 0 {
		g.Logger.Warn("a share group's position in a restored topic was not retained", "group", task.Group, "partitions", len(missing))
		g.tell(ctx, p, group.Told{Group: task.Group, Event: missing})
	}
}

func (g *Groups) topicExists(id kafka.TopicID) bool { return g.config.Load().Topics.Topic(id) != nil }

// questionsAbout returns one question for each partition.
func questionsAbout(verb sharestate.Verb, id string, parts share.Parts) []sharestate.Question {
	var questions []sharestate.Question
	for _, t := range parts {
		for _, n := range t.Partitions {
			questions = append(questions, sharestate.Question{Verb: verb, Part: sharestate.Part{Group: id, Topic: t.ID, Partition: n}})
		}
	}
	return questions
}
