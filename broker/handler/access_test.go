package handler

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	groupcore "kvorum/broker/coordinator/group/core"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/security"
)

// rights is an authorizer that allows the listed permissions, each written like "READ TOPIC a".
type rights struct{ listed atomic.Pointer[[]string] }

func (r *rights) set(listed ...string) { r.listed.Store(&listed) }

func (r *rights) Allowed(_ *image.Image, q security.Action) bool {
	return slices.Contains(*r.listed.Load(), written(q)+" "+q.Resource)
}

func (r *rights) AllowedSome(_ *image.Image, q security.Action) bool {
	return slices.ContainsFunc(*r.listed.Load(), func(one string) bool { return strings.HasPrefix(one, written(q)+" ") })
}

// nodesOnly returns an authorizer that grants only CLUSTER_ACTION, to every principal.
func nodesOnly() *rights {
	r := new(rights)
	r.set("CLUSTER_ACTION CLUSTER " + kafka.ClusterResource)
	return r
}

// openToAll behaves like an authorizer without ACLs and with allow.everyone.if.no.acl.found=true.
type openToAll struct{}

func (openToAll) Allowed(_ *image.Image, q security.Action) bool {
	return !q.Secured || q.Operation != int8(kmsg.ACLOperationClusterAction)
}

func (openToAll) AllowedSome(*image.Image, security.Action) bool { return true }

func written(q security.Action) string {
	return kmsg.ACLOperation(q.Operation).String() + " " + kmsg.ACLResourceType(q.ResourceType).String()
}

// access is a test case with the permissions that a request needs and the error for clients that lack them.
type access struct {
	what    string // distinguishes the cases of an API that has several
	version int16
	request kmsg.Request
	needs   []string
	// denied is the only error that a client without permissions gets, whether or not the requested resource exists.
	denied errcode.Code
}

// accesses returns the test cases for all APIs except controllerAuthorized and openAPIs. Topic "a" exists, and topic "none" does not.
func accesses() []access {
	const cluster = " CLUSTER kafka-cluster"
	topics := func(operation string) []string { return []string{operation + " TOPIC a", operation + " TOPIC none"} }
	group := func(operation string, more ...string) []string {
		return append([]string{operation + " GROUP g"}, more...)
	}
	return slices.Concat([]access{
		{"", 9, produceBoth(nil, records("x")), topics("WRITE"), errcode.TopicAuthorizationFailed},
		{"transactional", 9, produceBoth(ref("x"), transactional()), append(topics("WRITE"), "WRITE TRANSACTIONAL_ID x"),
			errcode.TransactionalIDAuthorizationFailed},
		{"", 12, fetchBoth(-1), topics("READ"), errcode.TopicAuthorizationFailed},
		{"replica", 12, fetchBoth(int32(other)), []string{"CLUSTER_ACTION" + cluster}, errcode.TopicAuthorizationFailed},
		{"replica with topic IDs", 14, fetchBoth(int32(other)), []string{"CLUSTER_ACTION" + cluster}, errcode.TopicAuthorizationFailed},
		{"", 5, listBoth(-1), topics("DESCRIBE"), errcode.TopicAuthorizationFailed},
		{"replica", 5, listBoth(int32(other)), []string{"CLUSTER_ACTION" + cluster}, errcode.TopicAuthorizationFailed},
		{"", 4, epochsOfBoth(), topics("DESCRIBE"), errcode.TopicAuthorizationFailed},
		{"replica", 4, epochsOfBoth(), []string{"CLUSTER_ACTION" + cluster}, errcode.TopicAuthorizationFailed},
		{"", 12, named("a", "none"), topics("DESCRIBE"), errcode.TopicAuthorizationFailed},
		{"", 0, &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 9,
			Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "a"}, {Topic: "none"}}}, topics("DESCRIBE"), errcode.TopicAuthorizationFailed},
		{"", 2, &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: "a", Partitions: make([]kmsg.DeleteRecordsRequestTopicPartition, 1)},
			{Topic: "none", Partitions: make([]kmsg.DeleteRecordsRequestTopicPartition, 1)},
		}}, topics("DELETE"), errcode.TopicAuthorizationFailed},
		{"", 0, &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{
			{Topic: "a", Partitions: []int32{0}}, {Topic: "none", Partitions: []int32{0}}}}, topics("READ"), errcode.TopicAuthorizationFailed},
		{"", 4, initProducer(nil), []string{"IDEMPOTENT_WRITE" + cluster}, errcode.ClusterAuthorizationFailed},
		{"WRITE on any topic", 4, initProducer(nil), []string{"WRITE TOPIC other"}, errcode.ClusterAuthorizationFailed},
		{"transactional", 4, initProducer(ref("x")), []string{"WRITE TRANSACTIONAL_ID x"}, errcode.TransactionalIDAuthorizationFailed},
		{"", 3, &kmsg.AddPartitionsToTxnRequest{TransactionalID: "x", Topics: []kmsg.AddPartitionsToTxnRequestTopic{
			{Topic: "a", Partitions: []int32{0}}, {Topic: "none", Partitions: []int32{0}}}}, append(topics("WRITE"), "WRITE TRANSACTIONAL_ID x"),
			errcode.TransactionalIDAuthorizationFailed},
		{"broker", 4, &kmsg.AddPartitionsToTxnRequest{}, []string{"CLUSTER_ACTION" + cluster}, errcode.ClusterAuthorizationFailed},
		{"", 3, &kmsg.AddOffsetsToTxnRequest{TransactionalID: "x", Group: "g"}, group("READ", "WRITE TRANSACTIONAL_ID x"),
			errcode.TransactionalIDAuthorizationFailed},
		{"", 3, &kmsg.EndTxnRequest{TransactionalID: "x"}, []string{"WRITE TRANSACTIONAL_ID x"}, errcode.TransactionalIDAuthorizationFailed},
		{"", 3, offsetsOfBoth(), group("READ", append(topics("READ"), "WRITE TRANSACTIONAL_ID x")...), errcode.TransactionalIDAuthorizationFailed},
		{"", 0, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"x"}}, []string{"DESCRIBE TRANSACTIONAL_ID x"},
			errcode.TransactionalIDAuthorizationFailed},
		{"", 1, endTransaction(), []string{"ALTER" + cluster}, errcode.ClusterAuthorizationFailed},
		{"broker", 1, endTransaction(), []string{"CLUSTER_ACTION" + cluster}, errcode.ClusterAuthorizationFailed},
		{"group", 4, coordinatorOf(coordinatorGroup, "g"), group("DESCRIBE"), errcode.GroupAuthorizationFailed},
		{"transaction", 4, coordinatorOf(coordinatorTransaction, "x"), []string{"DESCRIBE TRANSACTIONAL_ID x"},
			errcode.TransactionalIDAuthorizationFailed},
		{"share group", 6, coordinatorOf(coordinatorShare, "g:id:0"), []string{"CLUSTER_ACTION" + cluster},
			errcode.ClusterAuthorizationFailed},
		{"", 7, &kmsg.JoinGroupRequest{Group: "g"}, group("READ"), errcode.GroupAuthorizationFailed},
		{"", 3, &kmsg.SyncGroupRequest{Group: "g"}, group("READ"), errcode.GroupAuthorizationFailed},
		{"", 4, &kmsg.HeartbeatRequest{Group: "g"}, group("READ"), errcode.GroupAuthorizationFailed},
		{"", 4, &kmsg.LeaveGroupRequest{Group: "g"}, group("READ"), errcode.GroupAuthorizationFailed},
		{"", 8, commitBoth(), group("READ", topics("READ")...), errcode.GroupAuthorizationFailed},
		{"", 8, &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g", Topics: []kmsg.OffsetFetchRequestGroupTopic{
			{Topic: "a", Partitions: []int32{0}}, {Topic: "none", Partitions: []int32{0}}}}}}, group("DESCRIBE", topics("DESCRIBE")...),
			errcode.GroupAuthorizationFailed},
		{"", 0, &kmsg.OffsetDeleteRequest{Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{
			{Topic: "a", Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1)},
			{Topic: "none", Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1)}}}, group("DELETE", topics("READ")...),
			errcode.GroupAuthorizationFailed},
		{"", 5, &kmsg.DescribeGroupsRequest{Groups: []string{"g", "h"}}, group("DESCRIBE", "DESCRIBE GROUP h"), errcode.GroupAuthorizationFailed},
		{"", 2, &kmsg.DeleteGroupsRequest{Groups: []string{"g", "h"}}, group("DELETE", "DELETE GROUP h"), errcode.GroupAuthorizationFailed},
		{"", 1, &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", SubscribedTopicNames: []string{"a", "none"}}, group("READ", topics("DESCRIBE")...),
			errcode.GroupAuthorizationFailed},
		{"", 1, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"g", "h"}}, group("DESCRIBE", "DESCRIBE GROUP h"), errcode.GroupAuthorizationFailed},
		{"", 0, streamsHeartbeat("a", "none"), append(topics("DESCRIBE"), "READ GROUP app"), errcode.GroupAuthorizationFailed},
		{"", 0, &kmsg.StreamsGroupDescribeRequest{Groups: []string{"g", "h"}}, group("DESCRIBE", "DESCRIBE GROUP h"), errcode.GroupAuthorizationFailed},
		{"", 0, &kmsg.StreamsGroupTopologyDescriptionUpdateRequest{Group: "g"}, group("READ"), errcode.GroupAuthorizationFailed},
		{"topics", 4, configsOf(2, "a", "none"), topics("DESCRIBE_CONFIGS"), errcode.TopicAuthorizationFailed},
		{"groups", 4, configsOf(32, "g"), group("DESCRIBE_CONFIGS"), errcode.GroupAuthorizationFailed},
		{"brokers", 4, configsOf(4, "1", "9", ""), []string{"DESCRIBE_CONFIGS" + cluster}, errcode.ClusterAuthorizationFailed},
		{"loggers", 1, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
			change(kmsg.ConfigResourceTypeBrokerLogger, "1", "kafka", "INFO")}}, []string{"ALTER_CONFIGS" + cluster},
			errcode.ClusterAuthorizationFailed},
	}, shareAccesses(), clusterAccesses())
}

// clusterAccesses returns the cases that are authorized by the API table alone.
func clusterAccesses() (rows []access) {
	for _, req := range []kmsg.Request{
		&kmsg.DescribeACLsRequest{}, &kmsg.DescribeClientQuotasRequest{}, &kmsg.DescribeUserSCRAMCredentialsRequest{},
		&kmsg.DescribeLogDirsRequest{}, &kmsg.ListConfigResourcesRequest{},
		&kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{Dir: "/logs",
			Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "a", Partitions: []int32{0}}, {Topic: "none", Partitions: []int32{0}}}}}},
		&kmsg.CreateACLsRequest{Creations: make([]kmsg.CreateACLsRequestCreation, 1)},
		&kmsg.DeleteACLsRequest{Filters: make([]kmsg.DeleteACLsRequestFilter, 1)},
		&kmsg.ElectLeadersRequest{}, &kmsg.AlterPartitionAssignmentsRequest{}, &kmsg.ListPartitionReassignmentsRequest{},
		&kmsg.AlterClientQuotasRequest{Entries: make([]kmsg.AlterClientQuotasRequestEntry, 1)},
		&kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "u", Mechanism: 1}}},
		&kmsg.DescribeQuorumRequest{}, &kmsg.UpdateFeaturesRequest{}, &kmsg.UnregisterBrokerRequest{}, &kmsg.AddRaftVoterRequest{},
		&kmsg.RemoveRaftVoterRequest{}, &kmsg.UnregisterControllerRequest{},
	} {
		api, _ := protocol.Lookup(protocol.Key(req.Key()))
		rule := api.Rule(protocol.Broker)
		rows = append(rows, access{
			version: api.Max, request: req, denied: errcode.ClusterAuthorizationFailed,
			needs: []string{rule.Operation.String() + " " + rule.Resource.String() + " " + kafka.ClusterResource},
		})
	}
	return rows
}

// controllerAuthorized lists the APIs that are forwarded unchanged for the controller to authorize, and the APIs that depend on authentication
// instead of ACLs.
var controllerAuthorized = []kmsg.Key{
	kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.AlterConfigs,
	kmsg.CreateDelegationToken, kmsg.RenewDelegationToken, kmsg.ExpireDelegationToken, kmsg.DescribeDelegationToken,
}

// openAPIs lists the APIs that any client may call. They omit the items that the client may not describe.
var openAPIs = []kmsg.Key{kmsg.DescribeCluster, kmsg.ListGroups, kmsg.ListTransactions}

// TestEveryAPIIsAuthorized checks that a client without permissions is denied and learns nothing about which resources exist, that the listed
// permissions are sufficient, and that each of them is necessary.
func TestEveryAPIIsAuthorized(t *testing.T) {
	allowed := new(rights)
	allowed.set()
	w := newFixture(t, func(cfg *Config) {
		cfg.Authorizer, cfg.Groups, cfg.Streams, cfg.ProducerIDs = allowed, idleGroups{}, streamsGroups{}, idsFrom(7)
		cfg.Broker.Group.Consumers, cfg.Broker.Group.Streams.Served = true, true
		withIdleShares(t, cfg)
	})
	w.publish(topic("a"), partition("a", 0, self), &record.FeatureLevelRecord{Name: image.FeatureGroupVersion, FeatureLevel: 1},
		&record.FeatureLevelRecord{Name: image.FeatureStreamsVersion, FeatureLevel: 1},
		&record.FeatureLevelRecord{Name: image.FeatureShareVersion, FeatureLevel: 1})
	w.forward = func(req kmsg.Request) (kmsg.Response, error) { return req.ResponseKind(), nil }
	untested := w.handlers.apis()
	for _, row := range accesses() {
		delete(untested, kmsg.Key(row.request.Key()))
		t.Run(kmsg.NameForKey(row.request.Key())+" "+row.what, func(t *testing.T) {
			codes := func(listed ...string) []errcode.Code {
				allowed.set(listed...)
				return codesOf(send[kmsg.Response](w, row.version, row.request))
			}
			if got := codes(); !slices.Equal(got, []errcode.Code{row.denied}) {
				t.Errorf("without permissions: got %v, want %v", got, row.denied)
			}
			if got := codes(row.needs...); slices.ContainsFunc(got, isDenial) {
				t.Errorf("with %q: got %v, want no authorization error", row.needs, got)
			}
			for i := range row.needs {
				if got := codes(slices.Delete(slices.Clone(row.needs), i, i+1)...); !slices.ContainsFunc(got, isDenial) {
					t.Errorf("without %q: got %v, want an authorization error", row.needs[i], got)
				}
			}
		})
	}
	for _, key := range append(controllerAuthorized, openAPIs...) {
		delete(untested, key)
	}
	for key := range untested {
		t.Errorf("%s has no test case", kmsg.NameForKey(key.Int16()))
	}
}

// TestListingsOmitUnauthorizedResources checks the responses that list all resources.
func TestListingsOmitUnauthorizedResources(t *testing.T) {
	allowed := new(rights)
	w := newFixture(t, func(cfg *Config) { cfg.Authorizer, cfg.Groups = allowed, idleGroups{} })
	w.publish(topic("a"), partition("a", 0, self), topic("b"), partition("b", 0, self))
	allowed.set("DESCRIBE TOPIC a", "READ TOPIC a", "DESCRIBE GROUP g")
	everything := kmsg.NewPtrMetadataRequest()
	everything.IncludeTopicAuthorizedOperations, everything.IncludeClusterAuthorizedOperations = true, true
	metadata := send[*kmsg.MetadataResponse](w, 9, everything)
	if got := topicNames(metadata); !slices.Equal(got, []string{"a"}) || metadata.AuthorizedOperations != 0 ||
		metadata.Topics[0].AuthorizedOperations != 1<<kmsg.ACLOperationRead|1<<kmsg.ACLOperationDescribe {
		t.Errorf("Metadata: %+v", metadata)
	}
	described := send[*kmsg.DescribeTopicPartitionsResponse](w, 0, &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 9})
	if len(described.Topics) != 1 || *described.Topics[0].Topic != "a" {
		t.Errorf("DescribeTopicPartitions: %+v", described)
	}
	if listed := send[*kmsg.ListGroupsResponse](w, 4, &kmsg.ListGroupsRequest{}); len(listed.Groups) != 1 || listed.Groups[0].Group != "g" {
		t.Errorf("ListGroups: %+v", listed)
	}
	offsets := send[*kmsg.OffsetFetchResponse](w, 8, &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g"}}})
	if found := offsets.Groups[0]; found.ErrorCode != 0 || len(found.Topics) != 1 || found.Topics[0].Topic != "a" {
		t.Errorf("OffsetFetch of all topics: %+v", found)
	}
	allowed.set("DESCRIBE CLUSTER kafka-cluster")
	if listed := send[*kmsg.ListGroupsResponse](w, 4, &kmsg.ListGroupsRequest{}); len(listed.Groups) != 2 {
		t.Errorf("ListGroups with DESCRIBE on the cluster: %+v", listed)
	}
}

// TestAutoCreateRequiresCreatePermission checks that auto-creation needs CREATE on the topic or on the cluster.
func TestAutoCreateRequiresCreatePermission(t *testing.T) {
	allowed := new(rights)
	w := newFixture(t, func(cfg *Config) { cfg.Authorizer = allowed })
	w.autoCreates = true
	for name, c := range map[string]struct {
		right string
		code  errcode.Code
	}{
		"x": {"READ TOPIC x", errcode.TopicAuthorizationFailed}, "y": {"CREATE TOPIC y", errcode.None},
		"z": {"CREATE CLUSTER kafka-cluster", errcode.None},
	} {
		allowed.set("DESCRIBE TOPIC "+name, c.right)
		req := named(name)
		req.AllowAutoTopicCreation = true
		if got := code(send[*kmsg.MetadataResponse](w, 12, req).Topics[0].ErrorCode); got != c.code {
			t.Errorf("with %s: %v", c.right, got)
		}
	}
	slices.Sort(w.created)
	if !slices.Equal(w.created, []string{"y", "z"}) {
		t.Errorf("created %q, want y and z", w.created)
	}
}

// secured is an authorizer that allows requests from listeners with TLS or SASL.
type secured struct{}

func (secured) Allowed(_ *image.Image, q security.Action) bool {
	return q.Secured && q.Principal == "User:ANONYMOUS" && q.Host == "127.0.0.1"
}

func (secured) AllowedSome(*image.Image, security.Action) bool { return false }

// TestAuthorizerReceivesClientIdentity checks that the authorizer gets the principal, the host, and whether the listener is secured.
func TestAuthorizerReceivesClientIdentity(t *testing.T) {
	w := newFixture(t, func(cfg *Config) {
		cfg.Authorizer = secured{}
		cfg.Broker.Listeners = []config.Listener{{Name: "CLIENTS", Security: kafka.SASLPlaintext}, {Name: "INSIDE", Security: kafka.Plaintext}}
	})
	for listener, want := range map[string]errcode.Code{"CLIENTS": errcode.None, "INSIDE": errcode.ClusterAuthorizationFailed} {
		res := sendAs[*kmsg.DescribeClientQuotasResponse](w, listener, "c", 1, &kmsg.DescribeClientQuotasRequest{})
		if code(res.ErrorCode) != want {
			t.Errorf("listener %s: %+v", listener, res)
		}
	}
}

// codesOf returns the distinct error codes in a response.
func codesOf(resp kmsg.Response) []errcode.Code {
	found := map[errcode.Code]bool{}
	protocol.CodesOf(reflect.TypeOf(resp).Elem()).Each(reflect.ValueOf(resp).Elem(), func(code int64) { found[errcode.Code(code)] = true })
	delete(found, errcode.None)
	return slices.Sorted(maps.Keys(found))
}

func isDenial(code errcode.Code) bool {
	switch code {
	case errcode.TopicAuthorizationFailed, errcode.GroupAuthorizationFailed, errcode.ClusterAuthorizationFailed,
		errcode.TransactionalIDAuthorizationFailed:
		return true
	}
	return false
}

// idleGroups is a coordinator with the empty groups g and h, which have offsets for topics a and b.
type idleGroups struct{ Groups }

func (idleGroups) JoinGroup(_ context.Context, _ groupcore.Client, q *kmsg.JoinGroupRequest) *kmsg.JoinGroupResponse {
	return q.ResponseKind().(*kmsg.JoinGroupResponse)
}

func (idleGroups) SyncGroup(_ context.Context, _ groupcore.Client, q *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse {
	return q.ResponseKind().(*kmsg.SyncGroupResponse)
}

func (idleGroups) Heartbeat(_ context.Context, _ groupcore.Client, q *kmsg.HeartbeatRequest) *kmsg.HeartbeatResponse {
	return q.ResponseKind().(*kmsg.HeartbeatResponse)
}

func (idleGroups) LeaveGroup(_ context.Context, _ groupcore.Client, q *kmsg.LeaveGroupRequest) *kmsg.LeaveGroupResponse {
	return q.ResponseKind().(*kmsg.LeaveGroupResponse)
}

func (idleGroups) OffsetCommit(_ context.Context, _ groupcore.Client, q *kmsg.OffsetCommitRequest) *kmsg.OffsetCommitResponse {
	return q.ResponseKind().(*kmsg.OffsetCommitResponse)
}

func (idleGroups) OffsetDelete(_ context.Context, _ groupcore.Client, q *kmsg.OffsetDeleteRequest) *kmsg.OffsetDeleteResponse {
	return q.ResponseKind().(*kmsg.OffsetDeleteResponse)
}

func (idleGroups) OffsetFetch(_ context.Context, _ groupcore.Client, q *kmsg.OffsetFetchRequest) *kmsg.OffsetFetchResponse {
	found := kmsg.OffsetFetchResponseGroup{Group: q.Groups[0].Group}
	if q.Groups[0].Topics == nil {
		found.Topics = []kmsg.OffsetFetchResponseGroupTopic{{Topic: "a"}, {Topic: "b"}}
	}
	return &kmsg.OffsetFetchResponse{Groups: []kmsg.OffsetFetchResponseGroup{found}}
}

func (idleGroups) ListGroups(_ context.Context, q *kmsg.ListGroupsRequest) *kmsg.ListGroupsResponse {
	res := q.ResponseKind().(*kmsg.ListGroupsResponse)
	res.Groups = []kmsg.ListGroupsResponseGroup{{Group: "g"}, {Group: "h"}}
	return res
}

func (idleGroups) ConsumerGroupHeartbeat(
	_ context.Context, _ groupcore.Client, q *kmsg.ConsumerGroupHeartbeatRequest,
) *kmsg.ConsumerGroupHeartbeatResponse {
	return q.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
}

func (idleGroups) ConsumerGroupDescribe(_ context.Context, q *kmsg.ConsumerGroupDescribeRequest) *kmsg.ConsumerGroupDescribeResponse {
	return q.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
}

func (idleGroups) DescribeGroups(_ context.Context, q *kmsg.DescribeGroupsRequest) *kmsg.DescribeGroupsResponse {
	return q.ResponseKind().(*kmsg.DescribeGroupsResponse)
}

func (idleGroups) DeleteGroups(_ context.Context, _ groupcore.Client, q *kmsg.DeleteGroupsRequest) *kmsg.DeleteGroupsResponse {
	return q.ResponseKind().(*kmsg.DeleteGroupsResponse)
}
