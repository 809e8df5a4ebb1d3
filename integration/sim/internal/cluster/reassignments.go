package cluster

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/deletion"
	"kvorum/integration/sim/internal/network"
	"kvorum/integration/sim/internal/powerloss"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/statetable"
)

// A reassignment removes a broker's replica of a partition and later adds it back. The log is deleted, and the new log must replicate all records
// before it can rejoin the ISR.

// move removes a partition's replica from a broker and returns a function that adds it back.
func (w *World) move(b *Broker, which int) (end func()) {
	names := DataPartitions()
	name := names[which%len(names)]
	var left, all []kafka.BrokerID
	assigned := w.Brokers
	if w.balancing != nil {
		if assigned = w.Assigned(name); len(assigned) < replicationFactor {
			return nil
		}
		b = assigned[int(b.ID)%replicationFactor]
	}
	for i := range replicationFactor {
		id := assigned[(which+i)%replicationFactor].ID
		if all = append(all, id); id != b.ID {
			left = append(left, id)
		}
	}
	w.reassign(name, left)
	return func() { w.reassign(name, all) }
}

// reassign requests a reassignment from the active controller, or a cancellation if replicas is nil.
func (w *World) reassign(name kafka.TopicPartition, replicas []kafka.BrokerID) {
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
	w.operate("", req, func(kmsg.Response) {})
}

// AllPlaced reports whether every partition has its replication factor and no reassignment is in progress. It requests missing replicas again, and
// replaces a reassignment of the operator that waits for a broker that has left.
func (w *World) AllPlaced() bool {
	c := w.activeController()
	if c == nil {
		return false
	}
	done := true
	for _, name := range w.Partitions() {
		p := PartitionIn(c.state.Image, name)
		retry := len(p.Replicas) != replicationFactor
		if p.Reassigning() {
			retry = slices.ContainsFunc(p.Replicas, func(id kafka.BrokerID) bool {
				return w.Brokers[id].outOfService && !slices.Contains(p.Removing, id) && !w.balancing.audit.ByBalancer(name)
			})
		}
		done = done && !retry && !p.Reassigning()
		if retry && w.Step%1024 == 0 {
			w.reassign(name, w.destinations()[:replicationFactor])
		}
	}
	return done
}

// destinations returns the brokers on which the operator would place replicas.
func (w *World) destinations() (ids []kafka.BrokerID) {
	for _, b := range w.inService() {
		if !w.Plan.Balancer.LastDiskFull || int(b.ID) < len(w.Brokers)-1 {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// removeReplica stops and deletes the local replica of a partition that is not assigned to the broker. If the image may be stale, it only stops the
// replica.
func (b *Broker) removeReplica(name kafka.TopicPartition, id kafka.TopicID) {
	departure := deletion.Departure{Lagging: true}
	if p := b.Replica(name); p != nil {
		b.ledger.RemoveTails(func(key statetable.Partition) bool { return key == p.ledgerKey() })
		departure = p.departure()
		p.updateCheckpoint(func(c *checkpoint) { c.highWatermark, c.start = p.Log.HighWatermark(), p.Log.LogStart() })
		p.resign()
		p.dropCopy()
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
		must(b.wal.Release(name.String()))
		if b.w.deletions != nil {
			b.releaseLog(name, id, departure)
		}
		b.deleteLog(name)
		delete(b.journal, name)
		b.w.Event("replica removed")
	}
}

// deleteLog removes a partition's directory and everything that describes it.
func (b *Broker) deleteLog(name kafka.TopicPartition) {
	must(b.fs.RemoveAll("/" + name.String()))
	powerloss.Sync(b.fs, "/")
	delete(b.checkpoints, name)
	delete(b.inventory, name)
	delete(b.durable, name)
	delete(b.lacksBelow, name)
	delete(b.requested, name)
}

// countAddedReplica counts the replicas that reassignments have added.
func countAddedReplica(w *World, was, is *image.Partition) {
	if was != nil && len(is.Replicas) == replicationFactor && len(was.Adding) > 0 && len(is.Adding) == 0 {
		w.Event("replica added")
	}
}
