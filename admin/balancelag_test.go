package admin_test

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/balancing"
	"kvorum/admin/cluster"
	"kvorum/admin/reassign"
	"kvorum/broker/kvorumtest"
)

// stallingLog is a log handler that stops a broker from applying metadata once the broker applies a dynamic config.
type stallingLog struct {
	armed           atomic.Bool
	stalled, resume chan struct{}
}

func (l *stallingLog) Enabled(context.Context, slog.Level) bool { return true }
func (l *stallingLog) WithAttrs([]slog.Attr) slog.Handler       { return l }
func (l *stallingLog) WithGroup(string) slog.Handler            { return l }

func (l *stallingLog) Handle(_ context.Context, r slog.Record) error {
	if r.Message == "applied dynamic broker configs" && l.armed.CompareAndSwap(true, false) {
		close(l.stalled)
		<-l.resume
	}
	return nil
}

// During a reassignment, a partition has its old and its new replicas. Broker 2 still reports both when the controller no longer lists the reassignment.
func TestPlansWaitForABrokerThatMissedTheEndOfAReassignment(t *testing.T) {
	t.Parallel()
	for name, plan := range map[string]func(context.Context, *admin.Cluster) ([]int32, error){
		"balance": func(ctx context.Context, c *admin.Cluster) ([]int32, error) {
			p, err := reassign.PlanBalance(ctx, c, reassign.Balance{Without: []int32{1}})
			if err != nil {
				return nil, err
			}
			return p.Wanted["orders"][0], nil
		},
		"drain": func(ctx context.Context, c *admin.Cluster) ([]int32, error) {
			d, err := balancing.PlanDrain(ctx, c, 1)
			if err != nil || len(d.Planned) == 0 {
				return nil, err
			}
			return d.Planned[0].To, nil
		},
		"outcome": func(ctx context.Context, c *admin.Cluster) ([]int32, error) {
			undone, err := reassign.Undone(ctx, c, []reassign.Move{{Topic: "orders", To: []int32{2}}})
			if err != nil || len(undone) != 1 || !slices.Equal(undone[0].From, []int32{1}) {
				return nil, err
			}
			return undone[0].To, nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			must := func(_ any, err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			log := &stallingLog{stalled: make(chan struct{}), resume: make(chan struct{})}
			running := kvorumtest.StartCluster(t, 3, kvorumtest.Logger(slog.New(log)), kvorumtest.Property("kvorum.metadata.propagation.max.wait.ms", "0"))
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			resume := sync.OnceFunc(func() { close(log.resume) })
			defer resume()
			client, err := kgo.NewClient(kgo.SeedBrokers(running.Bootstrap))
			must(client, err)
			defer client.Close()
			must((&kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{{
				Topic: "orders", NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1}}},
			}}}).RequestWith(ctx, client))
			running.Stop(3) // The reassignment then stays in progress.
			raw := kadm.NewClient(client)
			reassign := func(replicas []int32) {
				t.Helper()
				result, err := raw.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{"orders": {0: replicas}})
				must(result, err)
				must(result, result.Error())
			}
			reassign([]int32{3})
			for applied := false; !applied; time.Sleep(10 * time.Millisecond) {
				m, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client.Broker(2))
				must(nil, ctx.Err())
				applied = err == nil && len(m.Topics) == 1 && len(m.Topics[0].Partitions[0].Replicas) == 2
			}
			c, err := admin.Connect(ctx, admin.Access{Brokers: []string{running.Bootstrap}, Timeout: time.Minute})
			must(c, err)
			defer c.Close()
			log.armed.Store(true)
			must(nil, cluster.AlterBrokerConfigs(ctx, c, 2, map[string]string{"max.connections": "1000"}, nil, false))
			<-log.stalled
			reassign(nil)

			// Broker 2 resumes when the client has learned the end of the metadata log, and then polls the broker's progress.
			described, polls := false, 0
			running.Inject(kvorumtest.Fault{Match: func(r kmsg.Request) bool {
				switch r.(type) {
				case *kmsg.DescribeQuorumRequest:
					described = true
				case *kmsg.ApiVersionsRequest:
					if described {
						if polls++; polls == 10 {
							resume()
						}
					}
				}
				return false
			}})
			if got, err := plan(ctx, c); err != nil || !slices.Equal(got, []int32{2}) {
				t.Errorf("the plan has the replicas %v (%v), want only broker 2", got, err)
			}
			select {
			case <-log.resume:
			default: // The client happened to read the metadata from broker 1.
				t.Error("the plan did not wait for broker 2")
			}
		})
	}
}
