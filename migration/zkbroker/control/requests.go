package control

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// The request versions that Kafka 3.4 to 3.9 brokers use with a KRaft controller. They are the only versions with the isKRaftController field.
const (
	leaderAndISRVersion   = 7
	updateMetadataVersion = 8
	stopReplicaVersion    = 4
)

// The types of LeaderAndIsr and UpdateMetadata requests (AbstractControlRequest.Type). A broker treats anything missing from a full request as
// deleted: it marks the replicas as stray and removes the topics from its metadata.
const (
	incremental int8 = 1
	full        int8 = 2
)

// The leader and leader epoch values that mark a topic as being deleted (LeaderAndIsr.LEADER_DURING_DELETE, EPOCH_DURING_DELETE).
const (
	leaderDuringDelete = -2
	epochDuringDelete  = -2
)

// noController is the controller ID with which an UpdateMetadata request makes a broker forget its controller.
const noController = -1

// Header holds the controller information used in every control request.
type Header struct {
	Controller kafka.NodeID
	// ControllerEpoch is the /controller_epoch of this controller's claim. Brokers reject requests with a lower epoch than they have already seen. It
	// differs from the KRaft epoch, which is sent with each partition.
	ControllerEpoch int32
	// Listener is inter.broker.listener.name, the listener that the controller and other brokers connect to.
	Listener string
}

// Full returns, in order, the requests that send a broker the complete metadata. They are used when the broker's state is unknown, because it has
// just registered or this controller has just claimed ZooKeeper. The first request has the brokers and all partitions, so that the broker can locate
// the leaders. The second has the broker's own replicas. As in Apache Kafka, a broker without replicas gets no LeaderAndIsr request, because an empty
// full request would mark all of its logs as stray.
func Full(h Header, im *image.Image, to *image.Broker) []kmsg.Request {
	b := batch{head: h, to: to, epoch: im.At().Epoch, live: liveIn(im)}
	for t := range im.Topics() {
		for id, p := range t.Partitions() {
			b.partition(t, id, p)
		}
	}
	return b.appendLeaderAndISR([]kmsg.Request{b.updateMetadata(full, b.topics)}, full)
}

// Handover is like Full, for a broker that may still be sending requests to a controller in ZooKeeper mode. The request detach has the complete metadata
// but names no controller, so the broker starts to queue its requests. The requests in attach name this controller.
//
// A Kafka 3.9 broker replaces its network client when it learns of a KRaft controller, and never completes a request that is in flight at that moment
// (NodeToControllerRequestThread.maybeResetNetworkClient). It sends one AlterPartition request at a time, so it then changes no ISR until it restarts. Such a
// request is likely: the last broker is rejoining the ISRs, and the leaders keep retrying with the deposed controller for as long as their metadata names it.
func Handover(h Header, im *image.Image, to *image.Broker) (detach kmsg.Request, attach []kmsg.Request) {
	requests := Full(h, im, to)
	metadata := requests[0].(*kmsg.UpdateMetadataRequest)
	metadata.ControllerID = noController
	b := batch{head: h, to: to, live: liveIn(im)}
	requests[0] = b.updateMetadata(incremental, nil)
	return metadata, requests
}

// Changed returns the requests that update a broker from image c.Old to c.New, or none if no change affects the broker. Deletions come first because
// a topic may have been recreated with the same name.
func Changed(h Header, c *image.Changes, to *image.Broker) []kmsg.Request {
	b := batch{head: h, to: to, epoch: c.New.At().Epoch, live: liveIn(c.New)}
	out := b.deletions(c)
	for t := range c.Topics() {
		if t.New == nil {
			continue
		}
		for p := range t.Partitions() {
			if p.New != nil {
				b.partition(t.New, p.ID, p.New)
				b.removed(t.New, p)
			}
		}
	}
	if !b.live.same(liveIn(c.Old)) {
		// The broker list is sent first and separately. A new leader may be unknown to this broker, which must know the leader before it is told to follow
		// it.
		out = append(out, b.updateMetadata(incremental, nil))
	}
	out = b.appendLeaderAndISR(out, incremental)
	if len(b.topics) > 0 {
		out = append(out, b.updateMetadata(incremental, b.topics))
	}
	return b.appendStopReplica(out)
}

// batch collects the contents of the requests for one broker.
type batch struct {
	head  Header
	to    *image.Broker
	epoch kafka.LeaderEpoch // KRaft epoch, sent with each partition
	live  live

	topics   []kmsg.UpdateMetadataRequestTopicState
	replicas []kmsg.LeaderAndISRRequestTopicState
	leads    map[kafka.BrokerID]bool // leaders of the partitions in replicas
	stops    []kmsg.StopReplicaRequestTopic
}

// deletions returns the requests for deleted topics. The topics are first removed from the metadata that clients see, and then their replicas are
// deleted.
func (b *batch) deletions(c *image.Changes) []kmsg.Request {
	var topics []kmsg.UpdateMetadataRequestTopicState
	for t := range c.Topics() {
		if t.New != nil {
			continue
		}
		gone := kmsg.NewUpdateMetadataRequestTopicState()
		gone.Topic = t.Old.Name // the topic ID stays zero, as in Apache Kafka
		for id, p := range t.Old.Partitions() {
			w := b.metadata(id, p)
			w.ControllerEpoch, w.Leader, w.LeaderEpoch, w.ZKVersion = b.head.ControllerEpoch, leaderDuringDelete, 0, 0
			w.OfflineReplicas = w.Replicas
			gone.PartitionStates = append(gone.PartitionStates, w)
			if slices.Contains(p.Replicas, b.to.ID) {
				b.stop(t.Old.Name, id, epochDuringDelete)
			}
		}
		topics = append(topics, gone)
	}
	if len(topics) == 0 {
		return nil
	}
	out := b.appendStopReplica([]kmsg.Request{b.updateMetadata(incremental, topics)})
	b.stops = nil
	return out
}

// partition adds the current state of a partition.
func (b *batch) partition(t *image.Topic, id kafka.PartitionID, p *image.Partition) {
	if n := len(b.topics); n == 0 || b.topics[n-1].TopicID != t.ID {
		w := kmsg.NewUpdateMetadataRequestTopicState()
		w.Topic, w.TopicID = t.Name, t.ID
		b.topics = append(b.topics, w)
	}
	last := &b.topics[len(b.topics)-1]
	last.PartitionStates = append(last.PartitionStates, b.metadata(id, p))
	if !slices.Contains(p.Replicas, b.to.ID) {
		return
	}
	if n := len(b.replicas); n == 0 || b.replicas[n-1].TopicID != t.ID {
		w := kmsg.NewLeaderAndISRRequestTopicState()
		w.Topic, w.TopicID = t.Name, t.ID
		b.replicas = append(b.replicas, w)
	}
	replica := &b.replicas[len(b.replicas)-1]
	replica.PartitionStates = append(replica.PartitionStates, b.replica(id, p))
	if b.leads == nil {
		b.leads = map[kafka.BrokerID]bool{}
	}
	b.leads[p.Leader] = true
}

// metadata returns the state of a partition for an UpdateMetadata request.
func (b *batch) metadata(id kafka.PartitionID, p *image.Partition) kmsg.UpdateMetadataRequestTopicPartition {
	w := kmsg.NewUpdateMetadataRequestTopicPartition()
	w.Partition, w.ControllerEpoch = int32(id), int32(b.epoch)
	w.Leader, w.LeaderEpoch, w.ZKVersion = int32(p.Leader), int32(p.LeaderEpoch), int32(p.PartitionEpoch)
	w.ISR, w.Replicas = kafka.Int32s(p.ISR), kafka.Int32s(p.Replicas)
	for _, r := range p.Replicas {
		if !b.live.has(r) {
			w.OfflineReplicas = append(w.OfflineReplicas, int32(r))
		}
	}
	return w
}

// replica returns the state of a partition for a LeaderAndIsr request. As in Apache Kafka, IsNew is always true. Otherwise a broker with a failed log
// directory would refuse to create the replica in another directory.
func (b *batch) replica(id kafka.PartitionID, p *image.Partition) kmsg.LeaderAndISRRequestTopicPartition {
	w := kmsg.NewLeaderAndISRRequestTopicPartition()
	w.Partition, w.ControllerEpoch, w.IsNew, w.LeaderRecoveryState = int32(id), int32(b.epoch), true, int8(p.Recovery)
	w.Leader, w.LeaderEpoch, w.ZKVersion = int32(p.Leader), int32(p.LeaderEpoch), int32(p.PartitionEpoch)
	w.ISR, w.Replicas, w.AddingReplicas, w.RemovingReplicas = kafka.Int32s(p.ISR), kafka.Int32s(p.Replicas), kafka.Int32s(p.Adding), kafka.Int32s(p.Removing)
	return w
}

// removed stops a replica that a reassignment removed from the broker.
func (b *batch) removed(t *image.Topic, p image.PartitionChange) {
	if p.Old != nil && slices.Contains(p.Old.Replicas, b.to.ID) && !slices.Contains(p.New.Replicas, b.to.ID) {
		b.stop(t.Name, p.ID, int32(p.New.LeaderEpoch))
	}
}

// stop adds a replica to delete.
func (b *batch) stop(topic string, id kafka.PartitionID, leaderEpoch int32) {
	if n := len(b.stops); n == 0 || b.stops[n-1].Topic != topic {
		w := kmsg.NewStopReplicaRequestTopic()
		w.Topic = topic
		b.stops = append(b.stops, w)
	}
	w := kmsg.NewStopReplicaRequestTopicPartitionState()
	w.Partition, w.LeaderEpoch, w.Delete = int32(id), leaderEpoch, true
	last := &b.stops[len(b.stops)-1]
	last.PartitionStates = append(last.PartitionStates, w)
}

// updateMetadata returns an UpdateMetadata request with the given topics and all live brokers.
func (b *batch) updateMetadata(kind int8, topics []kmsg.UpdateMetadataRequestTopicState) kmsg.Request {
	r := kmsg.NewPtrUpdateMetadataRequest()
	r.Version, r.ControllerID, r.IsKRaftController = updateMetadataVersion, int32(b.head.Controller), true
	r.ControllerEpoch, r.BrokerEpoch = b.head.ControllerEpoch, int64(b.to.Epoch)
	r.UnknownTags.Set(0, []byte{byte(kind)}) // the Type tag, for which kmsg has no field
	r.TopicStates, r.LiveBrokers = topics, b.live.brokers()
	return r
}

// appendLeaderAndISR appends a LeaderAndIsr request for the collected replicas, if there are any.
func (b *batch) appendLeaderAndISR(out []kmsg.Request, kind int8) []kmsg.Request {
	if len(b.replicas) == 0 {
		return out
	}
	r := kmsg.NewPtrLeaderAndISRRequest()
	r.Version, r.ControllerID, r.IsKRaftController, r.Type = leaderAndISRVersion, int32(b.head.Controller), true, kind
	r.ControllerEpoch, r.BrokerEpoch = b.head.ControllerEpoch, int64(b.to.Epoch)
	r.TopicStates, r.LiveLeaders = b.replicas, b.live.leaders(b.head, b.leads)
	return append(out, r)
}

// appendStopReplica appends a StopReplica request for the collected replicas to delete, if there are any.
func (b *batch) appendStopReplica(out []kmsg.Request) []kmsg.Request {
	if len(b.stops) == 0 {
		return out
	}
	r := &StopReplica{kmsg.NewStopReplicaRequest()}
	r.Version, r.ControllerID, r.IsKRaftController = stopReplicaVersion, int32(b.head.Controller), true
	r.ControllerEpoch, r.BrokerEpoch, r.Topics = b.head.ControllerEpoch, int64(b.to.Epoch), b.stops
	return append(out, r)
}

// Probe returns a request that has no effect, because its controller epoch is lower than any real one. A broker responds with a stale epoch
// error, or with an authorization error if it does not authorize the sender.
func Probe(h Header) kmsg.Request {
	r := &StopReplica{kmsg.NewStopReplicaRequest()}
	r.Version, r.ControllerID, r.IsKRaftController = stopReplicaVersion, int32(h.Controller), true
	r.ControllerEpoch, r.BrokerEpoch = -1, -1
	return r
}

// StopReplica wraps kmsg's request to encode its first fields in Kafka's order. In version 4, kmsg 1.15 writes the controller epoch before
// isKRaftController. A broker then reads an epoch 256 times too high and rejects all later requests with the real epoch.
type StopReplica struct{ kmsg.StopReplicaRequest }

// AppendTo appends the request body to dst.
func (r *StopReplica) AppendTo(dst []byte) []byte {
	const id, epoch = 4, 4
	start := len(dst)
	dst = r.StopReplicaRequest.AppendTo(dst)
	kraft := dst[start+id+epoch]
	copy(dst[start+id+1:], dst[start+id:start+id+epoch])
	dst[start+id] = kraft
	return dst
}
