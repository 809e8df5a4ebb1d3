package quorum

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/quorum/controller"
	"kvorum/quorum/core"
	"kvorum/quorum/raft/rafttest"
)

const testLevel = image.MV40IV1 + 2 // 4.0-IV3

// quietConfig returns the config of controller 100 in a quorum of three. The controller writes records only in response to requests.
func quietConfig() core.Config {
	return core.Config{
		Self: 100, DirectoryID: rafttest.Directory(100), Incarnation: kafka.UUID{0: 7, 15: 100},
		Endpoints: []image.Endpoint{rafttest.Endpoint(100)},
		Voters:    rafttest.Voters(100, 101, 102),
		Bootstrap: controller.BootstrapRecords(testLevel, controller.DefaultFeatures(testLevel), nil),
		Settings: controller.Settings{
			ClusterID: "AAAAAAAAAAAAAAAAAAAAAQ", NodeID: 100, SessionTimeoutMs: 3_600_000, NumPartitions: 1, DefaultReplicationFactor: 1,
			DeleteTopicEnable: true, ControllerFeatures: image.SupportedFeatures(), VoterIDs: []kafka.NodeID{100, 101, 102},
		},
		MaxParked: 30,
	}
}

// setThrottled returns a request that sets a cluster-wide broker config.
func setThrottled(replicas string) *kmsg.IncrementalAlterConfigsRequest {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Version = 1
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType = kmsg.ConfigResourceTypeBroker
	c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	c.Name, c.Value = "leader.replication.throttled.replicas", &replicas
	r.Configs = append(r.Configs, c)
	req.Resources = append(req.Resources, r)
	return req
}

func describeQuorumRequest() *kmsg.DescribeQuorumRequest {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Version = 2
	t := kmsg.NewDescribeQuorumRequestTopic()
	t.Topic = kafka.MetadataTopic
	t.Partitions = append(t.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	req.Topics = append(req.Topics, t)
	return req
}
