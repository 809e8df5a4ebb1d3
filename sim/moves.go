package sim

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// Reassignments take a broker's replica of a partition away and give it back: its log is
// deleted, and a new one has to get all records before it may be in sync.

// move takes the replica of a partition from a broker, and gives it back at the end.
func (w *World) move(b *broker, which int) (end func()) {
	names := names()
	name := names[which%len(names)]
	var left, all []kafka.BrokerID
	for i := range w.brokers {
		id := w.brokers[(which+i)%brokerCount].id
		if all = append(all, id); id != b.id {
			left = append(left, id)
		}
	}
	w.reassign(name, left)
	return func() { w.reassign(name, all) }
}

// reassign asks the active controller for the replicas of a partition. Where there is none
// nothing comes of it.
func (w *World) reassign(name kafka.TopicPartition, replicas []kafka.BrokerID) {
	c := w.activeController()
	if c == nil {
		return
	}
	w.tell("%s is to be on %v", name, replicas)
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = 1000
	p := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	p.Partition = int32(name.Partition)
	for _, id := range replicas {
		p.Replicas = append(p.Replicas, int32(id))
	}
	req.Topics = append(req.Topics,
		kmsg.AlterPartitionAssignmentsRequestTopic{Topic: name.Topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{p}})
	w.ask(outside, c, req, func(kmsg.Response) {})
}

// allPlaced reports whether every partition is on all brokers and nothing moves any more.
// What is not is asked for again.
func (w *World) allPlaced() bool {
	c := w.activeController()
	if c == nil {
		return false
	}
	done := true
	for _, name := range names() {
		p := partitionIn(c.state.Image, name)
		switch {
		case len(p.Adding)+len(p.Removing) > 0:
			done = false
		case len(p.Replicas) < brokerCount:
			done = false
			if w.step%1024 == 0 {
				w.reassign(name, []kafka.BrokerID{0, 1, 2})
			}
		}
	}
	return done
}

// without deletes what a broker has of a partition that is not on it, unless its image may
// be old: then it only leaves the partition alone.
func (b *broker) without(name kafka.TopicPartition) {
	if p := b.partition(name); p != nil {
		p.resign()
		p.follower, p.fetching = nil, waiting{}
		p.log.Fail(fmt.Errorf("the replica was taken away"))
		_ = p.log.Close() // it writes nothing any more
		for i := range b.partitions {
			if b.partitions[i] == p {
				b.partitions = append(b.partitions[:i:i], b.partitions[i+1:]...)
				break
			}
		}
	}
	switch {
	case !b.has(name):
	case b.unconfirmed:
		b.undone = true
	default:
		if err := b.fs.RemoveAll("/" + name.String()); err != nil {
			panic(err)
		}
		syncPath(b.fs, "/")
		delete(b.checkpoints, name)
		delete(b.journal, name)
		b.w.event("replica removed")
	}
}

// tellMoved counts replicas that a reassignment has brought.
func tellMoved(w *World, was, is *image.Partition) {
	if was != nil && len(is.Replicas) == brokerCount && len(was.Adding) > 0 && len(is.Adding) == 0 {
		w.event("replica added")
	}
}
