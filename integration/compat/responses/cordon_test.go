//go:build processes

package responses

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/peer"
)

const cordonedKey = "cordoned.log.dirs"

// TestCordonedLogDirs starts a node with all log directories cordoned in server.properties, and then changes the config dynamically (KIP-1066).
func TestCordonedLogDirs(t *testing.T) {
	scenario{
		properties: map[string]string{cordonedKey: "*"}, directories: 2, run: (*recorder).cordon,
		version: peer.V44, golden: "testdata/apache-4.4.0-cordon.txt",
	}.compare(t)
}

func (a *recorder) cordon() {
	const broker = kmsg.ConfigResourceTypeBroker
	a.awaitPlacement(false)
	a.step("CreateTopics with a static cordon", only(4), func() kmsg.Request { return createSmall("t") })
	a.step("DescribeLogDirs with a static cordon", only(5), logDirs("t"))
	a.step("Cordon an unknown directory", only(1), alterConfigs(broker, "1", cordonedKey, "/unknown"))
	a.step("Cordon * and a directory", only(1), alterConfigs(broker, "1", cordonedKey, "*,"+a.dirs[0]))
	a.step("Cordon cluster-wide", only(1), alterConfigs(broker, "", cordonedKey, "*"))

	for i, dir := range a.dirs {
		topic := fmt.Sprint("t", i)
		a.setConfigs(broker, "1", cordonedKey, dir)
		a.awaitPlacement(true)
		a.createTopics(topic)
		a.until("the logs", 5, logDirs(topic), func(r kmsg.Response) bool {
			return len(slices.Concat(replicaLocations(r, topic, 0), replicaLocations(r, topic, 1))) == 2
		})
		a.step("DescribeLogDirs of "+topic, only(5), logDirs(topic))
		a.step("AlterReplicaLogDirs of "+topic+" to the cordoned directory", only(2), moves(to(dir, topic, 0)))
	}
	a.moveAndWait("t0", 0, a.dirs[0]) // replicas can leave a cordoned directory

	a.setConfigs(broker, "1", cordonedKey, a.dirs[0]+","+a.dirs[1])
	a.awaitPlacement(false)
	a.step("CreateTopics with a manual assignment", only(4), func() kmsg.Request {
		return &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{{
			Topic: "manual", NumPartitions: -1, ReplicationFactor: -1,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1}}},
		}}}
	})
	a.step("CreatePartitions", only(3), func() kmsg.Request {
		return &kmsg.CreatePartitionsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t0", Count: 3}}}
	})
	a.step("AlterPartitionReassignments", only(0), func() kmsg.Request {
		return &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 30_000, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{
			Topic: "t0", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{1}}},
		}}}
	})
	a.setConfigs(broker, "1", cordonedKey, "")
	a.awaitPlacement(true)
	a.step("DescribeLogDirs without a cordon", only(5), logDirs("t0"))
}

// awaitPlacement waits until the controller can or cannot place replicas on the broker. The controller learns of a cordon from a heartbeat.
func (a *recorder) awaitPlacement(possible bool) {
	a.Helper()
	a.until("the controller to learn the cordoned directories", 4, func() kmsg.Request {
		req := createSmall("probe").(*kmsg.CreateTopicsRequest)
		req.ValidateOnly = true
		return req
	}, func(r kmsg.Response) bool {
		return (r.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode == 0) == possible
	})
}
