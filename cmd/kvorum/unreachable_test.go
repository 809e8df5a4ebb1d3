package main

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/reassign"
	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/protocol"
)

// TestHungBrokerIsNamedAndNotCounted uses a broker that stays in the ISR, but does not complete new connections.
func TestHungBrokerIsNamedAndNotCounted(t *testing.T) {
	t.Parallel()
	c := kvorumtest.StartCluster(t, 2, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 1, Replicas: 2}))
	c.Inject(kvorumtest.Fault{Broker: 2, Requests: []kmsg.Key{kmsg.ApiVersions}, Delay: time.Minute})
	r := kvorum(t, "cluster", "maintenance", "status", "--broker", "1", "-o", "json", "-b", c.Bootstrap)
	want(t, r.stderr, "could not reach broker 2")
	var m reassign.Maintenance
	if err := json.Unmarshal([]byte(r.stdout), &m); err != nil || !slices.Contains(m.Alone, "orders-0") {
		t.Errorf("the hung broker counts as a replica: %+v, %v", r, err)
	}
}

func TestMaintenanceChoosesNoHungLeader(t *testing.T) {
	t.Parallel()
	c := kvorumtest.StartCluster(t, 3, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 1, Replicas: 3}))
	done(t, "partitions", "move", "orders-0=1,2,3", "-b", c.Bootstrap)
	c.Inject(kvorumtest.Fault{Broker: 2, Requests: []kmsg.Key{kmsg.ApiVersions}, Delay: time.Minute})
	r := kvorum(t, "cluster", "maintenance", "start", "--broker", "1", "--dry-run", "-o", "json", "-b", c.Bootstrap)
	want(t, strings.Join(strings.Fields(r.stdout+r.stderr), ""), "[3,2,1]")
}

func TestIncompleteResultsAreNotReportedAsAbsent(t *testing.T) {
	t.Parallel()
	c := kvorumtest.StartCluster(t, 2, kvorumtest.Property("transaction.state.log.replication.factor", "1"),
		kvorumtest.Property("transaction.state.log.min.isr", "1"), kvorumtest.Property("transaction.state.log.num.partitions", "2"))
	for _, id := range []string{"tx0", "tx1"} { // one for each coordinator
		client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap), kgo.TransactionalID(id))
		if err != nil {
			t.Fatal(err)
		}
		_, _, err = client.ProducerID(t.Context())
		if client.Close(); err != nil {
			t.Fatal(err)
		}
	}
	done(t, "topic", "create", "old", "--replicas", "2", "-b", c.Bootstrap)
	done(t, "topic", "delete", "old", "--yes", "-b", c.Bootstrap)
	for _, broker := range []string{"1", "2"} {
		done(t, "compat", "kafka-topics", "--bootstrap-server", c.Bootstrap, "--create", "--topic", "twice", "--replica-assignment", broker)
		done(t, "topic", "delete", "twice", "--yes", "-b", c.Bootstrap)
	}
	c.Stop(2)
	want(t, kvorum(t, "topic", "purge", "twice", "--yes", "-b", c.Bootstrap).stderr, "specify the topic ID", "broker 2 did not report")
	want(t, kvorum(t, "topic", "purge", "old", "--yes", "-b", c.Bootstrap).stderr, "specify the topic ID", "broker 2 did not report")
	if r := kvorum(t, "transaction", "list", "-b", c.Bootstrap); r.code != exit.Failure || strings.Count(r.stdout, "tx") != 1 {
		t.Errorf("want one transactional ID and a failure, got %+v", r)
	}
	want(t, kvorum(t, "topic", "restore", "orders", "-b", c.Bootstrap).stderr, "cannot tell whether", "broker 2 did not report")
	want(t, kvorum(t, "topic", "deleted", "-b", c.Bootstrap).stderr, "could not reach broker 2")
	want(t, kvorum(t, "client", "describe", "absent", "-b", c.Bootstrap).stdout, "the brokers that responded")
	want(t, kvorum(t, "partitions", "strays", "list", "-b", c.Bootstrap).stdout, "The brokers that responded")
}

func TestSlowBrokerIsNotReportedAsIsolated(t *testing.T) {
	t.Parallel()
	c := kvorumtest.StartCluster(t, 2)
	c.Inject(kvorumtest.Fault{Broker: 1, Requests: []kmsg.Key{kmsg.DescribeQuorum}, Delay: 4 * time.Second})
	if r := kvorum(t, "cluster", "health", "-b", c.Bootstrap); r.stdout == "" || strings.Contains(r.stdout, "cannot reach the active controller") {
		t.Errorf("%+v", r)
	}
}

func TestStatusAvoidsABrokerThatHoldsAForwardedRequest(t *testing.T) {
	t.Parallel()
	c := kvorumtest.StartCluster(t, 2)
	held := c.Inject(kvorumtest.Fault{Broker: 1, Requests: []kmsg.Key{kmsg.Key(protocol.KeyDescribeBalancer)}, Delay: time.Hour})
	defer held.Remove()
	done(t, "cluster", "balancer", "status", "-b", c.Bootstrap)
}

func TestHealthFailsIfACoordinatorDoesNotRespond(t *testing.T) {
	t.Parallel()
	c := kvorumtest.StartCluster(t, 1)
	defer c.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.ListGroups}, Delay: time.Hour}).Remove()
	want(t, kvorum(t, "cluster", "health", "-b", c.Bootstrap).stdout, "not healthy", "groups and transactions timed out")
}
