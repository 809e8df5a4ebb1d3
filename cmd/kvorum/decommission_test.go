package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/protocol"
)

// interruptDecommission starts the command, and interrupts it once it waits for reassignments.
func (sh shell) interruptDecommission(t *testing.T, line string) {
	t.Helper()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	w := sh.startInBackground(ctx, strings.Fields(line)...)
	<-w.shows
	interrupt()
	if r := <-w.ended; r.code != exit.Failure || !strings.Contains(r.stderr, "resume waiting with `kvorum cluster decommission 3`") {
		t.Fatalf("kvorum %s: %+v", line, r)
	}
}

func TestDecommissionWithBalancer(t *testing.T) {
	t.Parallel()
	cluster, sh := startBalancerCluster(t, 3, 2)
	sh.wantFailure(t, "cluster decommission three", "invalid broker ID")
	sh.wantFailure(t, "cluster decommission 9", "broker 9", "kvorum cluster brokers")
	sh.wantFailure(t, "cluster decommission 3 --throttle 1MB", "kvorum.balancer.throttle.bytes.per.second")
	want(t, sh.done(t, "cluster", "decommission", "1", "--dry-run"), "0 replicas to move", "kvorum quorum remove 1")
	want(t, sh.done(t, "cluster", "decommission", "3", "--dry-run"), "orders-4   3,2 ", "would decommission broker 3: 6 replicas to move")
	sh.wantFailure(t, "cluster decommission 3 --cancel", "nothing to cancel")

	sh.done(t, "cluster", "config", "set", slowBalancer)
	want(t, sh.done(t, "cluster", "decommission", "3", "--no-wait", "-o", "json"), `"state": "draining"`, `"by_balancer": true`, `"replicas": 6`)
	sh.awaitOutput(t, "cluster brokers", "up, decommissioning")
	sh.awaitOutput(t, "cluster health", "advisory: broker 3 is being decommissioned")
	sh.awaitOutput(t, "partitions status", "drain")
	sh.wantFailure(t, "cluster decommission 2 --dry-run", "replication factor")
	sh.interruptDecommission(t, "cluster decommission 3")
	want(t, sh.done(t, "cluster", "decommission", "3", "--cancel"), "canceled the decommission of broker 3")
	sh.awaitIdle(t)
	sh.awaitOutput(t, "partitions list --broker 3", "orders")

	sh.done(t, "cluster", "config", "set", fastBalancer)
	want(t, sh.done(t, "cluster", "decommission", "3"), "broker 3 is decommissioned", "stop its process")
	want(t, sh.done(t, "cluster", "decommission", "3", "-o", "json"), `"state": "done"`)
	sh.awaitOutput(t, "cluster health", "healthy: 6 partitions, brokers 1,2\n")
	want(t, sh.done(t, "metadata", "blame", "/topics/orders/0"), "goal drain")
	cluster.Stop(3)
	if err := cluster.Start(t.Context(), 3); err == nil || !strings.Contains(err.Error(), "decommissioned") {
		t.Errorf("starting the decommissioned broker: %v", err)
	}
}

// TestOperatorEndsTheWaitOfADecommission uses the default interval, so the hold after the restart lasts five minutes. The placement is random, but
// each broker leads one of the three partitions. An empty broker would be decommissioned without a wait.
func TestOperatorEndsTheWaitOfADecommission(t *testing.T) {
	t.Parallel()
	cluster, sh := kvorumtest.StartCluster(t, 3, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 3, Replicas: 2})), newShell(t)
	sh.done(t, "profile", "create", "test", "--brokers", cluster.Bootstrap)
	cluster.Stop(2)
	if err := cluster.Start(t.Context(), 2); err != nil {
		t.Fatal(err)
	}
	sh.awaitOutput(t, "cluster health", "healthy: 3 partitions")
	const returned, command = "broker 2 has just returned", "`kvorum cluster balancer resume --now`"
	want(t, sh.kvorum(t, "cluster", "decommission", "3", "--no-wait").stderr, returned, " left); "+command+" ends the wait")
	sh.awaitOutput(t, "cluster balancer status", "waiting: "+returned, " left)", command)
	sh.awaitOutput(t, "cluster health", returned, command)
	want(t, sh.done(t, "cluster", "balancer", "resume"), "balancer: not paused")
	want(t, sh.done(t, "cluster", "balancer", "resume", "--now", "--dry-run", "-o", "json"), `"ended"`, returned)
	want(t, sh.done(t, "cluster", "balancer", "resume", "--now"), "balancer: resumed", returned)
	if status := sh.done(t, "cluster", "balancer", "status"); strings.Contains(status, returned) {
		t.Fatalf("the hold has not ended:\n%s", status)
	}
	want(t, sh.done(t, "cluster", "decommission", "3"), "broker 3 is decommissioned")
}

func TestHealthAnnouncesHealing(t *testing.T) {
	t.Parallel()
	cluster, sh := startBalancerCluster(t, 3, 2)
	cluster.Stop(3)
	sh.done(t, "cluster", "config", "set", "kvorum.balancer.mode=auto")
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(pollInterval) {
		r := sh.kvorum(t, "cluster", "health")
		if strings.Contains(r.stdout, "advisory: unless broker 3 returns within") {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("no advisory in %+v", r)
		}
	}
}

// TestDecommissionFromClient rejects the balancer's requests as a controller does during a migration from ZooKeeper.
func TestDecommissionFromClient(t *testing.T) {
	t.Parallel()
	cluster, sh := startBalancerCluster(t, 3, 2)
	cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Key(protocol.KeyAlterBalancer)}, Error: kerr.UnsupportedVersion})
	sh.wantFailure(t, "cluster decommission 9", "broker 9 is not registered")
	want(t, sh.done(t, "cluster", "decommission", "3", "--dry-run"), "orders-4   3,2 ", "6 replicas to move")

	want(t, sh.done(t, "cluster", "decommission", "3", "--throttle", "1KB", "--no-wait", "-o", "json"), `"state": "draining"`, `"by_balancer": false`)
	want(t, sh.done(t, "cluster", "decommission", "3", "--cancel"), "canceled the decommission of broker 3")
	sh.awaitIdle(t)
	sh.wantFailure(t, "cluster decommission 3 --cancel", "nothing to cancel")

	sh.done(t, "cluster", "decommission", "3", "--throttle", "1KB", "--no-wait")
	sh.awaitMetadata(t)
	want(t, sh.done(t, "cluster", "decommission", "3", "--throttle", "1GB"), "broker 3 has no replicas: stop it")
	sh.awaitIdle(t)
	cluster.Stop(3)
	want(t, sh.done(t, "cluster", "decommission", "3"), "broker 3 is decommissioned")
	sh.awaitOutput(t, "cluster health", "healthy: 6 partitions, brokers 1,2\n")
	sh.awaitMetadata(t)
	sh.wantFailure(t, "cluster decommission 2 --dry-run", "cannot be moved off broker 2")
}
