package handler

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/broker/replica"
	"kvorum/broker/storage/producer"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// The controller's response is returned unchanged. If the controller does not respond, the whole request fails.
func TestForwardedResponsesAreReturnedUnchanged(t *testing.T) {
	w := newFixture(t)
	w.forward = func(req kmsg.Request) (kmsg.Response, error) {
		res := req.ResponseKind().(*kmsg.CreateTopicsResponse)
		topic := kmsg.NewCreateTopicsResponseTopic()
		topic.Topic, topic.ErrorCode = req.(*kmsg.CreateTopicsRequest).Topics[0].Topic, int16(errcode.PolicyViolation)
		res.Topics = append(res.Topics, topic)
		return res, nil
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "new"}}
	for version := int16(2); version <= 7; version++ {
		res := send[*kmsg.CreateTopicsResponse](w, version, req)
		if len(res.Topics) != 1 || res.Topics[0].Topic != "new" || code(res.Topics[0].ErrorCode) != errcode.PolicyViolation {
			t.Errorf("v%d: %+v", version, res)
		}
	}
	w.forward = func(kmsg.Request) (kmsg.Response, error) { return nil, errcode.RequestTimedOut.Err() }
	if res := send[*kmsg.CreateTopicsResponse](w, 7, req); code(res.Topics[0].ErrorCode) != errcode.RequestTimedOut {
		t.Errorf("%+v", res)
	}
}

func change(resource kmsg.ConfigResourceType, name, key, value string) kmsg.IncrementalAlterConfigsRequestResource {
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = resource, name
	r.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}
	return r
}

// The broker validates its own resources and forwards the rest. The results are in request order.
func TestIncrementalAlterConfigs(t *testing.T) {
	w := newFixture(t)
	w.forward = func(req kmsg.Request) (kmsg.Response, error) {
		res := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
		for _, r := range req.(*kmsg.IncrementalAlterConfigsRequest).Resources {
			res.Resources = append(res.Resources, kmsg.IncrementalAlterConfigsResponseResource{
				ResourceType: r.ResourceType, ResourceName: r.ResourceName,
			})
		}
		return res, nil
	}
	twice := change(kmsg.ConfigResourceTypeTopic, "twice", "retention.ms", "1")
	sameKey := change(kmsg.ConfigResourceTypeTopic, "samekey", "retention.ms", "1")
	sameKey.Configs = append(sameKey.Configs, sameKey.Configs[0])
	null := change(kmsg.ConfigResourceTypeTopic, "null", "retention.ms", "1")
	null.Configs[0].Value = nil
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{
		change(kmsg.ConfigResourceTypeBroker, "1", "log.cleaner.threads", "x"),
		change(kmsg.ConfigResourceTypeTopic, "a", "retention.ms", "1"),
		change(kmsg.ConfigResourceTypeBroker, "2", "log.cleaner.threads", "2"),
		twice, twice, sameKey, null,
		change(kmsg.ConfigResourceTypeBrokerLogger, "1", "kafka", "INFO"),
		change(kmsg.ConfigResourceType(77), "1", "kafka", "INFO"),
		change(kmsg.ConfigResourceTypeBroker, "1", "log.cleaner.threads", "2"),
	}
	// Use the cluster-wide default, because the last resource would otherwise duplicate the first.
	req.Resources[len(req.Resources)-1].ResourceName = ""
	res := send[*kmsg.IncrementalAlterConfigsResponse](w, 1, req)
	want := []errcode.Code{
		errcode.InvalidRequest, errcode.None, errcode.InvalidRequest, errcode.InvalidRequest, errcode.InvalidRequest, errcode.InvalidRequest,
		errcode.InvalidRequest, errcode.InvalidConfig, errcode.InvalidRequest, errcode.None,
	}
	for i, r := range res.Resources {
		if code(r.ErrorCode) != want[i] || r.ResourceName != req.Resources[i].ResourceName {
			t.Errorf("%d: %+v", i, r)
		}
	}
	if len(w.forwarded) != 1 || len(w.forwarded[0].(*kmsg.IncrementalAlterConfigsRequest).Resources) != 2 {
		t.Errorf("forwarded %+v", w.forwarded)
	}
}

func TestAlterConfigs(t *testing.T) {
	w := newFixture(t)
	w.forward = func(req kmsg.Request) (kmsg.Response, error) {
		res := req.ResponseKind().(*kmsg.AlterConfigsResponse)
		for _, r := range req.(*kmsg.AlterConfigsRequest).Resources {
			res.Resources = append(res.Resources, kmsg.AlterConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName})
		}
		return res, nil
	}
	one := func(kind kmsg.ConfigResourceType, name, value string) kmsg.AlterConfigsRequestResource {
		return kmsg.AlterConfigsRequestResource{
			ResourceType: kind, ResourceName: name, Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "log.cleaner.threads", Value: &value}},
		}
	}
	req := kmsg.NewPtrAlterConfigsRequest()
	req.Resources = []kmsg.AlterConfigsRequestResource{
		one(kmsg.ConfigResourceTypeBroker, "1", "x"), one(kmsg.ConfigResourceTypeBroker, "", "2"),
		one(kmsg.ConfigResourceTypeBrokerLogger, "1", "2"),
	}
	res := send[*kmsg.AlterConfigsResponse](w, 2, req)
	for i, want := range []errcode.Code{errcode.InvalidRequest, errcode.None, errcode.InvalidRequest} {
		if code(res.Resources[i].ErrorCode) != want {
			t.Errorf("%d: %+v", i, res.Resources[i])
		}
	}
}

// An invalid value that was stored without validation by a broker does not block other changes.
func TestAlterConfigsWithStoredInvalidValue(t *testing.T) {
	var w *fixture
	w = newFixture(t, func(c *Config) {
		c.Layers = func() config.Layers {
			l, _ := w.image.Load().Layers(kafka.NodeID(self), nil)
			return l
		}
	})
	w.publish(&record.ConfigRecord{
		ResourceType: int8(image.ResourceBroker), ResourceName: "1", Name: "log.cleaner.threads", Value: ref("many"),
	},
		&record.ConfigRecord{ResourceType: int8(image.ResourceBroker), Name: "log.retention.hours", Value: ref("1")})
	w.forward = func(req kmsg.Request) (kmsg.Response, error) {
		res := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
		res.Resources = make([]kmsg.IncrementalAlterConfigsResponseResource, len(req.(*kmsg.IncrementalAlterConfigsRequest).Resources))
		return res, nil
	}
	for _, r := range []kmsg.IncrementalAlterConfigsRequestResource{
		change(kmsg.ConfigResourceTypeBroker, "1", "log.cleaner.backoff.ms", "20000"),
		change(kmsg.ConfigResourceTypeBroker, "", "log.cleaner.backoff.ms", "20000"),
	} {
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.Resources = append(req.Resources, r)
		if res := send[*kmsg.IncrementalAlterConfigsResponse](w, 1, req); res.Resources[0].ErrorCode != 0 {
			t.Errorf("broker %q: %s", r.ResourceName, *res.Resources[0].ErrorMessage)
		}
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker}}
	if res := send[*kmsg.DescribeConfigsResponse](w, 4, req); len(res.Resources[0].Configs) != 0 {
		t.Errorf("ineffective configs are reported as in effect: %+v", res.Resources[0].Configs)
	}
}

func TestDescribeConfigs(t *testing.T) {
	w := newFixture(t)
	w.publish(topic("a"), partition("a", 0, self), &record.ConfigRecord{
		ResourceType: 2, ResourceName: "a", Name: "retention.ms", Value: ref("5"),
	})
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms = true
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "a", ConfigNames: []string{"retention.ms"}},
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "none"},
		{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1"},
		{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "2"},
		{ResourceType: kmsg.ConfigResourceTypeBrokerLogger, ResourceName: "1"},
	}
	res := send[*kmsg.DescribeConfigsResponse](w, 4, req)
	for i, want := range []errcode.Code{errcode.None, errcode.UnknownTopicOrPartition, errcode.None, errcode.InvalidRequest, errcode.None} {
		if code(res.Resources[i].ErrorCode) != want {
			t.Errorf("%d: %+v", i, res.Resources[i])
		}
	}
	if c := res.Resources[0].Configs; len(c) != 1 || *c[0].Value != "5" || len(c[0].ConfigSynonyms) == 0 {
		t.Errorf("%+v", c)
	}
	if n := len(res.Resources[2].Configs); n < 100 {
		t.Errorf("got %d broker configs, want at least 100", n)
	}
}

func ref(s string) *string { return &s }

func TestListConfigResources(t *testing.T) {
	w := newFixture(t)
	w.publish(topic("a"), partition("a", 0, self), &record.ConfigRecord{
		ResourceType: 16, ResourceName: "m", Name: "interval.ms", Value: ref("1000"),
	})
	req := kmsg.NewPtrListConfigResourcesRequest()
	if res := send[*kmsg.ListConfigResourcesResponse](w, 0, req); len(res.ConfigResources) != 1 || res.ConfigResources[0].Name != "m" {
		t.Errorf("v0: %+v", res)
	}
	if res := send[*kmsg.ListConfigResourcesResponse](w, 1, req); len(res.ConfigResources) != 1+1+2+2 {
		t.Errorf("v1: %+v", res)
	}
	req.ResourceTypes = []int8{2}
	if res := send[*kmsg.ListConfigResourcesResponse](w, 1, req); len(res.ConfigResources) != 1 || res.ConfigResources[0].Name != "a" {
		t.Errorf("topics: %+v", res)
	}
	req.ResourceTypes = []int8{99}
	if res := send[*kmsg.ListConfigResourcesResponse](w, 1, req); code(res.ErrorCode) != errcode.UnsupportedVersion {
		t.Errorf("%+v", res)
	}
}

func TestDeleteRecordsAndEpochs(t *testing.T) {
	w := newFixture(t)
	w.publish(topic("a"), partition("a", 0, self))
	w.produce(9, produceTo("a", 0, records("x", "y", "z")))
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.TimeoutMillis = 10_000
	req.Topics = []kmsg.DeleteRecordsRequestTopic{
		{Topic: "a", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: 0, Offset: 2}, {Partition: 7, Offset: 2}}},
		{Topic: "none", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}},
	}
	res := send[*kmsg.DeleteRecordsResponse](w, 2, req)
	a := res.Topics[0].Partitions
	if a[0].ErrorCode != 0 || a[0].LowWatermark != 2 || code(a[1].ErrorCode) != errcode.UnknownTopicOrPartition ||
		code(res.Topics[1].Partitions[0].ErrorCode) != errcode.UnknownTopicOrPartition {
		t.Errorf("%+v", res)
	}
	epochs := kmsg.NewPtrOffsetForLeaderEpochRequest()
	p := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
	epochs.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: "a", Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{p}}}
	for version := int16(2); version <= 4; version++ {
		got := send[*kmsg.OffsetForLeaderEpochResponse](w, version, epochs).Topics[0].Partitions[0]
		if got.ErrorCode != 0 || got.EndOffset != 3 || got.LeaderEpoch != 0 {
			t.Errorf("v%d: %+v", version, got)
		}
	}
	epochs.Topics[0].Partitions[0].CurrentLeaderEpoch = 9
	if got := send[*kmsg.OffsetForLeaderEpochResponse](w, 4, epochs).Topics[0].Partitions[0]; code(got.ErrorCode) !=
		errcode.UnknownLeaderEpoch || got.EndOffset != -1 {
		t.Errorf("%+v", got)
	}
}

func TestDescribeLogDirs(t *testing.T) {
	w := newFixture(t)
	w.publish(topic("a"), partition("a", 0, self), topic("b"), partition("b", 0, self), partition("b", 1, self))
	w.produce(9, produceTo("a", 0, records("x")))
	req := kmsg.NewPtrDescribeLogDirsRequest()
	for version := int16(1); version <= 5; version++ {
		res := send[*kmsg.DescribeLogDirsResponse](w, version, req)
		if len(res.Dirs) != 1 || res.Dirs[0].Dir != "/logs" || len(res.Dirs[0].Topics) != 2 {
			t.Fatalf("v%d: %+v", version, res)
		}
	}
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{{Topic: "b", Partitions: []int32{1}}}
	if res := send[*kmsg.DescribeLogDirsResponse](w, 4, req); len(res.Dirs[0].Topics) != 1 || len(res.Dirs[0].Topics[0].Partitions) != 1 {
		t.Errorf("%+v", res)
	}
}

// idsFrom returns the same ID for every producer.
type idsFrom kafka.ProducerID

func (i idsFrom) Next(context.Context) (kafka.ProducerID, error) { return kafka.ProducerID(i), nil }

func TestInitProducerID(t *testing.T) {
	w := newFixture(t, func(cfg *Config) { cfg.ProducerIDs = idsFrom(100) })
	req := kmsg.NewPtrInitProducerIDRequest()
	req.ProducerID, req.ProducerEpoch = -1, -1
	for version := int16(0); version <= 5; version++ {
		if res := send[*kmsg.InitProducerIDResponse](w, version, req); res.ErrorCode != 0 || res.ProducerID != 100 || res.ProducerEpoch != 0 {
			t.Errorf("v%d: %+v", version, res)
		}
	}
	id := "t"
	for name, want := range map[string]errcode.Code{"": errcode.InvalidRequest, "t": errcode.InvalidTransactionTimeout} {
		id = name
		req.TransactionalID = &id
		if res := send[*kmsg.InitProducerIDResponse](w, 4, req); code(res.ErrorCode) != want || res.ProducerID != -1 {
			t.Errorf("%q: %+v", name, res)
		}
	}
	req.TransactionalID, req.ProducerID = nil, 5
	if res := send[*kmsg.InitProducerIDResponse](w, 4, req); code(res.ErrorCode) != errcode.InvalidRequest {
		t.Errorf("%+v", res)
	}
}

// appendTransaction appends a record of an open transaction, as a log adopted from another cluster may contain.
func (w *fixture) appendTransaction(name string, id kafka.ProducerID) {
	w.t.Helper()
	var b batch.Builder
	b.Reset()
	b.Add(1_700_000_000_000, nil, []byte("x"))
	b.SetProducer(id, 0, 0, true)
	p, err := w.replicas.Lookup(kafka.TopicPartition{Topic: name})
	if err != nil {
		w.t.Fatal(err)
	}
	o := replica.AppendOptions{Acks: 1, LeaderEpoch: kafka.NoEpoch}
	o.Origin, o.NowMs = producer.Client, clock.System.Now().UnixMilli()
	if _, err := p.Append(b.AppendTo(nil, 0, 0), o); err != nil {
		w.t.Fatal(err)
	}
}

// A transaction that was open when its log was adopted can be ended with a marker. Until then, read_committed consumers stop before it. Afterwards,
// Fetch reports it as aborted.
func TestWriteTxnMarkers(t *testing.T) {
	w := newFixture(t)
	w.publish(topic("a"), partition("a", 0, self))
	w.appendTransaction("a", 9)
	committed := fetchOf("a", 0)
	committed.IsolationLevel = 1
	p := send[*kmsg.FetchResponse](w, 12, committed).Topics[0].Partitions[0]
	if p.HighWatermark != 1 || p.LastStableOffset != 0 || len(p.RecordBatches) != 0 {
		t.Fatalf("open: %+v", p)
	}
	producers := kmsg.NewPtrDescribeProducersRequest()
	producers.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: "a", Partitions: []int32{0}}}
	if got := send[*kmsg.DescribeProducersResponse](w, 0, producers).Topics[0].Partitions[0]; len(got.ActiveProducers) != 1 ||
		got.ActiveProducers[0].CurrentTxnStartOffset != 0 {
		t.Errorf("%+v", got)
	}
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	m := kmsg.NewWriteTxnMarkersRequestMarker()
	m.ProducerID = 9
	m.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "a", Partitions: []int32{0, 5}}}
	req.Markers = []kmsg.WriteTxnMarkersRequestMarker{m}
	res := send[*kmsg.WriteTxnMarkersResponse](w, 1, req)
	codes := []errcode.Code{code(res.Markers[0].Topics[0].Partitions[0].ErrorCode), code(res.Markers[0].Topics[0].Partitions[1].ErrorCode)}
	if !slices.Equal(codes, []errcode.Code{errcode.None, errcode.UnknownTopicOrPartition}) {
		t.Fatalf("%v", codes)
	}
	p = send[*kmsg.FetchResponse](w, 12, committed).Topics[0].Partitions[0]
	if p.LastStableOffset != 2 || len(p.AbortedTransactions) != 1 || p.AbortedTransactions[0].ProducerID != 9 {
		t.Errorf("aborted: %+v", p)
	}
}

// A marker for __transaction_state is not appended. It is passed to the coordinator as an operator's decision.
func TestMarkerOfAnUnknownTransaction(t *testing.T) {
	w := newFixture(t)
	req, m := kmsg.NewPtrWriteTxnMarkersRequest(), kmsg.NewWriteTxnMarkersRequestMarker()
	m.ProducerID, m.ProducerEpoch, m.Committed = 9, 4, true
	m.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: kafka.TransactionsTopic, Partitions: []int32{3}}}
	req.Markers = []kmsg.WriteTxnMarkersRequestMarker{m}
	for returned, want := range map[errcode.Code]errcode.Code{
		errcode.None: errcode.None, errcode.InvalidProducerIDMapping: errcode.InvalidProducerIDMapping, errcode.NotCoordinator: errcode.NotLeaderOrFollower,
	} {
		w.transactions.code = returned
		got := send[*kmsg.WriteTxnMarkersResponse](w, 1, req).Markers[0].Topics[0].Partitions[0]
		requested := w.transactions.takeRequests()
		if want := (txncore.Resolve{Producer: txncore.Producer{ID: 9, Epoch: 4}, Commit: true}); len(requested) != 1 || requested[0] != want {
			t.Errorf("unexpected coordinator requests %+v", requested)
		}
		if code(got.ErrorCode) != want {
			t.Errorf("coordinator returned %v: got %v", returned, code(got.ErrorCode))
		}
	}
}

// endingGroups is a group coordinator whose EndTransaction returns code, for example because it is still loading.
type endingGroups struct {
	idleGroups
	together chan struct{} // autoCreates each EndTransaction call wait for a concurrent one
	code     errcode.Code
}

func (g *endingGroups) EndTransaction(context.Context, kafka.PartitionID, batch.EndTxn, int16, *producer.Transaction) error {
	select {
	case g.together <- struct{}{}:
	case <-g.together:
	}
	return g.code.Err()
}

// Coordinator errors are translated to leader errors, because Apache Kafka's transaction coordinator retries a marker only after those. Markers for
// different partitions of __consumer_offsets are written concurrently.
func TestMarkersForOffsetsTopic(t *testing.T) {
	groups := &endingGroups{together: make(chan struct{})}
	w := newFixture(t, func(cfg *Config) { cfg.Groups = groups })
	req, m := kmsg.NewPtrWriteTxnMarkersRequest(), kmsg.NewWriteTxnMarkersRequestMarker()
	m.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: kafka.OffsetsTopic, Partitions: []int32{0, 1}}}
	req.Markers = []kmsg.WriteTxnMarkersRequestMarker{m}
	for returned, want := range map[errcode.Code]errcode.Code{
		errcode.None: errcode.None, errcode.CoordinatorLoadInProgress: errcode.NotLeaderOrFollower, errcode.NotCoordinator: errcode.NotLeaderOrFollower,
		errcode.InvalidProducerEpoch: errcode.InvalidProducerEpoch,
	} {
		groups.code = returned
		for _, p := range send[*kmsg.WriteTxnMarkersResponse](w, 2, req).Markers[0].Topics[0].Partitions {
			if code(p.ErrorCode) != want {
				t.Errorf("coordinator returned %v: partition %d got %v, want %v", returned, p.Partition, code(p.ErrorCode), want)
			}
		}
	}
}

// A follower describes the producers of its own replica, and lists its offsets for tools that compare replicas.
func TestFollowerDescribesItsReplica(t *testing.T) {
	w := newFixture(t)
	w.publish(topic("a"), partition("a", 0, self, other))
	w.appendTransaction("a", 9)
	w.publish(&record.PartitionChangeRecord{TopicID: topicID("a"), Leader: other, LeaderRecoveryState: -1})
	producers := kmsg.NewPtrDescribeProducersRequest()
	producers.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: "a", Partitions: []int32{0}}}
	if got := send[*kmsg.DescribeProducersResponse](w, 0, producers).Topics[0].Partitions[0]; got.ErrorCode != 0 ||
		len(got.ActiveProducers) != 1 || got.ActiveProducers[0].ProducerID != 9 {
		t.Errorf("%+v", got)
	}
	for replica, want := range map[int32]errcode.Code{replica.DebuggingReplicaID: errcode.None, -1: errcode.NotLeaderOrFollower} {
		req := listOf("a", -1)
		req.ReplicaID = replica
		if got := send[*kmsg.ListOffsetsResponse](w, 5, req).Topics[0].Partitions[0]; code(got.ErrorCode) != want || want == errcode.None &&
			got.Offset != 1 {
			t.Errorf("as replica %d: %+v", replica, got)
		}
	}
}

func TestTokensRequireAuthentication(t *testing.T) {
	w := newFixture(t)
	create := kmsg.NewPtrCreateDelegationTokenRequest()
	create.OwnerPrincipalType, create.OwnerPrincipalName = ref("User"), ref("bob")
	for _, req := range []kmsg.Request{create, kmsg.NewPtrDescribeDelegationTokenRequest()} {
		switch res := send[kmsg.Response](w, 3, req).(type) {
		case *kmsg.CreateDelegationTokenResponse:
			if code(res.ErrorCode) != errcode.DelegationTokenRequestNotAllowed || res.PrincipalName != "bob" ||
				res.TokenRequesterPrincipalName != "ANONYMOUS" {
				t.Errorf("%+v", res)
			}
		case *kmsg.DescribeDelegationTokenResponse:
			if code(res.ErrorCode) != errcode.DelegationTokenRequestNotAllowed {
				t.Errorf("%+v", res)
			}
		}
	}
	if res := send[*kmsg.DescribeACLsResponse](w, 2, &kmsg.DescribeACLsRequest{ResourceType: 1, ResourcePatternType: 1, Operation: 1,
		PermissionType: 1}); code(res.ErrorCode) != errcode.SecurityDisabled {
		t.Errorf("%+v", res)
	}
}
