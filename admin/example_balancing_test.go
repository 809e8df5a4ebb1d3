package admin_test

import (
	"context"
	"fmt"
	"time"

	"kvorum/admin"
	"kvorum/admin/balancing"
	"kvorum/broker/kvorumtest"
	"kvorum/protocol/balancer"
)

// Pause the balancer before planned work, so that it starts no moves.
func Example_pauseBalancer() {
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

	client := balancing.New(c)
	if _, err := client.Alter(ctx, balancer.Change{Action: balancer.Pause}); err != nil {
		panic(err)
	}
	status, err := client.Status(ctx, 0)
	if err != nil {
		panic(err)
	}
	fmt.Println("the balancer is", status.State)
	// Output:
	// the balancer is paused
}
