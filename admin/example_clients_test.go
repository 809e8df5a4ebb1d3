package admin_test

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/clients"
	"kvorum/broker/kvorumtest"
)

// Find the connections of one application by its client ID.
func Example_findClient() {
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

	application, err := kgo.NewClient(kgo.SeedBrokers(running.Bootstrap), kgo.ClientID("checkout"))
	if err != nil {
		panic(err)
	}
	defer application.Close()
	if err := application.Ping(ctx); err != nil {
		panic(err)
	}

	report, err := clients.List(ctx, c, clients.Selection{})
	if err != nil {
		panic(err)
	}
	for _, client := range report.Clients {
		if client.ClientID == "checkout" {
			fmt.Println(client.ClientID, "is connected as", client.Principal)
		}
	}
	fmt.Println("every broker has reported:", report.Complete)
	// Output:
	// checkout is connected as User:ANONYMOUS
	// every broker has reported: true
}
