package admin_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin"
	"kvorum/admin/guardrails"
	"kvorum/admin/topics"
	"kvorum/broker/kvorumtest"
	"kvorum/metadatalog/guardrail"
)

// The controller applies a guardrail to the requests of every client.
func Example_setGuardrail() {
	ctx := context.Background()
	running, err := kvorumtest.New(ctx, 1)
	if err != nil {
		panic(err)
	}
	defer running.Close()
	c, err := admin.Connect(ctx, admin.Access{Brokers: []string{running.Bootstrap}, Timeout: 30 * time.Second})
	if err != nil {
		panic(err)
	}
	defer c.Close()

	if err := guardrails.Set(ctx, c, guardrail.Rule{Name: "small-topics", MaxPartitions: 12}, false); err != nil {
		panic(err)
	}

	err = topics.Create(ctx, c, []topics.NewTopic{{Name: "orders", Partitions: 100, ReplicationFactor: -1}}, false)
	fmt.Println("rejected:", errors.Is(err, kerr.PolicyViolation))
	// Output:
	// rejected: true
}
