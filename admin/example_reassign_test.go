package admin_test

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/reassign"
	"kvorum/broker/kvorumtest"
)

// Add a replica with a throttle, wait for the reassignment, and remove the throttle.
func Example_reassignPartition() {
	ctx := context.Background()
	running, err := kvorumtest.New(ctx, 2, kvorumtest.Topics(kvorumtest.Topic{
		Name: "orders", Replicas: 1, Records: []*kgo.Record{kgo.StringRecord("tea"), kgo.StringRecord("milk"), kgo.StringRecord("honey")},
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

	moves, err := reassign.PlanMoves(ctx, c, map[string]map[int32][]int32{"orders": {0: {2, 1}}})
	if err != nil {
		panic(err)
	}
	if _, err := reassign.Start(ctx, c, moves, 0, 10<<20); err != nil {
		panic(err)
	}
	for {
		moving, err := reassign.MovesOf(ctx, c, []string{"orders"})
		if err != nil {
			panic(err)
		}
		if len(moving) == 0 {
			break
		}
		time.Sleep(50 * time.Millisecond)
	}
	if err := reassign.Unthrottle(ctx, c, []string{"orders"}); err != nil {
		panic(err)
	}

	undone, err := reassign.Undone(ctx, c, moves)
	if err != nil {
		panic(err)
	}
	fmt.Println(len(moves)-len(undone), "partition now has the replicas", moves[0].To)
	// Output:
	// 1 partition now has the replicas [2 1]
}
