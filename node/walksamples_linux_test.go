//go:build processes

package node_test

import (
	"fmt"
	"net"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/quorumrecovery"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/guardrail"
	"kvorum/protocol"
	"kvorum/protocol/balancer"
	"kvorum/protocol/clients"
	"kvorum/protocol/errcode"
	"kvorum/protocol/load"
	"kvorum/protocol/loss"
	"kvorum/protocol/mirror"
	"kvorum/protocol/remotestatus"
	"kvorum/protocol/scrubbing"
)

// walkFixture creates the resources that the requests of one API refer to, and builds valid requests.
type walkFixture struct {
	*walkedNode
	api      *protocol.API
	frame    int
	values   map[string]any // by field name; the value for an array is its element
	features []kmsg.ApiVersionsResponseSupportedFeature
	groups   int
	sessions map[walkSession]net.Conn
}

func newWalkFixture(n *walkedNode, api *protocol.API, frame int) *walkFixture {
	f := &walkFixture{walkedNode: n, api: api, frame: frame, sessions: map[walkSession]net.Conn{}, values: map[string]any{
		"ClusterID": kafka.UUID{1, 2, 3}.String(), "Host": "127.0.0.1", "Port": n.peer.Port, "Source": n.peer.String(), "Records": tinyRecords(1),
		"Principal": "User:other", "ResourceType": 2, "ResourceTypes": 2, "ResourcePatternType": 3, "Operation": 3, "PermissionType": 3,
		"Iterations": 4096, "ProtocolType": "connect", "Metadata": strings.Repeat("m", 8), "Count": 9, "ServerAssignor": "uniform",
		"RequestPrincipal": protocol.AppendPrincipal(nil, protocol.Principal{Type: "User", Name: string(privileged)}), "ClientHostAddress": []byte{127, 0, 0, 1},
		"RequestData": protocol.AppendRequest(nil, 0, nil, &kmsg.DescribeQuorumRequest{})[4:], "Feature": "group.version", "SessionTimeoutMillis": 1_800_000,
	}}
	f.set(1, "Acks", "Replicas", "NewISR", "NodeID", "Mechanism", "AcknowledgeTypes", "MaxVersionLevel", "UpgradeType")
	f.set(2, "BrokerID", "ControllerID", "VoterID")
	f.set(-1, "ReplicaID", "NumPartitions", "ReplicationFactor")
	f.set(600_000, "TimeoutMillis", "RebalanceTimeoutMillis", "TransactionTimeoutMillis", "MaxBytes", "PartitionMaxBytes", "MaxRecords", "BatchSize")
	f.set(true, "IncludeSynonyms", "IncludeDocumentation", "IncludeAuthorizedOperations", "IncludeTopicAuthorizedOperations")
	f.set("User", "PrincipalType", "OwnerPrincipalType")
	f.set("user", "Type", "EntityType")
	f.createTopic()
	f.must(f.request(kmsg.Produce, 9))
	if strings.Contains(api.Name, "Share") || api.Name == "FindCoordinator" {
		key := "t:" + kafka.UUID(f.values["TopicID"].([16]byte)).String() + ":0"
		f.must(&kmsg.FindCoordinatorRequest{Version: 6, CoordinatorType: 2, CoordinatorKeys: []string{key}})
		f.must(f.request(kmsg.InitializeShareGroupState, 0))
	}
	if api.Listeners == protocol.Controller {
		f.features = f.must(f.request(kmsg.ApiVersions, 4)).(*kmsg.ApiVersionsResponse).SupportedFeatures
		registered := f.call(f.connect(protocol.Controller, privileged), f.request(kmsg.BrokerRegistration, 4))
		f.set(registered.(*kmsg.BrokerRegistrationResponse).BrokerEpoch, "BrokerEpoch")
	}
	if f.concerns("DescribeUserScram") {
		f.must(f.request(kmsg.AlterUserSCRAMCredentials, 0))
	}
	if f.concerns("AlterRetentionHolds") {
		f.set(f.values["TopicID"], "ID")
	}
	f.renew()
	return f
}

func (f *walkFixture) set(value any, fields ...string) {
	for _, name := range fields {
		f.values[name] = value
	}
}

// firstErrorIn returns the first error code in a response.
func firstErrorIn(resp kmsg.Response) (first errcode.Code) {
	v := reflect.ValueOf(resp).Elem()
	protocol.CodesOf(v.Type()).Each(v, func(code int64) {
		if first == errcode.None {
			first = errcode.Code(code)
		}
	})
	return first
}

// must sends a request as the other client, and retries it while a partition or a coordinator is not ready.
func (f *walkFixture) must(req kmsg.Request) kmsg.Response {
	for deadline := time.Now().Add(testTimeout); ; time.Sleep(2 * time.Millisecond) {
		resp := f.call(f.bystander, req)
		if code := firstErrorIn(resp); code == errcode.None || code == errcode.TopicAlreadyExists {
			return resp
		} else if !code.Retriable() || time.Now().After(deadline) {
			f.t.Fatalf("%s of another client: %s", protocol.Key(req.Key()), code)
		}
	}
}

func (f *walkFixture) createTopic() {
	topics := []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 8, ReplicationFactor: 1}}
	f.must(&kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 60_000, Topics: topics})
	found := f.must(&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}})
	f.set(found.(*kmsg.MetadataResponse).Topics[0].TopicID, "TopicID")
}

func (f *walkFixture) concerns(words ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(f.api.Name, word) })
}

// renew replaces the resources that the previous request may have changed.
func (f *walkFixture) renew() {
	if f.concerns("DeleteTopics") {
		f.createTopic()
	}
	if f.concerns("Group", "Share", "Heartbeat", "OffsetCommit", "OffsetFetch", "OffsetDelete", "AddOffsets", "Coordinator") {
		f.renewGroup()
	}
	if f.concerns("Txn", "Transactions", "InitProducer", "Coordinator") {
		f.must(&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorType: 1, CoordinatorKey: "t"})
		f.set(-1, "ProducerID", "ProducerEpoch")
		producer := f.must(f.request(kmsg.InitProducerID, 4)).(*kmsg.InitProducerIDResponse)
		f.values["ProducerID"], f.values["ProducerEpoch"] = producer.ProducerID, producer.ProducerEpoch
		f.must(f.request(kmsg.AddPartitionsToTxn, 3))
		if f.concerns("TxnOffsetCommit") {
			f.must(f.request(kmsg.AddOffsetsToTxn, 3))
		}
	}
	if f.concerns("PushTelemetry") {
		f.must(&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{
			{ResourceType: 16, ResourceName: "all", Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "metrics", Value: new("*")}}},
		}})
		s := f.must(&kmsg.GetTelemetrySubscriptionsRequest{}).(*kmsg.GetTelemetrySubscriptionsResponse)
		f.values["ClientInstanceID"], f.values["SubscriptionID"], f.values["Metrics"] = s.ClientInstanceID, s.SubscriptionID, []byte{0x0a, 0}
	}
}

// renewGroup creates a group. Its member and its offset have large metadata, so that a response that repeats them is noticed.
func (f *walkFixture) renewGroup() {
	f.groups++
	group := fmt.Sprint("g", f.groups)
	f.set(group, "Group", "Groups", "GroupID", "GroupIDs", "MemberID")
	f.must(&kmsg.FindCoordinatorRequest{CoordinatorKey: group})
	f.must(&kmsg.OffsetFetchRequest{Version: 7, Group: group})
	switch {
	case f.concerns("GroupHeartbeat", "AlterShare"):
	case f.concerns("JoinGroup"):
		f.values["MemberID"], f.values["RebalanceTimeoutMillis"] = "", 1 // A request must not wait for the members of earlier requests.
	case f.concerns("ShareGroupState"):
		f.must(f.request(kmsg.InitializeShareGroupState, 0))
	case f.concerns("DeleteShare"):
		f.must(f.request(kmsg.AlterShareGroupOffsets, 0))
	case f.concerns("Share"):
		f.must(f.request(kmsg.ShareGroupHeartbeat, 1))
		if f.concerns("Acknowledge") {
			f.must(f.request(kmsg.ShareFetch, 1))
		}
	case f.concerns("Streams"):
		f.must(f.request(kmsg.StreamsGroupHeartbeat, 0))
	case f.concerns("Consumer"):
		f.must(f.request(kmsg.ConsumerGroupHeartbeat, 1))
	default:
		defer f.set(f.values["Metadata"], "Metadata")
		f.values["Metadata"], f.values["MemberID"], f.values["Generation"] = strings.Repeat("m", 4000), "", -1
		f.must(f.request(kmsg.OffsetCommit, 6))
		if f.concerns("Delete") {
			return
		}
		joined := f.must(f.request(kmsg.JoinGroup, 5)).(*kmsg.JoinGroupResponse)
		f.values["MemberID"], f.values["Generation"] = joined.MemberID, joined.Generation
		if !f.concerns("SyncGroup") {
			f.must(f.request(kmsg.SyncGroup, 3))
		}
	}
}

// fill sets a field to a valid value. An array gets one element, and a string without a value of its own gets the name of the topic.
func (f *walkFixture) fill(v reflect.Value, name string) {
	value := reflect.ValueOf(f.values[name])
	switch {
	case value.IsValid() && value.CanConvert(v.Type()) && (v.Kind() != reflect.String || !value.CanInt()):
		v.Set(value.Convert(v.Type()))
	case v.Kind() == reflect.String:
		v.SetString("t")
	case v.Kind() == reflect.Array:
		v.Index(0).SetUint(1)
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(v.Elem(), name)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		f.fill(v.Index(0), name)
	case v.Kind() == reflect.Struct:
		if d, ok := v.Addr().Interface().(interface{ Default() }); ok {
			d.Default()
		}
		for field, inner := range v.Fields() {
			if field.IsExported() && !slices.Contains(optionalFields, field.Name) {
				f.fill(inner, field.Name)
			}
		}
	}
}

// optionalFields stay empty unless they are enlarged, because a value would cause an error or reduce the work.
var optionalFields = []string{
	"TransactionID", "ForgottenTopics", "ForgottenTopicsData", "ConfigNames", "Cursor", "SubscribedTopicRegex", "SourceTopicRegex", "StatesFilter", "TypesFilter",
	"StateFilters", "ProducerIDFilters", "Deletions", "AcknowledgementBatches", "OfflineLogDirs", "CordonedLogDirs", "StateChangelogTopics",
	"RepartitionSinkTopics", "RepartitionSourceTopics", "CopartitionGroups", "TaskOffsets", "TaskEndOffsets", "Subject",
}

// request returns a valid request. Topics and partitions are only validated, because the cost of creating them does not depend on the request size.
func (f *walkFixture) request(key kmsg.Key, version int16) kmsg.Request {
	req := protocol.NewRequest(protocol.Key(key))
	f.fill(reflect.ValueOf(req).Elem(), "")
	req.SetVersion(version)
	switch r := req.(type) {
	case *kmsg.MetadataRequest:
		r.Topics[0].TopicID = [16]byte{}
	case *kmsg.CreateTopicsRequest:
		r.ValidateOnly, r.Topics[0].Topic, r.Topics[0].Configs[0].Name, r.Topics[0].Configs[0].Value = true, "new", "cleanup.policy", new("delete")
	case *kmsg.CreatePartitionsRequest:
		r.ValidateOnly = true
	case *kmsg.DeleteTopicsRequest:
		r.Topics[0].TopicID = [16]byte{}
	case *kmsg.AlterConfigsRequest:
		r.Resources[0].Configs[0] = kmsg.AlterConfigsRequestResourceConfig{Name: "cleanup.policy", Value: new("delete")}
	case *kmsg.IncrementalAlterConfigsRequest:
		r.Resources[0].Configs[0] = kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "cleanup.policy", Op: 2, Value: new("delete")}
	case *kmsg.AlterClientQuotasRequest:
		r.Entries[0].Ops[0] = kmsg.AlterClientQuotasRequestEntryOp{Key: "producer_byte_rate", Value: 1e9}
	case *kmsg.ConsumerGroupHeartbeatRequest:
		r.Topics = r.Topics[:0]
	case *kmsg.StreamsGroupHeartbeatRequest:
		r.InstanceID, r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = nil, r.ActiveTasks[:0], r.StandbyTasks[:0], r.WarmupTasks[:0]
	case *kmsg.ShareAcknowledgeRequest:
		r.ShareSessionEpoch = 1
	case *kmsg.DescribeQuorumRequest:
		r.Topics[0].Topic = kafka.MetadataTopic
	case *kmsg.FetchSnapshotRequest:
		r.Topics[0].Topic = kafka.MetadataTopic
	case *kmsg.BrokerRegistrationRequest:
		r.Features = make([]kmsg.BrokerRegistrationRequestFeature, len(f.features))
		for i, s := range f.features {
			r.Features[i] = kmsg.BrokerRegistrationRequestFeature{Name: s.Name, MinSupportedVersion: s.MinVersion, MaxSupportedVersion: s.MaxVersion}
		}
	case *kmsg.BrokerHeartbeatRequest:
		r.WantFence = true
	}
	return req
}

// samples returns new valid requests, one for each mode of the API.
func (f *walkFixture) samples(kind protocol.ListenerSet, version int16) []*sample {
	var all []*sample
	add := func() kmsg.Request {
		all = append(all, &sample{Body: f.request(kmsg.Key(f.api.Key), version)})
		return all[len(all)-1].Body
	}
	switch r := add().(type) {
	case *kmsg.FetchRequest:
		if r.SessionEpoch = 0; kind == protocol.Controller {
			r.Topics[0].Topic, r.Topics[0].TopicID = kafka.MetadataTopic, kafka.MetadataTopicID
		}
	case *kmsg.DescribeConfigsRequest:
		add().(*kmsg.DescribeConfigsRequest).Resources[0] = kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1"}
		add().(*kmsg.DescribeConfigsRequest).Resources[0].ResourceType = kmsg.ConfigResourceTypeGroupConfig
	case *protocol.DocumentRequest:
		subject, documents := f.documents()
		if len(documents) == 0 {
			f.t.Fatalf("add a valid document for %s to walkFixture.documents", f.api.Name)
		}
		for _, d := range documents {
			all = append(all, &sample{Body: protocol.NewDocumentRequest(f.api.Key, subject, nil), Document: d})
		}
		r.Subject = subject
		(&sample{Body: r, Document: documents[0]}).frame() // This sets r.Document.
	}
	return all
}

// documents returns valid documents for a kvorum-specific API.
func (f *walkFixture) documents() (subject string, documents []any) {
	filled := func(document any) any {
		f.fill(reflect.ValueOf(document).Elem(), "")
		return document
	}
	subjects := map[protocol.Key]string{
		protocol.KeyRestoreTopic: "restored", protocol.KeyRestoreUser: "t", protocol.KeyStartScrub: scrubbing.StartSubject, protocol.KeySkipCorruptRecords: "t",
		protocol.KeyAlterLosses: loss.ClearSubject,
	}
	self, key := []kafka.BrokerID{1}, make([]byte, 32)
	settings := &mirror.Settings{Source: []string{f.peer.String()}, Topics: "mirrored"}
	return subjects[f.api.Key], map[protocol.Key][]any{
		protocol.KeyRecoverQuorum: {&quorumrecovery.Request{Do: quorumrecovery.Ends}},
		protocol.KeyDeletedTopics: {&protocol.DeletedTopicsQuery{Do: protocol.ListDeleted}},
		protocol.KeyRestoreTopic: {&protocol.RestoredTopic{Name: "restored", TopicID: kafka.TopicID{9},
			Partitions: []protocol.RestoredPartition{{Replicas: self, ISR: self, Directories: make([]kafka.DirectoryID, 1)}}}},
		protocol.KeyRestoreUser:           {&[]protocol.RestoredCredential{{Mechanism: 1, Salt: key, StoredKey: key, ServerKey: key, Iterations: 4096}}},
		protocol.KeyDescribeProblems:      {&protocol.ProblemsQuery{}},
		protocol.KeyReadMetadataLog:       {&protocol.MetadataLogQuery{}},
		protocol.KeySetAsideRecords:       {&protocol.SetAsideQuery{Action: protocol.ListSetAside}, &protocol.SetAsideQuery{Action: protocol.ReadSetAside}},
		protocol.KeyReportFaults:          {filled(&protocol.FaultReport{})},
		protocol.KeyDescribeRemoteStorage: {&remotestatus.Query{}},
		protocol.KeyDescribeBalancer:      {&balancer.Query{}},
		protocol.KeyAlterBalancer:         {&balancer.Change{Action: balancer.Pause, ValidateOnly: true}},
		protocol.KeyDescribeLoad:          {&load.Query{}},
		protocol.KeyDescribeGuardrails:    {&guardrail.Query{}},
		protocol.KeyAlterGuardrails: {&guardrail.Change{Owner: "User:t", Topics: []string{"t"}},
			&guardrail.Change{Set: &guardrail.Rule{Name: "t", MaxPartitions: 9}}},
		protocol.KeyDescribeClients:        {&clients.Query{}},
		protocol.KeyDescribeMirrors:        {&mirror.Query{}},
		protocol.KeyAlterMirror:            {&mirror.Change{Action: mirror.Create, Mirror: "t", Settings: settings, ValidateOnly: true}},
		protocol.KeySyncMirror:             {&mirror.SyncRequest{Mirror: "t"}},
		protocol.KeyReportMirror:           {&mirror.Report{Mirror: "t"}},
		protocol.KeyDescribeRetentionHolds: {&protocol.RetentionHoldsQuery{}},
		protocol.KeyAlterRetentionHolds:    {filled(&protocol.RetentionHoldsChange{})},
		protocol.KeyConfirmMetadata:        {&protocol.ConfirmationQuery{}},
		protocol.KeyDescribeScrub:          {&scrubbing.Query{}},
		protocol.KeyStartScrub:             {&scrubbing.Query{}},
		protocol.KeyCompareReplica:         {filled(&scrubbing.Compare{})},
		protocol.KeySkipCorruptRecords:     {&scrubbing.Skip{Range: scrubbing.Range{To: 1}}},
		protocol.KeyReportLosses:           {&loss.Report{}},
		protocol.KeyDescribeLosses:         {&loss.Query{}, &loss.Query{Kept: true}},
		protocol.KeyAlterLosses:            {&loss.Change{}, &loss.Change{Kept: true}},
	}[f.api.Key]
}
