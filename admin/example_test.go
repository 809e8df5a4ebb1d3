package admin_test

import (
	"context"
	"fmt"
	"time"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/admin/topics"
	"kvorum/broker/kvorumtest"
)

// Connect once, and pass the connection to the package for each subject.
func Example() {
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

	brokers, err := cluster.Brokers(ctx, c)
	if err != nil {
		panic(err)
	}
	for _, b := range brokers {
		fmt.Println("broker", b.ID, "is", b.State)
	}
	all, err := topics.List(ctx, c, false)
	if err != nil {
		panic(err)
	}
	for _, t := range all {
		fmt.Println("topic", t.Name, "is led by broker", t.Partitions[0].Leader)
	}
	// Output:
	// broker 1 is up
	// topic orders is led by broker 1
}
