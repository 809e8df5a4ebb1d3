package admin_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin"
	"kvorum/admin/failure"
	"kvorum/admin/topics"
	"kvorum/broker/kvorumtest"
)

// One call creates several topics. If the cluster rejects some of them, it still creates the others.
func Example_createTopics() {
	ctx := context.Background()
	running, err := kvorumtest.New(ctx, 1, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 1}))
	if err != nil {
		panic(err)
	}
	defer running.Close()
	c, err := admin.Connect(ctx, admin.Access{Brokers: []string{running.Bootstrap}, Timeout: 30 * time.Second})
	if err != nil {
		panic(err)
	}
	defer c.Close()

	err = topics.Create(ctx, c, []topics.NewTopic{
		{Name: "orders", Partitions: -1, ReplicationFactor: -1},
		{Name: "payments", Partitions: 3, ReplicationFactor: -1, Configs: map[string]string{"retention.ms": "86400000"}},
	}, false)
	if failed, ok := errors.AsType[failure.Failures](err); ok {
		for name, err := range failed {
			fmt.Println(name, "already exists:", errors.Is(err, kerr.TopicAlreadyExists))
		}
	} else if err != nil {
		panic(err)
	}

	found, err := topics.Describe(ctx, c, []string{"payments"})
	if err != nil {
		panic(err)
	}
	fmt.Println(found[0].Name, "has", len(found[0].Partitions), "partitions and", found[0].Configs)
	// Output:
	// orders already exists: true
	// payments has 3 partitions and map[retention.ms:86400000]
}
