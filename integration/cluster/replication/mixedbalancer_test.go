//go:build processes

package replication

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/balancing"
	admincluster "kvorum/admin/cluster"
	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
	"kvorum/protocol/balancer"
)

// balanceOntoApache checks that the balancer gives an empty Apache Kafka broker its share of a topic, and reads its sizes with DescribeLogDirs. It
// leaves the balancer in advise mode.
func balanceOntoApache(ctx context.Context, t *testing.T, apache *peer.Node, ours []*cluster.Node) {
	const topic, partitions = "balanced", 6
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	client := newClient(t, kgo.SeedBrokers(ours[0].Client), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	var (
		assignment [][]int32
		records    []*kgo.Record
	)
	for p := range int32(partitions) {
		assignment = append(assignment, []int32{ours[p%2].ID, ours[1-p%2].ID})
		records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: []byte("value")})
	}
	check(cluster.CreateAssignedTopic(ctx, client, topic, assignment))
	check(client.ProduceSync(ctx, records...).FirstErr())

	c, err := admin.Connect(ctx, admin.Access{Brokers: []string{ours[0].Client}, Timeout: cluster.WaitTimeout})
	check(err)
	defer c.Close()
	configure := func(configs map[string]string) {
		check(admincluster.AlterBrokerConfigs(ctx, c, -1, configs, nil, false))
	}
	configure(map[string]string{"kvorum.balancer.mode": "auto", "kvorum.balancer.interval.ms": "100"})
	cluster.Eventually(ctx, t, "the Apache Kafka broker to have its share", func(ctx context.Context) error {
		s, err := balancing.New(c).Status(ctx, 0)
		if err != nil {
			return err
		}
		if s.State != balancer.StateBalanced || !slices.ContainsFunc(s.Brokers, func(b balancer.Broker) bool {
			return b.ID == apache.ID && b.Replicas == 4 && b.Leaders == 2 && b.ReplicaBytes > 0 && b.DiskTotalBytes > 0
		}) {
			return fmt.Errorf("the status is %+v", s)
		}
		return nil
	})
	configure(map[string]string{"kvorum.balancer.mode": "advise"})
	cluster.AwaitISR(ctx, t, kadm.NewClient(client), topic, 2)
	consumer := newClient(t, kgo.SeedBrokers(apache.Listener), kgo.ConsumeTopics(topic))
	defer consumer.Close()
	for read := 0; read < partitions; {
		fetches := consumer.PollFetches(ctx)
		check(fetches.Err())
		read += fetches.NumRecords()
	}
	log, err := os.ReadFile(apache.LogFile())
	if check(err); !apache.Running() || bytes.Contains(log, []byte("InvalidRequestException")) {
		t.Errorf("%s has stopped or has received a request that it does not know:\n%s", apache, log)
	}
}
