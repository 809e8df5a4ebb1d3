package replica

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// reportDirsAfterUpgrade reports the directories of all replicas if c raises the metadata.version to one that supports directory assignments.
// Normally a replica's directory is reported when its log is opened, which may have been long before the upgrade.
func (ps *Partitions) reportDirsAfterUpgrade(c *image.Changes, im *image.Image) {
	first := c.Old.At().Offset < 0
	if first || !c.Old.MetadataVersion().Before(image.MV37IV2) || im.MetadataVersion().Before(image.MV37IV2) {
		return
	}
	for _, p := range ps.Hosted() {
		state := im.Partition(p.topicID, p.name.Partition)
		if dir, ok := ps.dirs.DirectoryOf(p.name); ok && state != nil && state.Directory(ps.self) != dir {
			ps.dirAssignments.assign(p, dir)
		}
	}
}

// sendDirectories sends the pending directory assignments in an AssignReplicasToDirs request (AssignmentsManager in Apache Kafka). Accepted
// assignments are removed from the queue. It returns false if some remain to be sent.
func (ps *Partitions) sendDirectories(ctx context.Context) bool {
	batch := ps.dirAssignments.someDirectories()
	if len(batch) == 0 {
		return true
	}
	if !ps.ledger.Save() { // The previous assignment may be the only durable evidence that a replica has lost its directory.
		return false
	}
	req := ps.assignments(batch)
	resp, err := ps.controller.Do(ctx, req)
	response, ok := resp.(*kmsg.AssignReplicasToDirsResponse)
	if err == nil && ok {
		err = errcode.Code(response.ErrorCode).Err()
	}
	if err != nil || !ok {
		// Log each error only once, because a broker that is not registered yet is rejected ten times per second.
		if why := fmt.Sprint(err); why != ps.dirAssignments.lastError {
			ps.dirAssignments.lastError = why
			ps.logger.Warn("cannot report log directory assignments to the controllers, retrying", "partitions", len(batch),
				"error", err)
		}
		return false
	}
	ps.dirAssignments.lastError = ""
	taken := map[partitionKey]errcode.Code{}
	for _, d := range response.Directories {
		for _, t := range d.Topics {
			for _, p := range t.Partitions {
				taken[partitionKey{t.TopicID, kafka.PartitionID(p.Partition)}] = errcode.Code(p.ErrorCode)
			}
		}
	}
	ps.dirAssignments.mu.Lock()
	defer ps.dirAssignments.mu.Unlock()
	for p, dir := range batch {
		code, ok := taken[partitionKey{p.topicID, p.name.Partition}]
		switch {
		case !ok || ps.dirAssignments.directories[p] != dir:
		case code == errcode.None, code == errcode.UnknownTopicID, code == errcode.UnknownTopicOrPartition, code == errcode.NotLeaderOrFollower:
			delete(ps.dirAssignments.directories, p) // accepted, or no longer relevant
		}
	}
	return len(ps.dirAssignments.directories) == 0
}

func (r *reports) someDirectories() map[*Partition]kafka.DirectoryID {
	r.mu.Lock()
	defer r.mu.Unlock()
	batch := map[*Partition]kafka.DirectoryID{}
	for p, dir := range r.directories {
		if len(batch) == maxDirectories {
			break
		}
		batch[p] = dir
	}
	return batch
}

func (ps *Partitions) assignments(batch map[*Partition]kafka.DirectoryID) *kmsg.AssignReplicasToDirsRequest {
	type partition = kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition
	byDirectory := map[kafka.DirectoryID]map[kafka.TopicID][]partition{}
	for p, dir := range batch {
		if byDirectory[dir] == nil {
			byDirectory[dir] = map[kafka.TopicID][]partition{}
		}
		byDirectory[dir][p.topicID] = append(byDirectory[dir][p.topicID], partition{Partition: int32(p.name.Partition)})
	}
	req := kmsg.NewPtrAssignReplicasToDirsRequest()
	req.BrokerID, req.BrokerEpoch = int32(ps.self), int64(ps.brokerEpoch())
	for dir, topics := range byDirectory {
		d := kmsg.AssignReplicasToDirsRequestDirectory{ID: dir}
		for id, partitions := range topics {
			d.Topics = append(d.Topics, kmsg.AssignReplicasToDirsRequestDirectoryTopic{TopicID: id, Partitions: partitions})
		}
		req.Directories = append(req.Directories, d)
	}
	return req
}
