package main

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
)

// TestUserChangeReportsLaggingBrokers checks that deleting a user reports the brokers on which the change may not be in effect yet.
func TestUserChangeReportsLaggingBrokers(t *testing.T) {
	t.Parallel()
	brokers := kvorumtest.StartCluster(t, 2)
	create := []string{"user", "create", "orders", "--password=env:PASSWORD", "-b", brokers.Bootstrap}
	if r := passwordShell.kvorum(t, create...); !strings.Contains(r.stdout, "orders: created") {
		t.Fatalf("create: %+v", r) // the exit status is not checked, because a broker on a busy machine may respond too late
	}
	brokers.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.DescribeConfigs}, Broker: 2, DropRequest: true})
	r := passwordShell.kvorum(t, "user", "delete", "orders", "-b", brokers.Bootstrap)
	if r.code != exit.Unhealthy || !strings.Contains(r.stdout, "orders: deleted") || !strings.Contains(r.stderr, "may not be in effect yet on broker 2 (") {
		t.Errorf("with an unresponsive broker: %+v", r)
	}
	brokers.Stop(2)
	if r := passwordShell.kvorum(t, create...); strings.Contains(r.stderr, "broker 2") {
		t.Errorf("a stopped broker accepts no clients and must not be reported: %+v", r)
	}
}
