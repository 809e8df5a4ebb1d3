package admin_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/groups"
	"kvorum/broker/kvorumtest"
)

// TestCachedCoordinatorIsReplaced checks that a long-lived client, such as the console, finds the new coordinator after the cached one has stopped.
func TestCachedCoordinatorIsReplaced(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	cluster := kvorumtest.StartCluster(t, 2, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 1, Replicas: 2}),
		kvorumtest.Property("offsets.topic.replication.factor", "2"))
	c := connectTo(t, cluster)
	_, a := c.Admin()
	var group string
	for i := 0; group == ""; i++ {
		name := fmt.Sprint("group-", i)
		if found := a.FindGroupCoordinators(ctx, name)[name]; found.Err != nil {
			t.Fatal(found.Err)
		} else if found.NodeID == 2 {
			group = name
		}
	}
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 0, -1)
	if err := a.CommitAllOffsets(ctx, group, offsets); err != nil {
		t.Fatal(err)
	}
	cluster.Stop(2)
	if groups, err := groups.Describe(ctx, c, group); err != nil || len(groups) != 1 || groups[0].Coordinator != 1 || len(groups[0].Offsets) != 1 {
		t.Errorf("got %+v, %v; want one offset from coordinator 1", groups, err)
	}
}

// TestCoordinatorErrorIsNotAMissingGroup checks that a failed ConsumerGroupDescribe request is retried or reported. The client tries each kind of group
// in turn, and must not conclude from such a failure that the group has another kind.
func TestCoordinatorErrorIsNotAMissingGroup(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	cluster := startWithConsumerGroup(t)
	c := connectTo(t, cluster)
	describe := []kmsg.Key{kmsg.ConsumerGroupDescribe}
	for _, fault := range []kvorumtest.Fault{{Error: kerr.CoordinatorLoadInProgress}, {Error: kerr.NotCoordinator}, {DropRequest: true}} {
		fault.Requests, fault.Times = describe, 1
		injected := cluster.Inject(fault)
		if groups, err := groups.Describe(ctx, c, "billing"); err != nil || len(groups) != 1 || injected.Count() != 1 {
			t.Errorf("after %d of %+v: got %+v, %v; want the group", injected.Count(), fault, groups, err)
		}
	}
	cluster.Inject(kvorumtest.Fault{Requests: describe, Error: kerr.UnknownServerError})
	if _, err := groups.Describe(ctx, c, "billing"); !errors.Is(err, kerr.UnknownServerError) {
		t.Errorf("got %v, want UNKNOWN_SERVER_ERROR", err)
	}
}

// TestUnavailableCoordinatorDoesNotHideOtherGroups checks that the wait for a failover leaves enough of the timeout to describe the other groups, and
// that the error shows the cause.
func TestUnavailableCoordinatorDoesNotHideOtherGroups(t *testing.T) {
	t.Parallel()
	cluster := startWithConsumerGroup(t)
	c, err := admin.Connect(t.Context(), admin.Access{Brokers: []string{cluster.Bootstrap}, Timeout: 10 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := groups.Describe(t.Context(), c, "billing"); err != nil { // The client caches this group's coordinator.
		t.Fatal(err)
	}
	cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.FindCoordinator}, Error: kerr.CoordinatorNotAvailable, Match: func(r kmsg.Request) bool {
		return slices.Contains(r.(*kmsg.FindCoordinatorRequest).CoordinatorKeys, "offline")
	}})
	// A retry has less time than the first attempt, and the last one has almost none. The group that was described must not depend on them.
	fetches := 0
	cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.OffsetFetch}, Delay: time.Minute, Match: func(kmsg.Request) bool {
		fetches++
		return fetches > 1
	}})
	if groups, err := groups.Describe(t.Context(), c, "billing", "offline"); len(groups) != 1 || !errors.Is(err, kerr.CoordinatorNotAvailable) {
		t.Errorf("got %+v, %v; want billing and COORDINATOR_NOT_AVAILABLE", groups, err)
	}
}

func TestDeletionWaitsForACoordinatorThatLoads(t *testing.T) {
	t.Parallel()
	cluster := startWithConsumerGroup(t)
	loaded := time.Now().Add(1500 * time.Millisecond)
	cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.DeleteGroups}, Error: kerr.CoordinatorLoadInProgress, Match: func(kmsg.Request) bool {
		return time.Now().Before(loaded)
	}})
	if err := groups.Delete(t.Context(), connectTo(t, cluster), "billing"); !errors.Is(err, kerr.NonEmptyGroup) {
		t.Errorf("got %v, want the response of the loaded coordinator", err)
	}
}

// TestLagIsCompletedDuringFailover checks a group whose partition has no leader at first, as when one broker was its leader and another group's coordinator.
func TestLagIsCompletedDuringFailover(t *testing.T) {
	t.Parallel()
	cluster := startWithConsumerGroup(t)
	c := connectTo(t, cluster)
	if _, err := groups.Describe(t.Context(), c, "billing"); err != nil { // The client caches this group's coordinator.
		t.Fatal(err)
	}
	failures := 0 // Faults are matched one at a time.
	offline := cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.ListOffsets}, Error: kerr.UnknownServerError, Match: func(kmsg.Request) bool {
		failures++
		return failures <= 2
	}})
	cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.FindCoordinator}, Error: kerr.CoordinatorNotAvailable, Match: func(r kmsg.Request) bool {
		return slices.Contains(r.(*kmsg.FindCoordinatorRequest).CoordinatorKeys, "other") && failures < 2
	}})
	if groups, err := groups.Describe(t.Context(), c, "billing", "other"); len(groups) != 1 || groups[0].LagIncomplete || offline.Count() != 2 {
		t.Errorf("after %d failed ListOffsets requests: got %+v, %v; want billing with its complete lag", offline.Count(), groups, err)
	}
}

// startWithConsumerGroup starts a broker with the group billing, whose member uses the consumer protocol (KIP-848).
func startWithConsumerGroup(t *testing.T) *kvorumtest.Cluster {
	t.Helper()
	cluster := kvorumtest.StartCluster(t, 1, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 1, Records: []*kgo.Record{{}}}))
	consumer, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.ServerSideBalancer())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(consumer.Close)
	if err := consumer.PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	return cluster
}

// connectTo returns a new client, which shares no state with other clients and is closed when the test ends.
func connectTo(t *testing.T, cluster *kvorumtest.Cluster) *admin.Cluster {
	t.Helper()
	c, err := admin.Connect(t.Context(), admin.Access{Brokers: []string{cluster.Bootstrap}, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}
