//go:build processes

package responses

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/batch"
)

// apiCall is a request that the test sends as each principal.
type apiCall struct {
	what     string // appended to the API name in the step title
	versions []int16
	request  func() kmsg.Request
}

// accessTopics holds a topic that alice may use, a topic that she may not use, and a topic that does not exist.
var accessTopics = []string{"mine", "secret", "none"}

func coordinators(kind int8, keys ...string) func() kmsg.Request {
	return func() kmsg.Request {
		return &kmsg.FindCoordinatorRequest{CoordinatorType: kind, CoordinatorKey: keys[0], CoordinatorKeys: keys}
	}
}

func commitTo(group string, topics ...string) func() kmsg.Request {
	return func() kmsg.Request {
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Group, req.Generation, req.RetentionTimeMillis = group, -1, -1
		for _, name := range topics {
			t, p := kmsg.NewOffsetCommitRequestTopic(), kmsg.NewOffsetCommitRequestTopicPartition()
			p.LeaderEpoch, t.Topic = -1, name
			t.Partitions = append(t.Partitions, p)
			req.Topics = append(req.Topics, t)
		}
		return req
	}
}

// apiCalls returns the requests to send as each principal. They change nothing except the offsets of group g.
func (a *recorder) apiCalls() []apiCall {
	all := a.recordCalls()
	all = append(all, a.groupCalls()...)
	all = append(all, a.transactionCalls()...)
	all = append(all, a.topicCalls()...)
	return append(all, a.clusterCalls()...)
}

func (a *recorder) recordCalls() []apiCall {
	return []apiCall{
		{"", only(9, 13), func() kmsg.Request {
			req := kmsg.NewPtrProduceRequest()
			req.Acks, req.TimeoutMillis = -1, 30_000
			for _, name := range accessTopics {
				req.Topics = append(req.Topics, a.produceTo(-1, name, 0, records(false, batch.None, "x"))().(*kmsg.ProduceRequest).Topics...)
			}
			return req
		}},
		{"", only(12, 17), a.fetchAll(-1)},
		{" of a replica", only(12, 14), a.fetchAll(7)},
		{"", only(5), func() kmsg.Request {
			req := kmsg.NewPtrListOffsetsRequest()
			req.ReplicaID = -1
			for _, name := range accessTopics {
				p := kmsg.NewListOffsetsRequestTopicPartition()
				p.Timestamp = -2
				req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}})
			}
			return req
		}},
		{"", only(4), func() kmsg.Request {
			req := kmsg.NewPtrOffsetForLeaderEpochRequest()
			for _, name := range accessTopics {
				p := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
				req.Topics = append(req.Topics, kmsg.OffsetForLeaderEpochRequestTopic{Topic: name,
					Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{p}})
			}
			return req
		}},
		{"", only(2), func() kmsg.Request {
			req := kmsg.NewPtrDeleteRecordsRequest()
			req.TimeoutMillis = 30_000
			for _, name := range accessTopics {
				req.Topics = append(req.Topics, kmsg.DeleteRecordsRequestTopic{Topic: name,
					Partitions: make([]kmsg.DeleteRecordsRequestTopicPartition, 1)})
			}
			return req
		}},
		{"", only(0), func() kmsg.Request {
			req := kmsg.NewPtrDescribeProducersRequest()
			for _, name := range append([]string{"bad/name"}, accessTopics...) {
				req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: name, Partitions: []int32{0}})
			}
			return req
		}},
		{"", only(0, 4), func() kmsg.Request {
			req := kmsg.NewPtrInitProducerIDRequest()
			req.ProducerID, req.ProducerEpoch = -1, -1
			return req
		}},
		{"", only(1), func() kmsg.Request {
			m := kmsg.NewWriteTxnMarkersRequestMarker()
			m.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "none", Partitions: []int32{0}}}
			return &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{m}}
		}},
	}
}

func (a *recorder) fetchAll(replica int32) func() kmsg.Request {
	return func() kmsg.Request {
		req := a.fetchOf(accessTopics[0], 0, 0)().(*kmsg.FetchRequest)
		req.ReplicaID = replica
		for _, name := range accessTopics[1:] {
			req.Topics = append(req.Topics, a.fetchOf(name, 0, 0)().(*kmsg.FetchRequest).Topics...)
		}
		req.Topics[2].TopicID = [16]byte{1, 2}
		return req
	}
}

func (a *recorder) groupCalls() []apiCall {
	offsets := func(groups ...string) func() kmsg.Request {
		return func() kmsg.Request {
			req := kmsg.NewPtrOffsetFetchRequest()
			req.Group, req.Topics = groups[0], []kmsg.OffsetFetchRequestTopic{}
			for _, name := range accessTopics {
				req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: name, Partitions: []int32{0}})
			}
			for _, id := range groups {
				g := kmsg.OffsetFetchRequestGroup{Group: id, MemberEpoch: -1}
				for _, name := range accessTopics {
					g.Topics = append(g.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: name, TopicID: a.ids()[name], Partitions: []int32{0}})
				}
				req.Groups = append(req.Groups, g)
			}
			return req
		}
	}
	return []apiCall{
		{"", only(3), coordinators(0, "h")},
		{"", only(4, 6), coordinators(0, "g", "h")},
		{" of a transaction", only(3, 6), coordinators(1, "y")},
		{" of a share group", only(6), coordinators(2, "g:AAAAAAAAAAAAAAAAAAAAAQ:0")},
		{"", only(5, 9), func() kmsg.Request {
			req := kmsg.NewPtrJoinGroupRequest()
			req.Group, req.MemberID, req.ProtocolType = "h", "m", "consumer"
			req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = 10_000, 10_000
			req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: []byte{0, 0, 0, 0, 0, 0}}}
			return req
		}},
		{"", only(3), func() kmsg.Request { return &kmsg.SyncGroupRequest{Group: "h", MemberID: "m"} }},
		{"", only(4), func() kmsg.Request { return &kmsg.HeartbeatRequest{Group: "h", MemberID: "m"} }},
		{"", only(2, 4), func() kmsg.Request {
			m := kmsg.NewLeaveGroupRequestMember()
			m.MemberID = "m"
			return &kmsg.LeaveGroupRequest{Group: "h", MemberID: "m", Members: []kmsg.LeaveGroupRequestMember{m}}
		}},
		{"", only(2, 8), commitTo("g", accessTopics...)},
		{" in another group", only(2, 8), commitTo("h", accessTopics...)},
		{"", only(1, 7, 8), offsets("g", "h")},
		{" in another group", only(1, 7), offsets("h")},
		{" of all", only(7, 8), func() kmsg.Request {
			return &kmsg.OffsetFetchRequest{Group: "g",
				Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g", MemberEpoch: -1}, {Group: "h", MemberEpoch: -1}}}
		}},
		{"", only(0), func() kmsg.Request {
			req := &kmsg.OffsetDeleteRequest{Group: "g"}
			for _, name := range accessTopics {
				req.Topics = append(req.Topics, kmsg.OffsetDeleteRequestTopic{Topic: name,
					Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1)})
			}
			return req
		}},
		{" in another group", only(0), func() kmsg.Request { return &kmsg.OffsetDeleteRequest{Group: "h"} }},
		{"", only(0, 6), func() kmsg.Request {
			return &kmsg.DescribeGroupsRequest{Groups: []string{"g", "h"}, IncludeAuthorizedOperations: true}
		}},
		{"", only(0, 5), func() kmsg.Request { return kmsg.NewPtrListGroupsRequest() }},
		{"", only(2), func() kmsg.Request { return &kmsg.DeleteGroupsRequest{Groups: []string{"h", "h", "i"}} }},
	}
}

func (a *recorder) topicCalls() []apiCall {
	value := "86400000"
	create := func() kmsg.Request {
		req := createSmall("new-one", "secret", "none").(*kmsg.CreateTopicsRequest)
		req.ValidateOnly = true
		return req
	}
	described := func(names ...string) func() kmsg.Request {
		return func() kmsg.Request {
			req := &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 100}
			for _, name := range names {
				req.Topics = append(req.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: name})
			}
			return req
		}
	}
	return []apiCall{
		{"", only(4, 8, 12), func() kmsg.Request {
			req := metadataOf("mine", "secret", "none", "new-none", "__consumer_offsets")().(*kmsg.MetadataRequest)
			req.IncludeTopicAuthorizedOperations, req.IncludeClusterAuthorizedOperations = true, true
			return req
		}},
		{" by id", only(12), func() kmsg.Request {
			return &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{
				{TopicID: a.ids()["mine"]}, {TopicID: a.ids()["secret"]}, {TopicID: [16]byte{1, 2}}}}
		}},
		{" of all", only(1, 9), func() kmsg.Request {
			req := kmsg.NewPtrMetadataRequest()
			req.IncludeTopicAuthorizedOperations, req.IncludeClusterAuthorizedOperations = true, true
			return req
		}},
		{"", only(0), described("mine", "secret", "none", "__consumer_offsets")},
		{" of all", only(0), described()},
		{"", only(4, 6), create},
		{"", only(5), func() kmsg.Request {
			return &kmsg.DeleteTopicsRequest{TimeoutMillis: 30_000, TopicNames: accessTopics[1:]}
		}},
		{" by id", only(6), func() kmsg.Request {
			return &kmsg.DeleteTopicsRequest{TimeoutMillis: 30_000,
				Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: a.ids()["secret"]}, {TopicID: [16]byte{1, 2}}}}
		}},
		{"", only(3), func() kmsg.Request {
			req := &kmsg.CreatePartitionsRequest{TimeoutMillis: 30_000, ValidateOnly: true}
			for _, name := range accessTopics {
				req.Topics = append(req.Topics, kmsg.CreatePartitionsRequestTopic{Topic: name, Count: 4})
			}
			return req
		}},
		{"", only(4), func() kmsg.Request {
			req := kmsg.NewPtrDescribeConfigsRequest()
			add := func(kind kmsg.ConfigResourceType, key string, names ...string) {
				for _, name := range names {
					req.Resources = append(req.Resources,
						kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name, ConfigNames: []string{key}})
				}
			}
			add(2, "retention.ms", accessTopics...)
			add(4, "num.partitions", "1")
			add(32, "consumer.session.timeout.ms", "g", "h")
			return req
		}},
		{"", only(1), func() kmsg.Request {
			req := &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: true}
			add := func(kind kmsg.ConfigResourceType, name, key, value string) {
				req.Resources = append(req.Resources, kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name,
					Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}})
			}
			for _, name := range accessTopics {
				add(2, name, "retention.ms", value)
			}
			add(4, "1", "log.cleaner.threads", "2")
			add(4, "", "log.cleaner.threads", "2")
			add(32, "h", "consumer.session.timeout.ms", "50000")
			return req
		}},
		{"", only(2), func() kmsg.Request {
			req := &kmsg.AlterConfigsRequest{ValidateOnly: true}
			for _, name := range accessTopics {
				req.Resources = append(req.Resources, kmsg.AlterConfigsRequestResource{ResourceType: 2, ResourceName: name,
					Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: &value}}})
			}
			return req
		}},
	}
}

func (a *recorder) clusterCalls() []apiCall {
	user, filter := "u", "nobody"
	return []apiCall{
		{"", only(0, 2), func() kmsg.Request {
			req := kmsg.NewPtrDescribeClusterRequest()
			req.IncludeClusterAuthorizedOperations = true
			return req
		}},
		{"", only(0, 1), func() kmsg.Request { return &kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{2}} }},
		{"", only(2, 3), func() kmsg.Request {
			return &kmsg.DescribeACLsRequest{ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1}
		}},
		{"", only(3), func() kmsg.Request { // an ACL that already exists
			return &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{ResourceType: 2, ResourceName: "mine",
				ResourcePatternType: 3, Principal: "User:alice", Host: "*", Operation: 2, PermissionType: 3}}}
		}},
		{"", only(3), func() kmsg.Request {
			return &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{ResourceType: 1, ResourcePatternType: 1, Operation: 1,
				PermissionType: 1, Principal: &filter}}}
		}},
		{"", only(1), func() kmsg.Request { return &kmsg.DescribeClientQuotasRequest{} }},
		{"", only(1), func() kmsg.Request {
			return &kmsg.AlterClientQuotasRequest{ValidateOnly: true, Entries: []kmsg.AlterClientQuotasRequestEntry{{
				Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: &user}},
				Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 5}},
			}}}
		}},
		{"", only(0), func() kmsg.Request { return &kmsg.DescribeUserSCRAMCredentialsRequest{} }},
		{"", only(0), func() kmsg.Request {
			return &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "u", Mechanism: 1}}}
		}},
		{"", only(2, 4), func() kmsg.Request {
			return &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: "secret", Partitions: []int32{1}}}}
		}},
		{"", only(2), moves(to("/nowhere", "secret", 1))},
		{"", only(2), func() kmsg.Request {
			return &kmsg.ElectLeadersRequest{TimeoutMillis: 30_000, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: "none", Partitions: []int32{0}}}}
		}},
		{"", only(1), func() kmsg.Request {
			return &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 30_000, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
				{Topic: "none", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: 0}}}}}
		}},
		{"", only(0), func() kmsg.Request { return &kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: 30_000} }},
		{"", only(1), func() kmsg.Request {
			return &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata",
				Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{Partition: 0}}}}}
		}},
		{"", only(1), func() kmsg.Request {
			return &kmsg.UpdateFeaturesRequest{TimeoutMillis: 30_000, ValidateOnly: true,
				FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "x", MaxVersionLevel: 1, UpgradeType: 1}}}
		}},
		{"", only(0), func() kmsg.Request { return &kmsg.UnregisterBrokerRequest{BrokerID: 9} }},
	}
}
