package cluster

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/sim/internal/network"
	"kvorum/integration/sim/internal/powerloss"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// A reassignment removes a broker's replica of a partition and later adds it back. The log is deleted, and the new log must replicate all records
// before it can rejoin the ISR.

// move removes a partition's replica from a broker and returns a function that adds it back.
func (w *World) move(b *Broker, which int) (end func()) {
	names := DataPartitions()
	name := names[which%len(names)]
	var left, all []kafka.BrokerID
	for i := range w.Brokers {
		id := w.Brokers[(which+i)%BrokerCount].ID
		if all = append(all, id); id != b.ID {
			left = append(left, id)
		}
	}
	w.reassign(name, left)
	return func() { w.reassign(name, all) }
}

// reassign requests a reassignment from the active controller. It does nothing if no controller is active.
func (w *World) reassign(name kafka.TopicPartition, replicas []kafka.BrokerID) {
	c := w.activeController()
	if c == nil {
		return
	}
	w.Tracef("reassigning %s to %v", name, replicas)
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = 1000
	p := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	p.Partition = int32(name.Partition)
	for _, id := range replicas {
		p.Replicas = append(p.Replicas, int32(id))
	}
	req.Topics = append(req.Topics,
		kmsg.AlterPartitionAssignmentsRequestTopic{Topic: name.Topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{p}})
	w.callController(network.Client, c, req, func(kmsg.Response) {})
}

// AllPlaced reports whether every partition has a replica on each broker and no reassignment is in progress. It requests missing replicas again.
func (w *World) AllPlaced() bool {
	c := w.activeController()
	if c == nil {
		return false
	}
	done := true
	for _, name := range DataPartitions() {
		p := PartitionIn(c.state.Image, name)
		switch {
		case len(p.Adding)+len(p.Removing) > 0:
			done = false
		case len(p.Replicas) < BrokerCount:
			done = false
			if w.Step%1024 == 0 {
				w.reassign(name, []kafka.BrokerID{0, 1, 2})
			}
		}
	}
	return done
}

// removeReplica stops and deletes the local replica of a partition that is not assigned to the broker. If the image may be stale, it only stops the
// replica.
func (b *Broker) removeReplica(name kafka.TopicPartition) {
	if p := b.Replica(name); p != nil {
		p.resign()
		p.follower, p.fetching = nil, network.Call{}
		p.Log.Fail(fmt.Errorf("replica was removed"))
		_ = p.Log.Close() // the failed log writes nothing on close
		for i := range b.Replicas {
			if b.Replicas[i] == p {
				b.Replicas = append(b.Replicas[:i:i], b.Replicas[i+1:]...)
				break
			}
		}
	}
	switch {
	case !b.has(name):
	case b.Unconfirmed:
		b.logsDeferred = true
	default:
		if err := b.fs.RemoveAll("/" + name.String()); err != nil {
			panic(err)
		}
		powerloss.Sync(b.fs, "/")
		delete(b.checkpoints, name)
		delete(b.journal, name)
		b.w.Event("replica removed")
	}
}

// countAddedReplica counts the replicas that reassignments have added.
func countAddedReplica(w *World, was, is *image.Partition) {
	if was != nil && len(is.Replicas) == BrokerCount && len(was.Adding) > 0 && len(is.Adding) == 0 {
		w.Event("replica added")
	}
}
