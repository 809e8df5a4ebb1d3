package admin_test

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/admin/mirrors"
	"kvorum/broker/kvorumtest"
	"kvorum/protocol/mirror"
)

// Create a mirror on the destination cluster, and wait until it has copied a topic from the source.
func Example_mirrorTopic() {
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

	source, err := kvorumtest.New(ctx, 1, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Records: []*kgo.Record{kgo.StringRecord("tea")}}))
	if err != nil {
		panic(err)
	}
	defer source.Close()

	settings := &mirror.Settings{Source: []string{source.Bootstrap}, Topics: "orders"}
	if err := mirrors.Alter(ctx, c, mirror.Change{Action: mirror.Create, Mirror: "standby", Settings: settings}); err != nil {
		panic(err)
	}
	if _, err := cluster.AwaitApplied(ctx, c); err != nil {
		panic(err)
	}
	for {
		m, err := mirrors.Get(ctx, c, "standby")
		if err != nil {
			panic(err)
		}
		if t := m.Topic("orders"); t != nil && t.Summary.LagRecords == 0 {
			fmt.Println(t.Name, "has caught up")
			break
		}
		time.Sleep(50 * time.Millisecond)
	}
	// Output:
	// orders has caught up
}
