package protocol

import "github.com/twmb/franz-go/pkg/kmsg"

// Authorization rules shared by many APIs. All except anyone apply to the CLUSTER resource.
var (
	clusterAction = rule(kmsg.ACLOperationClusterAction)
	alter         = rule(kmsg.ACLOperationAlter)
	alterConfigs  = rule(kmsg.ACLOperationAlterConfigs)
	describe      = rule(kmsg.ACLOperationDescribe)
	replica       = Rule{Resource: kmsg.ACLResourceTypeCluster, Operation: kmsg.ACLOperationClusterAction, Explicit: true}
	anyone        = byHandler("open to all, because it precedes authentication")
)

func rule(op kmsg.ACLOperation) Rule {
	return Rule{Resource: kmsg.ACLResourceTypeCluster, Operation: op}
}

// byHandler returns a rule that leaves authorization to the handler. reason describes what the handler checks.
func byHandler(reason string) Rule { return Rule{Reason: reason} }

// byDocument is like byHandler for an API whose resources are in its document. Any client can make the handler decode openBytes.
func byDocument(openBytes int, reason string) Rule {
	return Rule{Reason: reason, OpenDocumentBytes: openBytes}
}

// The sets of listeners on which Apache Kafka serves an API.
const (
	brokers     = Broker | InterBroker
	controllers = Controller
	everywhere  = brokers | controllers
	nowhere     = ListenerSet(0)
)

// table is the API table, indexed by key. Versions, listeners and forwardable flags match Apache Kafka 4.4.0.
// A test compares the table with a dump of Apache Kafka's ApiKeys. The authorization rules follow
// ControllerApis and KafkaApis. The ranges also work for 3.9 brokers, which use the highest version that both sides support.
//
// Unlike Apache Kafka controllers, kvorum controllers serve DescribeLogDirs to report their disk usage. Keys 4 to 7 were removed with ZooKeeper mode;
// entries without versions keep the index dense.
var table = [...]API{
	{Key: 0, Name: "Produce", Min: 3, Max: 13, AnnouncedMin: 0, Listeners: brokers, Audit: AuditWrite,
		OnBroker: byHandler("WRITE on each TOPIC and on the TRANSACTIONAL_ID")},
	{Key: 1, Name: "Fetch", Min: 4, Max: 18, AnnouncedMin: 4, Listeners: everywhere, Audit: AuditRead,
		OnBroker: byHandler("READ on each TOPIC; CLUSTER_ACTION for a replica"), OnController: clusterAction},
	{Key: 2, Name: "ListOffsets", Min: 1, Max: 11, AnnouncedMin: 1, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("DESCRIBE on each TOPIC; CLUSTER_ACTION for a replica")},
	{Key: 3, Name: "Metadata", Min: 0, Max: 13, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("DESCRIBE on each TOPIC, CREATE to auto-create")},
	{Key: 4, Name: "LeaderAndIsr", Min: 0, Max: -1, AnnouncedMin: 0, Listeners: nowhere},
	{Key: 5, Name: "StopReplica", Min: 0, Max: -1, AnnouncedMin: 0, Listeners: nowhere},
	{Key: 6, Name: "UpdateMetadata", Min: 0, Max: -1, AnnouncedMin: 0, Listeners: nowhere},
	{Key: 7, Name: "ControlledShutdown", Min: 0, Max: -1, AnnouncedMin: 0, Listeners: nowhere},
	{Key: 8, Name: "OffsetCommit", Min: 2, Max: 10, AnnouncedMin: 2, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("READ on GROUP and on each TOPIC")},
	{Key: 9, Name: "OffsetFetch", Min: 1, Max: 10, AnnouncedMin: 1, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("DESCRIBE on each GROUP and TOPIC")},
	{Key: 10, Name: "FindCoordinator", Min: 0, Max: 6, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("DESCRIBE on GROUP or TRANSACTIONAL_ID")},
	{Key: 11, Name: "JoinGroup", Min: 0, Max: 9, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials, OnBroker: byHandler("READ on GROUP")},
	{Key: 12, Name: "Heartbeat", Min: 0, Max: 4, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials, OnBroker: byHandler("READ on GROUP")},
	{Key: 13, Name: "LeaveGroup", Min: 0, Max: 5, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials, OnBroker: byHandler("READ on GROUP")},
	{Key: 14, Name: "SyncGroup", Min: 0, Max: 5, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials, OnBroker: byHandler("READ on GROUP")},
	{Key: 15, Name: "DescribeGroups", Min: 0, Max: 6, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials, OnBroker: byHandler("DESCRIBE on each GROUP")},
	{Key: 16, Name: "ListGroups", Min: 0, Max: 5, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("DESCRIBE on CLUSTER, otherwise DESCRIBE on each listed GROUP")},
	{Key: 17, Name: "SaslHandshake", Min: 0, Max: 1, AnnouncedMin: 0, Listeners: everywhere, Audit: AuditDenials, OnBroker: anyone, OnController: anyone},
	{Key: 18, Name: "ApiVersions", Min: 0, Max: 5, AnnouncedMin: 0, Listeners: everywhere, Audit: AuditDenials, OnBroker: anyone, OnController: anyone},
	{Key: 19, Name: "CreateTopics", Min: 2, Max: 7, AnnouncedMin: 2, Listeners: everywhere, Audit: AuditChange,
		OnBroker: byHandler("CREATE on CLUSTER or on each TOPIC"), OnController: byHandler("CREATE on CLUSTER or on each TOPIC"), Forwardable: true},
	{Key: 20, Name: "DeleteTopics", Min: 1, Max: 6, AnnouncedMin: 1, Listeners: everywhere, Audit: AuditChange,
		OnBroker:     byHandler("DELETE on each TOPIC, and names are hidden without DESCRIBE"),
		OnController: byHandler("DELETE on each TOPIC, and names are hidden without DESCRIBE"), Forwardable: true},
	{Key: 21, Name: "DeleteRecords", Min: 0, Max: 2, AnnouncedMin: 0, Listeners: brokers, Audit: AuditChange, OnBroker: byHandler("DELETE on each TOPIC")},
	{Key: 22, Name: "InitProducerId", Min: 0, Max: 5, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("WRITE on TRANSACTIONAL_ID, or IDEMPOTENT_WRITE on CLUSTER")},
	{Key: 23, Name: "OffsetForLeaderEpoch", Min: 2, Max: 4, AnnouncedMin: 2, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("DESCRIBE on each TOPIC; CLUSTER_ACTION for a replica")},
	{Key: 24, Name: "AddPartitionsToTxn", Min: 0, Max: 5, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("WRITE on TRANSACTIONAL_ID and each TOPIC; CLUSTER_ACTION for a broker's batch")},
	{Key: 25, Name: "AddOffsetsToTxn", Min: 0, Max: 4, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("WRITE on TRANSACTIONAL_ID, READ on GROUP")},
	{Key: 26, Name: "EndTxn", Min: 0, Max: 5, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials, OnBroker: byHandler("WRITE on TRANSACTIONAL_ID")},
	{Key: 27, Name: "WriteTxnMarkers", Min: 1, Max: 2, AnnouncedMin: 1, Listeners: brokers, Audit: AuditChange,
		OnBroker: Rule{Resource: kmsg.ACLResourceTypeCluster, Operation: kmsg.ACLOperationAlter, Alternative: kmsg.ACLOperationClusterAction}},
	{Key: 28, Name: "TxnOffsetCommit", Min: 0, Max: 6, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("WRITE on TRANSACTIONAL_ID, READ on GROUP and each TOPIC")},
	{Key: 29, Name: "DescribeAcls", Min: 1, Max: 3, AnnouncedMin: 1, Listeners: everywhere, Audit: AuditDenials, OnBroker: describe, OnController: describe},
	{Key: 30, Name: "CreateAcls", Min: 1, Max: 3, AnnouncedMin: 1, Listeners: everywhere, Audit: AuditChange,
		OnBroker: alter, OnController: alter, Forwardable: true},
	{Key: 31, Name: "DeleteAcls", Min: 1, Max: 3, AnnouncedMin: 1, Listeners: everywhere, Audit: AuditChange,
		OnBroker: alter, OnController: alter, Forwardable: true},
	{Key: 32, Name: "DescribeConfigs", Min: 1, Max: 4, AnnouncedMin: 1, Listeners: everywhere, Audit: AuditDenials,
		OnBroker: byHandler("DESCRIBE_CONFIGS on each resource"), OnController: byHandler("DESCRIBE_CONFIGS on each resource")},
	{Key: 33, Name: "AlterConfigs", Min: 0, Max: 2, AnnouncedMin: 0, Listeners: everywhere, Audit: AuditChange,
		OnBroker: byHandler("ALTER_CONFIGS on each resource"), OnController: byHandler("ALTER_CONFIGS on each resource"), Forwardable: true},
	{Key: 34, Name: "AlterReplicaLogDirs", Min: 1, Max: 2, AnnouncedMin: 1, Listeners: brokers, Audit: AuditChange, OnBroker: alter},
	{Key: 35, Name: "DescribeLogDirs", Min: 1, Max: 5, AnnouncedMin: 1, Listeners: everywhere, Audit: AuditDenials,
		OnBroker: describe, OnController: describe},
	{Key: 36, Name: "SaslAuthenticate", Min: 0, Max: 2, AnnouncedMin: 0, Listeners: everywhere, Audit: AuditDenials, OnBroker: anyone, OnController: anyone},
	{Key: 37, Name: "CreatePartitions", Min: 0, Max: 3, AnnouncedMin: 0, Listeners: everywhere, Audit: AuditChange,
		OnBroker: byHandler("ALTER on each TOPIC"), OnController: byHandler("ALTER on each TOPIC"), Forwardable: true},
	{Key: 38, Name: "CreateDelegationToken", Min: 1, Max: 3, AnnouncedMin: 1, Listeners: everywhere, Audit: AuditChange,
		OnBroker:     byHandler("CREATE_TOKENS on USER if the owner is another principal"),
		OnController: byHandler("CREATE_TOKENS on USER if the owner is another principal"), Forwardable: true},
	{Key: 39, Name: "RenewDelegationToken", Min: 1, Max: 2, AnnouncedMin: 1, Listeners: everywhere, Audit: AuditChange,
		OnBroker: byHandler("the token's owner or a renewer"), OnController: byHandler("the token's owner or a renewer"), Forwardable: true},
	{Key: 40, Name: "ExpireDelegationToken", Min: 1, Max: 2, AnnouncedMin: 1, Listeners: everywhere, Audit: AuditChange,
		OnBroker: byHandler("the token's owner or a renewer"), OnController: byHandler("the token's owner or a renewer"), Forwardable: true},
	{Key: 41, Name: "DescribeDelegationToken", Min: 1, Max: 3, AnnouncedMin: 1, Listeners: everywhere, Audit: AuditDenials,
		OnBroker:     byHandler("the owner's tokens, others with DESCRIBE on DELEGATION_TOKEN"),
		OnController: byHandler("the owner's tokens, others with DESCRIBE on DELEGATION_TOKEN")},
	{Key: 42, Name: "DeleteGroups", Min: 0, Max: 3, AnnouncedMin: 0, Listeners: brokers, Audit: AuditChange, OnBroker: byHandler("DELETE on each GROUP")},
	{Key: 43, Name: "ElectLeaders", Min: 0, Max: 2, AnnouncedMin: 0, Listeners: everywhere, Audit: AuditChange,
		OnBroker: alter, OnController: alter, Forwardable: true},
	{Key: 44, Name: "IncrementalAlterConfigs", Min: 0, Max: 1, AnnouncedMin: 0, Listeners: everywhere, Audit: AuditChange,
		OnBroker: byHandler("ALTER_CONFIGS on each resource"), OnController: byHandler("ALTER_CONFIGS on each resource"), Forwardable: true},
	{Key: 45, Name: "AlterPartitionReassignments", Min: 0, Max: 1, AnnouncedMin: 0, Listeners: everywhere, Audit: AuditChange,
		OnBroker: alter, OnController: alter, Forwardable: true},
	{Key: 46, Name: "ListPartitionReassignments", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: everywhere, Audit: AuditDenials,
		OnBroker: describe, OnController: describe, Forwardable: true},
	{Key: 47, Name: "OffsetDelete", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: brokers, Audit: AuditChange,
		OnBroker: byHandler("DELETE on GROUP, READ on each TOPIC")},
	{Key: 48, Name: "DescribeClientQuotas", Min: 0, Max: 1, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: rule(kmsg.ACLOperationDescribeConfigs)},
	{Key: 49, Name: "AlterClientQuotas", Min: 0, Max: 1, AnnouncedMin: 0, Listeners: everywhere, Audit: AuditChange,
		OnBroker: alterConfigs, OnController: alterConfigs, Forwardable: true},
	{Key: 50, Name: "DescribeUserScramCredentials", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: everywhere, Audit: AuditDenials,
		OnBroker: describe, OnController: describe},
	{Key: 51, Name: "AlterUserScramCredentials", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: everywhere, Audit: AuditChange,
		OnBroker: alter, OnController: alter, Forwardable: true},
	{Key: 52, Name: "Vote", Min: 0, Max: 2, AnnouncedMin: 0, Listeners: controllers, Audit: AuditDenials, OnController: clusterAction},
	{Key: 53, Name: "BeginQuorumEpoch", Min: 0, Max: 1, AnnouncedMin: 0, Listeners: controllers, Audit: AuditDenials, OnController: clusterAction},
	{Key: 54, Name: "EndQuorumEpoch", Min: 0, Max: 1, AnnouncedMin: 0, Listeners: controllers, Audit: AuditDenials, OnController: clusterAction},
	{Key: 55, Name: "DescribeQuorum", Min: 0, Max: 2, AnnouncedMin: 0, Listeners: everywhere, Audit: AuditDenials,
		OnBroker: describe, OnController: describe, Forwardable: true},
	{Key: 56, Name: "AlterPartition", Min: 2, Max: 3, AnnouncedMin: 2, Listeners: controllers, Audit: AuditDenials, OnController: clusterAction},
	{Key: 57, Name: "UpdateFeatures", Min: 0, Max: 2, AnnouncedMin: 0, Listeners: everywhere, Audit: AuditChange,
		OnBroker: alter, OnController: alter, Forwardable: true},
	{Key: 58, Name: "Envelope", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: controllers, Audit: AuditDenials, OnController: clusterAction},
	{Key: 59, Name: "FetchSnapshot", Min: 0, Max: 1, AnnouncedMin: 0, Listeners: controllers, Audit: AuditExport, OnController: clusterAction},
	{Key: 60, Name: "DescribeCluster", Min: 0, Max: 2, AnnouncedMin: 0, Listeners: everywhere, Audit: AuditDenials,
		OnBroker: byHandler("open to all; DESCRIBE on CLUSTER for the authorized operations"), OnController: alter},
	{Key: 61, Name: "DescribeProducers", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials, OnBroker: byHandler("READ on each TOPIC")},
	{Key: 62, Name: "BrokerRegistration", Min: 0, Max: 4, AnnouncedMin: 0, Listeners: controllers, Audit: AuditDenials, OnController: clusterAction},
	{Key: 63, Name: "BrokerHeartbeat", Min: 0, Max: 2, AnnouncedMin: 0, Listeners: controllers, Audit: AuditDenials, OnController: clusterAction},
	{Key: 64, Name: "UnregisterBroker", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: everywhere, Audit: AuditChange,
		OnBroker: alter, OnController: alter, Forwardable: true},
	{Key: 65, Name: "DescribeTransactions", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("DESCRIBE on each TRANSACTIONAL_ID")},
	{Key: 66, Name: "ListTransactions", Min: 0, Max: 2, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("DESCRIBE on each TRANSACTIONAL_ID")},
	{Key: 67, Name: "AllocateProducerIds", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: controllers, Audit: AuditDenials,
		OnController: clusterAction, Forwardable: true},
	{Key: 68, Name: "ConsumerGroupHeartbeat", Min: 0, Max: 1, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("READ on GROUP, DESCRIBE on each TOPIC")},
	{Key: 69, Name: "ConsumerGroupDescribe", Min: 0, Max: 1, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("DESCRIBE on each GROUP")},
	{Key: 70, Name: "ControllerRegistration", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: controllers, Audit: AuditDenials, OnController: clusterAction},
	{Key: 71, Name: "GetTelemetrySubscriptions", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("open to all, as in KIP-714")},
	{Key: 72, Name: "PushTelemetry", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("open to all, as in KIP-714")},
	{Key: 73, Name: "AssignReplicasToDirs", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: controllers, Audit: AuditDenials, OnController: clusterAction},
	{Key: 74, Name: "ListConfigResources", Min: 0, Max: 1, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: rule(kmsg.ACLOperationDescribeConfigs)},
	{Key: 75, Name: "DescribeTopicPartitions", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("DESCRIBE on each TOPIC")},
	{Key: 76, Name: "ShareGroupHeartbeat", Min: 1, Max: 1, AnnouncedMin: 1, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("READ on GROUP, DESCRIBE on each TOPIC")},
	{Key: 77, Name: "ShareGroupDescribe", Min: 1, Max: 1, AnnouncedMin: 1, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("DESCRIBE on each GROUP")},
	{Key: 78, Name: "ShareFetch", Min: 1, Max: 2, AnnouncedMin: 1, Listeners: brokers, Audit: AuditRead, OnBroker: byHandler("READ on GROUP and each TOPIC")},
	{Key: 79, Name: "ShareAcknowledge", Min: 1, Max: 2, AnnouncedMin: 1, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("READ on GROUP and each TOPIC")},
	{Key: 80, Name: "AddRaftVoter", Min: 0, Max: 1, AnnouncedMin: 0, Listeners: everywhere, Audit: AuditChange,
		OnBroker: alter, OnController: alter, Forwardable: true},
	{Key: 81, Name: "RemoveRaftVoter", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: everywhere, Audit: AuditChange,
		OnBroker: alter, OnController: alter, Forwardable: true},
	{Key: 82, Name: "UpdateRaftVoter", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: controllers, Audit: AuditDenials, OnController: clusterAction},
	{Key: 83, Name: "InitializeShareGroupState", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials, OnBroker: clusterAction},
	{Key: 84, Name: "ReadShareGroupState", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials, OnBroker: clusterAction},
	{Key: 85, Name: "WriteShareGroupState", Min: 0, Max: 1, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials, OnBroker: clusterAction},
	{Key: 86, Name: "DeleteShareGroupState", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials, OnBroker: clusterAction},
	{Key: 87, Name: "ReadShareGroupStateSummary", Min: 0, Max: 1, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials, OnBroker: clusterAction},
	{Key: 88, Name: "StreamsGroupHeartbeat", Min: 0, Max: 1, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("READ on GROUP, DESCRIBE and CREATE on topics")},
	{Key: 89, Name: "StreamsGroupDescribe", Min: 0, Max: 1, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("DESCRIBE on each GROUP")},
	{Key: 90, Name: "DescribeShareGroupOffsets", Min: 0, Max: 1, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("DESCRIBE on each GROUP and TOPIC")},
	{Key: 91, Name: "AlterShareGroupOffsets", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: brokers, Audit: AuditChange,
		OnBroker: byHandler("READ on GROUP and each TOPIC")},
	{Key: 92, Name: "DeleteShareGroupOffsets", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: brokers, Audit: AuditChange,
		OnBroker: byHandler("DELETE on GROUP, READ on each TOPIC")},
	{Key: 93, Name: "StreamsGroupTopologyDescriptionUpdate", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: brokers, Audit: AuditDenials,
		OnBroker: byHandler("READ on GROUP")},
	{Key: 94, Name: "UnregisterController", Min: 0, Max: 0, AnnouncedMin: 0, Listeners: everywhere, Audit: AuditChange,
		OnBroker: alter, OnController: alter, Forwardable: true},
}

func init() {
	shapes := parseShapes(shapesText)
	for i := range table {
		if int(table[i].Key) != i {
			panic("protocol: the API table is out of order")
		}
		table[i].bind(shapes[Key(i)])
	}
	for _, a := range own {
		s, _ := parseShape(a.body.shape)
		a.bind(map[int16]shape{0: s})
	}
}
