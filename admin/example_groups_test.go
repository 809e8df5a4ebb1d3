package admin_test

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/groups"
	"kvorum/admin/offsets"
	"kvorum/broker/kvorumtest"
)

// Plan the reset, review the plan, and then commit it.
func Example_resetOffsets() {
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

	plan, err := groups.PlanReset(ctx, c, "billing", []string{"orders"}, groups.SeekTo{At: new(offsets.BeforeEnd(2))})
	if err != nil {
		panic(err)
	}
	for _, s := range plan {
		fmt.Printf("%s-%d moves to offset %d\n", s.Topic, s.Partition, s.New)
	}
	if err := groups.ResetOffsets(ctx, c, "billing", plan); err != nil {
		panic(err)
	}

	committed, err := groups.Committed(ctx, c, "billing")
	if err != nil {
		panic(err)
	}
	fmt.Println("committed:", committed["orders"][0])
	// Output:
	// orders-0 moves to offset 1
	// committed: 1
}
