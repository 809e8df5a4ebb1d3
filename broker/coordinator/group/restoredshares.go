package group

import (
	"context"
	"time"

	"kvorum/broker/coordinator/group/core"
	"kvorum/broker/coordinator/group/core/share"
	sharestate "kvorum/broker/coordinator/share/core"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
)

// verify tells a share group which partitions of restored topics have no state at the share coordinators. It retries until each partition has a
// response, its topic is deleted again, or ctx is done.
func (g *Groups) verify(ctx context.Context, p kafka.PartitionID, task share.Verify) {
	var missing share.Missing
	for requests := shareStateRequests(sharestate.Summarize, task.Group, task.Parts); len(requests) > 0; {
		var pending []sharestate.Op
		for i, a := range g.persister.Ask(ctx, requests) {
			switch q := requests[i]; {
			case a.Err != nil && g.topicExists(q.Topic):
				pending = append(pending, q)
			case a.Err == nil && a.Start < 0 && a.StateEpoch <= 0: // a group initializes state with an epoch of at least 1
				missing = append(missing, share.Part{ID: q.Topic, Partitions: []int32{q.Partition}})
			}
		}
		if requests = pending; len(requests) > 0 && !clock.Sleep(ctx, time.Second) {
			return
		}
	}
	if len(missing) > 0 {
		g.Logger.Warn("share group offsets of a restored topic were not retained", "group", task.Group, "partitions", len(missing))
		g.deliver(ctx, p, core.GroupEvent{Group: task.Group, Event: missing})
	}
}

func (g *Groups) topicExists(id kafka.TopicID) bool { return g.config.Load().Topics.Topic(id) != nil }

// shareStateRequests returns one request for each partition.
func shareStateRequests(verb sharestate.OpType, id string, parts share.Parts) []sharestate.Op {
	var requests []sharestate.Op
	for _, t := range parts {
		for _, n := range t.Partitions {
			requests = append(requests, sharestate.Op{Type: verb, Part: sharestate.Part{Group: id, Topic: t.ID, Partition: n}})
		}
	}
	return requests
}
