package core

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
	"kvorum/protocol/owntag"
	"kvorum/quorum/voters"
)

// observerTimeoutMs is how long DescribeQuorum still lists a replica that has stopped fetching (LeaderState.OBSERVER_SESSION_TIMEOUT_MS).
const observerTimeoutMs = 300_000

type replicaState = kmsg.DescribeQuorumResponseTopicPartitionReplicaState

// describeQuorum builds the DescribeQuorum response from the active controller's view of the metadata log replicas
// (KafkaRaftClient.handleDescribeQuorumRequest).
func (c *Core) describeQuorum(req *kmsg.DescribeQuorumRequest) *kmsg.DescribeQuorumResponse {
	resp := req.ResponseKind().(*kmsg.DescribeQuorumResponse)
	resp.ErrorMessage = new(string) // on success, Apache Kafka sends empty messages rather than null
	for _, t := range req.Topics {
		topic := kmsg.NewDescribeQuorumResponseTopic()
		topic.Topic = t.Topic
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, c.describeQuorumPartition(t.Topic, p.Partition))
		}
		resp.Topics = append(resp.Topics, topic)
	}
	changes := []byte{0}
	if c.reconfig.enabled {
		changes[0] = 1
	}
	resp.UnknownTags.Set(owntag.QuorumChanges, changes)
	if im := c.committed(); !im.MetadataVersion().Before(image.MV44IV2) {
		var registered []byte
		for r := range im.Controllers() {
			registered = binary.BigEndian.AppendUint32(registered, uint32(r.ID))
		}
		resp.UnknownTags.Set(owntag.RegisteredControllers, registered)
	}
	if c.voters == nil {
		return resp
	}
	for _, v := range c.voters.Voters {
		node := kmsg.NewDescribeQuorumResponseNode()
		node.NodeID = int32(v.VoterID)
		for _, e := range v.Endpoints {
			if e.Name == voters.RaftListener {
				// Only controllers can use the Raft endpoint, so it is not among the listeners.
				node.UnknownTags.Set(owntag.RaftAddress, []byte(kafka.HostPort(e.Host, e.Port)))
				continue
			}
			l := kmsg.NewDescribeQuorumResponseNodeListener()
			l.Name, l.Host, l.Port = e.Name, e.Host, e.Port
			node.Listeners = append(node.Listeners, l)
		}
		resp.Nodes = append(resp.Nodes, node)
	}
	return resp
}

// ToWallClock converts the timestamps in a response from the loop's monotonic clock to the wall clock, which clients compare them with. ahead is how
// far the wall clock is ahead, in milliseconds.
func ToWallClock(resp *kmsg.DescribeQuorumResponse, ahead int64) {
	move := func(replicas []replicaState) {
		for i := range replicas {
			for _, ms := range []*int64{&replicas[i].LastFetchTimestamp, &replicas[i].LastCaughtUpTimestamp} {
				if *ms >= 0 { // a negative value means never
					*ms += ahead
				}
			}
		}
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			move(p.CurrentVoters)
			move(p.Observers)
		}
	}
}

// describeQuorumOnStandby builds the response of a standby controller. Like Apache Kafka 4.3.1, it sets no top-level error and returns
// NOT_LEADER_OR_FOLLOWER for each partition.
func describeQuorumOnStandby(req *kmsg.DescribeQuorumRequest) *kmsg.DescribeQuorumResponse {
	resp := req.ResponseKind().(*kmsg.DescribeQuorumResponse)
	for _, t := range req.Topics {
		topic := kmsg.NewDescribeQuorumResponseTopic()
		topic.Topic = t.Topic
		for _, p := range t.Partitions {
			part := kmsg.NewDescribeQuorumResponseTopicPartition()
			part.Partition, part.ErrorCode = p.Partition, int16(errcode.NotLeaderOrFollower)
			topic.Partitions = append(topic.Partitions, part)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

func (c *Core) describeQuorumPartition(topic string, partition int32) kmsg.DescribeQuorumResponseTopicPartition {
	p := kmsg.NewDescribeQuorumResponseTopicPartition()
	p.Partition = partition
	if topic != kafka.MetadataTopic || partition != 0 {
		p.ErrorCode = int16(errcode.UnknownTopicOrPartition)
		return p
	}
	p.LeaderID, p.LeaderEpoch, p.HighWatermark = int32(c.leader), int32(c.epoch), int64(c.end())
	p.ErrorMessage = new(string)
	isVoter := map[replicaKey]bool{}
	if c.voters != nil {
		for _, v := range c.voters.Voters {
			key := replicaKey{v.VoterID, v.VoterDirectoryID}
			isVoter[key] = true
			p.CurrentVoters = append(p.CurrentVoters, c.describeReplica(key))
		}
	}
	for _, key := range c.replicas.sorted() {
		if !isVoter[key] && c.now-c.replicas.positions[key].LastFetchMs < observerTimeoutMs {
			p.Observers = append(p.Observers, c.describeReplica(key))
		}
	}
	return p
}

func (c *Core) describeReplica(key replicaKey) replicaState {
	s := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
	s.ReplicaID, s.ReplicaDirectoryID = int32(key.ID), key.Directory
	s.LogEndOffset = int64(kafka.NoOffset)
	if key.ID == c.cfg.Self {
		s.LogEndOffset, s.LastFetchTimestamp, s.LastCaughtUpTimestamp = int64(c.end()), c.now, c.now
	} else if pos := c.replicas.positions[key]; pos != nil {
		s.LogEndOffset, s.LastFetchTimestamp, s.LastCaughtUpTimestamp = int64(pos.Offset), pos.LastFetchMs, pos.LastCaughtUpMs
	}
	return s
}
