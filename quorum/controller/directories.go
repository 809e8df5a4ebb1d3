package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// AssignReplicasToDirs records which log directory holds each of a broker's replicas (AssignReplicasToDirs v0, KIP-858). A replica in a directory
// that is not online is treated as offline and leaves the ISR. The decision is not atomic: its records may be split across batches.
func AssignReplicasToDirs(in Input, req *kmsg.AssignReplicasToDirsRequest) (Decision, *kmsg.AssignReplicasToDirsResponse) {
	resp := kmsg.NewPtrAssignReplicasToDirsResponse()
	resp.Version = req.Version
	if in.Image.MetadataVersion() < image.MV37IV2 {
		resp.ErrorCode = int16(errcode.UnsupportedVersion)
		return Decision{}, resp
	}
	b, err := checkBrokerEpoch(in.Image, kafka.BrokerID(req.BrokerID), kafka.BrokerEpoch(req.BrokerEpoch))
	if err != nil {
		resp.ErrorCode = int16(err.Code)
		return Decision{}, resp
	}
	assignment := directoryAssignment{pass: newPartitionPass(in), broker: b}
	for i := range req.Directories {
		resp.Directories = append(resp.Directories, assignment.directory(in.Image, &req.Directories[i]))
	}
	for _, ref := range assignment.offline {
		assignment.leave(ref)
	}
	return assignment.pass.decision(), resp
}

type directoryAssignment struct {
	pass    *partitionPass
	broker  *image.Broker
	offline []partitionRef // replicas assigned to a directory that is not online
}

func (a *directoryAssignment) directory(img *image.Image, requested *kmsg.AssignReplicasToDirsRequestDirectory) kmsg.AssignReplicasToDirsResponseDirectory {
	result := kmsg.NewAssignReplicasToDirsResponseDirectory()
	result.ID = requested.ID
	for i := range requested.Topics {
		t := kmsg.NewAssignReplicasToDirsResponseDirectoryTopic()
		t.TopicID = requested.Topics[i].TopicID
		topic := img.Topic(t.TopicID)
		for _, p := range requested.Topics[i].Partitions {
			done := kmsg.NewAssignReplicasToDirsResponseDirectoryTopicPartition()
			done.Partition = p.Partition
			done.ErrorCode = int16(a.assign(topic, kafka.PartitionID(p.Partition), requested.ID))
			t.Partitions = append(t.Partitions, done)
		}
		result.Topics = append(result.Topics, t)
	}
	return result
}

func (a *directoryAssignment) assign(topic *image.Topic, id kafka.PartitionID, dir kafka.DirectoryID) errcode.Code {
	if topic == nil {
		return errcode.UnknownTopicID
	}
	part := topic.Partition(id)
	switch {
	case part == nil:
		return errcode.UnknownTopicOrPartition
	case !slices.Contains(part.Replicas, a.broker.ID):
		return errcode.NotLeaderOrFollower
	}
	ref := partitionRef{topic, id}
	online := a.broker.HasDirectory(dir)
	if online && !a.broker.HasDirectory(a.pass.current(ref, part).Directory(a.broker.ID)) {
		a.replaceDisk(ref, part)
	}
	if !online {
		a.place(ref, part, dir)
		a.offline = append(a.offline, ref)
		return errcode.None
	}
	// Until the partition has a leader, the unassigned directory is the only evidence that this replica started from an empty disk. An unclean election
	// without log reports depends on that evidence, so the broker has to retry the request.
	if now := a.pass.current(ref, part); now.Directory(a.broker.ID) == kafka.DirectoryUnassigned && leaderless(now) && a.protects(ref, now) {
		return errcode.LeaderNotAvailable
	}
	a.place(ref, part, dir)
	return errcode.None
}

// protects reports whether other replicas have to be protected from one whose disk was replaced.
func (a *directoryAssignment) protects(ref partitionRef, part *image.Partition) bool {
	return len(part.Replicas) > 1 && a.pass.change(ref, part).protective
}

// replaceDisk handles a replica whose previous directory is no longer registered. The replica may be empty, so it loses all eligibility for
// leadership before its new directory makes it electable, even if the broker shut down cleanly.
func (a *directoryAssignment) replaceDisk(ref partitionRef, base *image.Partition) {
	part := a.pass.current(ref, base)
	// A kvorum broker also reports an intact replica as lost in order to give up its leadership. If the replica has really lost records, the broker
	// registers as it would after an unclean shutdown.
	withdrawn := part.Directory(a.broker.ID) == kafka.DirectoryLost && supportsLogRecovery(a.broker.Features)
	if withdrawn || !a.protects(ref, part) {
		return
	}
	c := a.pass.changeAs(uncleanShutdown(a.broker.ID), ref, part)
	c.mayEmptyISR, c.diskReplaced = true, a.broker.ID
	a.pass.apply(ref, c)
	if leaderless(a.pass.current(ref, base)) {
		a.place(ref, base, kafka.DirectoryUnassigned)
	}
}

// place records the replica's directory and performs any election that this makes possible.
func (a *directoryAssignment) place(ref partitionRef, base *image.Partition, dir kafka.DirectoryID) {
	c := a.pass.change(ref, a.pass.current(ref, base))
	c.directories = map[kafka.BrokerID]kafka.DirectoryID{a.broker.ID: dir}
	a.pass.apply(ref, c)
	if part := a.pass.current(ref, base); leaderless(part) {
		a.pass.updateOne(noUpdate, ref, part)
	}
}

// leave removes the broker from one partition's ISR.
func (a *directoryAssignment) leave(ref partitionRef) {
	part := a.pass.current(ref, ref.topic.Partition(ref.id))
	c := a.pass.changeAs(removing(a.broker.ID), ref, part)
	if part.Leader == a.broker.ID && supportsLogRecovery(a.broker.Features) { // This is how a corrupt kvorum leader resigns.
		c.successor = a.pass.nextLeader(c, part)
	}
	a.pass.allowUnclean(c)
	a.pass.apply(ref, c)
}
