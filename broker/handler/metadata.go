package handler

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/metadatalog/describe"
	"kvorum/metadatalog/guardrail"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol/errcode"
)

// metadata handles Metadata (key 3, versions 0 to 13; KafkaApis.handleTopicMetadataRequest).
//
// It responds from the image, with the endpoints of the listener that the client is connected to. All topics are requested with an empty list in v0,
// and with null from v1. v4 lets the client disable auto-creation. v5 adds offline replicas, v7 leader epochs, and v8 authorized operations (for the
// cluster only up to v10). v10 adds topic IDs to responses, and v12 to requests.
//
// A leader without an endpoint on this listener gets LEADER_NOT_AVAILABLE up to v5, and LISTENER_NOT_FOUND from v6. v0 omits unreachable replicas and
// reports REPLICA_NOT_AVAILABLE.
//
// Apache Kafka returns UNKNOWN_TOPIC_OR_PARTITION for a topic whose auto-creation it has just requested. kvorum waits briefly for the topic instead,
// because most clients back off for 100 ms or more before they retry.
func (h *Handlers) metadata(ctx context.Context, c *call, req *kmsg.MetadataRequest) kmsg.Response {
	if err := checkMetadata(req); err != nil {
		return c.failure(err)
	}
	res := req.ResponseKind().(*kmsg.MetadataResponse)
	for b, e := range c.reachable(false) {
		res.Brokers = append(res.Brokers, kmsg.MetadataResponseBroker{NodeID: int32(b.ID), Host: e.Host, Port: int32(e.Port), Rack: b.Rack})
	}
	res.ControllerID, res.ClusterID = c.advertisedController(), &h.cfg.ClusterID
	all := req.Topics == nil || req.Version == 0 && len(req.Topics) == 0
	if !all {
		c.autoCreate(ctx, req)
	}
	// Add the topics, including entries for unknown topic IDs.
	res.Topics = []kmsg.MetadataResponseTopic{}
	if all {
		for t := range c.image.Topics() {
			if c.mayTopic(kmsg.ACLOperationDescribe, t.Name) {
				res.Topics = append(res.Topics, c.topicMetadata(req, t))
			}
		}
	} else {
		res.Topics = c.requestedTopics(req)
	}
	res.AuthorizedOperations = c.clusterOperations(req.Version >= 8 && req.Version <= 10 && req.IncludeClusterAuthorizedOperations)
	return res
}

// checkMetadata rejects topic IDs and null topic names, which versions before 12 do not support.
func checkMetadata(req *kmsg.MetadataRequest) *errcode.Error {
	for i := range req.Topics {
		switch t := &req.Topics[i]; {
		case req.Version >= 12:
		case t.Topic == nil:
			return errcode.New(errcode.InvalidRequest, "Topic name can not be null for version %d", req.Version)
		case !kafka.TopicID(t.TopicID).IsZero():
			return errcode.New(errcode.InvalidRequest, "Topic IDs are not supported in requests for version %d", req.Version)
		}
	}
	return nil
}

// requestedTopics returns one entry for each distinct topic in a request. If the request contains any topic ID, topic names are ignored.
func (c *call) requestedTopics(req *kmsg.MetadataRequest) []kmsg.MetadataResponseTopic {
	out := make([]kmsg.MetadataResponseTopic, 0, len(req.Topics))
	if byID := requestedIDs(req); len(byID) > 0 {
		for _, id := range byID {
			switch t := c.image.Topic(id); {
			case t == nil:
				out = append(out, absentTopic(nil, id, errcode.UnknownTopicID))
			case !c.mayTopic(kmsg.ACLOperationDescribe, t.Name):
				out = append(out, absentTopic(nil, id, errcode.TopicAuthorizationFailed))
			default:
				out = append(out, c.topicMetadata(req, t))
			}
		}
		return out
	}
	for _, name := range requestedNames(req) {
		switch t := c.image.TopicByName(name); {
		case !c.mayTopic(kmsg.ACLOperationDescribe, name):
			hidden := absentTopic(&name, kafka.ZeroUUID, errcode.TopicAuthorizationFailed)
			hidden.IsInternal = false
			out = append(out, hidden)
		case t != nil:
			out = append(out, c.topicMetadata(req, t))
		case c.wantsCreation(req) && !c.mayCreate(name):
			out = append(out, absentTopic(&name, kafka.ZeroUUID, errcode.TopicAuthorizationFailed))
		default:
			absent := absentTopic(&name, kafka.ZeroUUID, unknownTopic(name))
			absent.AuthorizedOperations = c.topicOperations(req, name)
			out = append(out, absent)
		}
	}
	return out
}

// requestedIDs returns the distinct topic IDs in a request.
func requestedIDs(req *kmsg.MetadataRequest) (list []kafka.TopicID) {
	seen := make(map[kafka.TopicID]bool)
	for i := range req.Topics {
		if id := kafka.TopicID(req.Topics[i].TopicID); !id.IsZero() && !seen[id] {
			seen[id] = true
			list = append(list, id)
		}
	}
	return list
}

// requestedNames returns the distinct topic names in a request.
func requestedNames(req *kmsg.MetadataRequest) []string {
	list, seen := make([]string, 0, len(req.Topics)), make(map[string]bool, len(req.Topics))
	for i := range req.Topics {
		if name := req.Topics[i].Topic; name != nil && !seen[*name] {
			seen[*name] = true
			list = append(list, *name)
		}
	}
	return list
}

// creationWait is how long a response waits for the topics that its request auto-created. With a healthy quorum, creating a topic takes a few
// milliseconds.
const creationWait = 500 * time.Millisecond

// autoCreate creates the requested topics that do not exist, and then updates c.image so that the response includes them.
func (c *call) autoCreate(ctx context.Context, req *kmsg.MetadataRequest) {
	if !c.wantsCreation(req) || len(requestedIDs(req)) > 0 {
		return
	}
	var missing []string
	for _, name := range requestedNames(req) {
		if c.image.TopicByName(name) == nil && describe.TopicName(name) == nil &&
			c.mayTopic(kmsg.ACLOperationDescribe, name) && c.mayCreate(name) {
			missing = append(missing, name)
		}
	}
	if missing = mirrorstate.WithoutReserved(c.image, missing); len(missing) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, creationWait)
	defer cancel()
	var by *listener.Request
	if c.requester != nil || guardrail.Exist(c.image) { // the controller also authorizes the creation, and applies the client's guardrails
		by = c.Request
	}
	c.cfg.AutoCreate.Create(ctx, by, missing)
	c.image = c.cfg.Image()
}

// wantsCreation reports whether unknown topics should be auto-created. Versions before 4 cannot opt out.
func (c *call) wantsCreation(req *kmsg.MetadataRequest) bool {
	return c.cfg.Broker.AutoCreateTopics && (req.AllowAutoTopicCreation || req.Version < 4)
}

func (c *call) mayCreate(topic string) bool {
	return c.mayCluster(kmsg.ACLOperationCreate) || c.mayTopic(kmsg.ACLOperationCreate, topic)
}

func absentTopic(name *string, id kafka.TopicID, code errcode.Code) kmsg.MetadataResponseTopic {
	t := kmsg.NewMetadataResponseTopic()
	t.Topic, t.TopicID, t.ErrorCode, t.AuthorizedOperations = name, id, int16(code), noOperations
	t.IsInternal = name != nil && kafka.InternalTopic(*name)
	t.Partitions = []kmsg.MetadataResponseTopicPartition{}
	return t
}

func (c *call) topicMetadata(req *kmsg.MetadataRequest, topic *image.Topic) kmsg.MetadataResponseTopic {
	t := kmsg.NewMetadataResponseTopic()
	t.Topic, t.TopicID, t.IsInternal = &topic.Name, topic.ID, kafka.InternalTopic(topic.Name)
	t.AuthorizedOperations = c.topicOperations(req, topic.Name)
	t.Partitions = make([]kmsg.MetadataResponseTopicPartition, 0, topic.PartitionCount())
	for id, p := range topic.Partitions() {
		t.Partitions = append(t.Partitions, c.partitionMetadata(req.Version, id, c.withCurrentLeader(topic, id, p)))
	}
	return t
}

// topicOperations returns the client's authorized operations on a topic, or noOperations if the client did not request them.
func (c *call) topicOperations(req *kmsg.MetadataRequest, name string) int32 {
	if req.Version < 8 || !req.IncludeTopicAuthorizedOperations {
		return noOperations
	}
	return c.operations(kmsg.ACLResourceTypeTopic, name)
}

func (c *call) partitionMetadata(version int16, id kafka.PartitionID, p *image.Partition) kmsg.MetadataResponseTopicPartition {
	out := kmsg.MetadataResponseTopicPartition{
		Partition: int32(id), Leader: int32(p.Leader), LeaderEpoch: int32(p.LeaderEpoch),
		Replicas: kafka.Int32s(p.Replicas), ISR: kafka.Int32s(p.ISR), OfflineReplicas: c.offline(p),
	}
	if version == 0 {
		out.Replicas, out.ISR = c.withEndpoint(p.Replicas), c.withEndpoint(p.ISR)
	}
	switch _, ok := c.endpoint(p.Leader); {
	case !ok && version >= 6 && c.image.Broker(p.Leader) != nil:
		out.ErrorCode, out.Leader = int16(errcode.ListenerNotFound), int32(kafka.NoLeader)
	case !ok:
		out.ErrorCode, out.Leader = int16(errcode.LeaderNotAvailable), int32(kafka.NoLeader)
	case len(out.Replicas) < len(p.Replicas) || len(out.ISR) < len(p.ISR):
		out.ErrorCode = int16(errcode.ReplicaNotAvailable)
	}
	return out
}

// withEndpoint returns the unfenced brokers that have an endpoint on the client's listener.
func (c *call) withEndpoint(brokers []kafka.BrokerID) []int32 {
	out := []int32{}
	for _, id := range brokers {
		if _, ok := c.endpoint(id); ok && !c.image.Broker(id).Fenced {
			out = append(out, int32(id))
		}
	}
	return out
}
