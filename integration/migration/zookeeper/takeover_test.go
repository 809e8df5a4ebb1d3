//go:build processes

package zookeeper

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/peer"
)

// takeOver waits until all replicas are in sync, replaces broker i with a kvorum broker, and waits until all replicas are in sync again.
func (c *Cluster) takeOver(ctx context.Context, t *testing.T, adm *kadm.Client, i int) {
	t.Helper()
	inSync(ctx, t, adm)
	start := time.Now()
	n := c.TakeOver(ctx, t, i)
	ready := time.Since(start)
	inSync(ctx, t, adm)
	t.Logf("%v was ready after %v and in sync after %v", n, ready.Round(time.Millisecond), time.Since(start).Round(time.Millisecond))
}

// inSync waits until every replica of every topic is in sync.
func inSync(ctx context.Context, t testing.TB, adm *kadm.Client) {
	t.Helper()
	for deadline := time.Now().Add(timeout); ; time.Sleep(50 * time.Millisecond) {
		topics, err := adm.ListTopicsWithInternal(ctx)
		out := ""
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Topic == movingTopic && len(p.Replicas) == 3 {
				p.ISR = append(p.ISR, 3) // A throttle keeps the new replica out of the ISR.
			}
			if len(p.ISR) < len(p.Replicas) || p.Leader < 0 {
				out = fmt.Sprintf("%s-%d has leader %d and ISR %v of %v", p.Topic, p.Partition, p.Leader, p.ISR, p.Replicas)
			}
		})
		if err == nil && out == "" && len(topics) > 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("not in sync: %s, %v", out, err)
		}
	}
}

// groupConsumer is a consumer group member that continuously consumes numbered records.
type groupConsumer struct {
	client *kgo.Client
	stop   context.CancelFunc
	done   chan struct{}

	mu   sync.Mutex
	seen map[uint64]int
	errs []error
}

func startGroupConsumer(t *testing.T, c *Cluster, topic string) *groupConsumer {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	f := &groupConsumer{
		client: c.Client(t, kgo.ConsumerGroup("followers"), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
			kgo.AutoCommitInterval(time.Second)),
		stop: cancel, done: make(chan struct{}), seen: map[uint64]int{},
	}
	go func() {
		defer close(f.done)
		for ctx.Err() == nil {
			fetches := f.client.PollFetches(ctx)
			f.mu.Lock()
			fetches.EachRecord(func(r *kgo.Record) { f.seen[binary.BigEndian.Uint64(r.Value)]++ })
			fetches.EachError(func(_ string, _ int32, err error) {
				if ctx.Err() == nil {
					f.errs = append(f.errs, err)
				}
			})
			f.mu.Unlock()
		}
	}()
	t.Cleanup(func() { cancel(); <-f.done })
	return f
}

// check waits until the consumer has received records 0 to n-1, and then stops it.
func (f *groupConsumer) check(ctx context.Context, t *testing.T, n int64) {
	t.Helper()
	for deadline := time.Now().Add(timeout); ; time.Sleep(20 * time.Millisecond) {
		f.mu.Lock()
		missing, duplicated := int64(0), 0
		for i := range n {
			switch f.seen[uint64(i)] {
			case 0:
				missing++
			case 1:
			default:
				duplicated++
			}
		}
		errs := f.errs
		f.mu.Unlock()
		if missing == 0 {
			t.Logf("the consumer received %d records, %d of them more than once, and had %d errors: %v", n, duplicated, len(errs),
				errs[:min(3, len(errs))])
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("the consumer is missing %d of %d records; errors: %v", missing, n, errs)
		}
	}
	f.stop()
	<-f.done
}

// description holds the metadata that Apache Kafka's tools would show for a cluster, one item per entry.
type description map[string]string

// describe collects the metadata that a migration must preserve.
func describe(ctx context.Context, t *testing.T, c *Cluster) description {
	t.Helper()
	// Use a new client, because kgo looks up a coordinator only once, and an old client may hold a connection to a broker that has since restarted.
	adm := kadm.NewClient(c.Client(t))
	d := description{}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	topics, err := adm.ListTopics(ctx)
	must(err)
	configs, err := adm.DescribeTopicConfigs(ctx, topics.Names()...)
	must(err)
	live, err := adm.ListBrokers(ctx)
	must(err)
	brokers, err := adm.DescribeBrokerConfigs(ctx, live.NodeIDs()...)
	must(err)
	defaults, err := adm.DescribeBrokerConfigs(ctx)
	must(err)
	for _, r := range slices.Concat(configs, brokers, defaults) {
		must(r.Err)
		for _, c := range r.Configs {
			if dynamic := c.Source == kmsg.ConfigSourceDynamicTopicConfig || c.Source == kmsg.ConfigSourceDynamicBrokerConfig ||
				c.Source == kmsg.ConfigSourceDynamicDefaultBrokerConfig; dynamic {
				d[fmt.Sprintf("config of %q: %s", r.Name, c.Key)] = c.MaybeValue()
			}
		}
	}
	topics.EachPartition(func(p kadm.PartitionDetail) {
		d[fmt.Sprintf("replicas of %s-%d", p.Topic, p.Partition)] = fmt.Sprint(topics[p.Topic].ID, p.Replicas)
	})
	users, err := adm.DescribeUserSCRAMs(ctx)
	must(err)
	for name, u := range users {
		slices.SortFunc(u.CredInfos, func(a, b kadm.CredInfo) int { return int(a.Mechanism) - int(b.Mechanism) })
		d["user "+name] = fmt.Sprint(u.CredInfos)
	}
	quotas, err := adm.DescribeClientQuotas(ctx, false, nil)
	must(err)
	for _, q := range quotas { // entity components and values also arrive in any order
		slices.SortFunc(q.Entity, func(a, b kadm.ClientQuotaEntityComponent) int { return strings.Compare(a.Type, b.Type) })
		slices.SortFunc(q.Values, func(a, b kadm.ClientQuotaValue) int { return strings.Compare(a.Key, b.Key) })
		d["quotas of "+q.Entity.String()] = fmt.Sprint(q.Values)
	}
	offsets, err := adm.FetchOffsets(ctx, "g1")
	must(err)
	offsets.Each(func(o kadm.OffsetResponse) {
		d[fmt.Sprintf("offset of g1 in %s-%d", o.Topic, o.Partition)] = fmt.Sprint(o.At)
	})
	return d
}

// describeACLs lists all ACLs through the node at address. After the migration, the tests pass a controller's address, because kvorum's brokers in
// these tests have no authorizer to query.
func describeACLs(ctx context.Context, t *testing.T, address string) description {
	t.Helper()
	d := description{}
	request := func(ctx context.Context, b *kgo.Broker) error {
		req := kmsg.NewPtrDescribeACLsRequest()
		req.ResourceType, req.ResourcePatternType, req.Operation, req.PermissionType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny,
			kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
		raw, err := b.Request(ctx, req)
		if err != nil {
			return err
		}
		resp := raw.(*kmsg.DescribeACLsResponse)
		for _, r := range resp.Resources {
			for _, rule := range r.ACLs {
				d[fmt.Sprint("ACL ", r.ResourceType, r.ResourceName, r.ResourcePatternType, rule)] = ""
			}
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	}
	waitUntil(t, "the ACLs", func() bool { return peer.Request(ctx, address, request) == nil && len(d) > 0 })
	return d
}

// checkUnchanged checks that every item in before has the same value in after. Additional items in after, such as new topics, are allowed.
func checkUnchanged(t *testing.T, before, after description) {
	t.Helper()
	for _, what := range slices.Sorted(maps.Keys(before)) {
		if got, ok := after[what]; !ok || got != before[what] {
			t.Errorf("%s was %q and is now %q (present: %v)", what, before[what], got, ok)
		}
	}
	t.Logf("%d configs, assignments, ACLs, users, quotas and offsets are unchanged", len(before))
}
