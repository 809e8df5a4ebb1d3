package admin_test

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/records"
	"kvorum/broker/kvorumtest"
)

// Set Count to stop after a number of records. Without a limit, records.Read continues until ctx ends.
func Example_consume() {
	ctx := context.Background()
	running, err := kvorumtest.New(ctx, 1, kvorumtest.Topics(kvorumtest.Topic{
		Name: "orders", Records: []*kgo.Record{kgo.StringRecord("tea"), kgo.StringRecord("milk"), kgo.StringRecord("honey")},
	}))
	if err != nil {
		panic(err)
	}
	defer running.Close()
	c, err := admin.Connect(ctx, admin.Access{Brokers: []string{running.Bootstrap}, Timeout: 30 * time.Second})
	if err != nil {
		panic(err)
	}
	defer c.Close()

	err = records.Read(ctx, c, &records.Consume{Topics: []string{"orders"}, Count: 2}, func(_ *kgo.FetchPartition, r *kgo.Record) error {
		fmt.Printf("%d: %s\n", r.Offset, r.Value)
		return nil
	}, func() error { return nil })
	if err != nil {
		panic(err)
	}
	// Output:
	// 0: tea
	// 1: milk
}
