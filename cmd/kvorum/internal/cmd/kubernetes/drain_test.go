package kubernetes

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/balancing"
	"kvorum/admin/cluster"
	"kvorum/broker/kvorumtest"
)

// fourBrokers is a StatefulSet with the brokers 1 to 4.
var fourBrokers = map[string]string{
	"/apis/apps/v1/namespaces/kafka/statefulsets/b": `{"spec": {"replicas": 4, "ordinals": {"start": 1}, "selector": {"matchLabels": {"layout": "old"}}}}`,
}

func TestDrainDoesNotConnectUnlessABrokerIsRemoved(t *testing.T) {
	pod, flags := serveAPI(t, fourBrokers)
	flags += " -b invalid"
	for _, args := range []string{"--statefulset b --replicas 4 --selector layout=old", "--statefulset b --replicas 5", "--statefulset new --replicas 1"} {
		if out, err := run(pod, t, "drain "+args+flags); err != nil || out != "no broker to drain\n" {
			t.Errorf("%s printed %q: %v", args, out, err)
		}
	}
	_, err := run(pod, t, "drain --statefulset b --replicas 4 --selector layout=new"+flags)
	if err == nil || !strings.Contains(err.Error(), `from "old" to "new"`) {
		t.Errorf("a changed layout returned %v", err)
	}
}

func TestDrainEmptiesAndCordonsTheRemovedBrokers(t *testing.T) {
	t.Parallel()
	running := kvorumtest.StartCluster(t, 4, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 8, Replicas: 2}))
	c, err := admin.Connect(t.Context(), admin.Access{Brokers: []string{running.Bootstrap}, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	pod, credentials := serveAPI(t, fourBrokers)
	drain := "drain --statefulset b -b " + running.Bootstrap + credentials
	finish := "finish-scaling --statefulset b --first-id 1 --replicas 4 -b " + running.Bootstrap
	// leaving counts the replicas on brokers 3 and 4.
	leaving := func() int {
		t.Helper()
		info, err := cluster.Describe(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		return info.Brokers[2].Replicas + info.Brokers[3].Replicas
	}
	// check waits, because a broker applies a config some time after the controller has acknowledged it.
	check := func(after string, replicas, cordoned int) {
		t.Helper()
		ctx, cancel := withMaxWait(t.Context(), time.Minute)
		defer cancel()
		log := &cobra.Command{}
		log.SetErr(t.Output())
		err := retry(ctx, log, func() error {
			dirs, err := cluster.LogDirs(ctx, c, nil)
			gotCordoned := len(slices.DeleteFunc(dirs, func(d cluster.LogDir) bool { return !d.Cordoned }))
			if got := leaving(); err == nil && (got != replicas || gotCordoned != cordoned) {
				err = fmt.Errorf("got %d replicas and %d cordoned brokers, want %d and %d", got, gotCordoned, replicas, cordoned)
			}
			return err
		})
		if err != nil {
			t.Fatalf("after %s: %v", after, err)
		}
	}
	must := func(args string) {
		t.Helper()
		if _, err := run(pod, t, args); err != nil {
			t.Fatal(err)
		}
	}

	before := leaving()
	if _, err := run(pod, t, drain+" --replicas 1"); err == nil || !strings.Contains(err.Error(), "orders") {
		t.Fatalf("a drain below the replication factor returned %v", err)
	}
	must(drain + " --replicas 2 --dry-run")
	check("a rejected drain and a dry run", before, 0)

	if err := cluster.AlterBrokerConfigs(t.Context(), c, 3, map[string]string{cordonConfig: "*"}, nil, false); err != nil {
		t.Fatal(err)
	}
	check("the operator's cordon", before, 1)
	must(drain + " --replicas 2")
	must(finish + " --dry-run")
	check("the drain", 0, 2)

	must(finish)
	check("an abandoned scale-down, which keeps the operator's cordon", 0, 1)

	// The job of a scale-up to five brokers waits for broker 5, while the next upgrade drains broker 4.
	waiting, progress := finishFlags{scaleFlags{statefulSet: "b", replicas: 5}, 1}, &finishProgress{}
	for range 2 {
		if err := waiting.step(t.Context(), c, progress); err == nil || err.Error() != "broker 5 is not running" {
			t.Fatalf("finish-scaling without broker 5 returned %v", err)
		}
		if _, err := cordon(t.Context(), c, 4); err != nil {
			t.Fatal(err)
		}
		check("a drain during an unfinished scale-up", 0, 2)
	}
	if len(progress.actions) > 0 {
		t.Errorf("the waiting job interfered with the drain: %v", progress.actions)
	}
}

func TestOnlyPodsBeyondTheStatefulSetAreUnregistered(t *testing.T) {
	f := finishFlags{scaleFlags{statefulSet: "b", replicas: 3}, 100}
	for _, c := range []struct {
		id      int32
		host    string
		removed bool
	}{{102, "b-102.nodes", false}, {103, "b-103.nodes", true}, {103, "vm.example.com", false}, {104, "b-1040.nodes", false}} {
		if got := f.removed(&cluster.BrokerInfo{ID: c.id, Host: c.host}); got != c.removed {
			t.Errorf("broker %d at %s: removed is %v", c.id, c.host, got)
		}
	}
}

func TestDrainHoldsTheBalancerUntilItEnds(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t, kvorumtest.Property("kvorum.balancer.mode", "auto"))
	c, err := admin.Connect(t.Context(), admin.Access{Brokers: []string{broker}, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	marked := func() bool {
		t.Helper()
		status, err := balancing.New(c).Status(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		return balancing.Marked(status, 1)
	}
	release := (&drain{cluster: c, running: []int32{1}}).holdBalancer(t.Context(), &cobra.Command{})
	if !marked() {
		t.Error("the broker has no maintenance mark during the drain")
	}
	if release(); marked() {
		t.Error("the broker still has a maintenance mark after the drain")
	}
}
