package main

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/spf13/cobra"

	"kvorum/admin/health"
	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
)

// awaitHealth repeats `cluster health` until its report satisfies a condition, and returns that report.
func awaitHealth(t *testing.T, broker string, condition func(*health.Report) bool) *health.Report {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		r, h := kvorum(t, "cluster", "health", "-b", broker, "-o", "json"), new(health.Report)
		if json.Unmarshal([]byte(r.stdout), h) == nil && condition(h) {
			if h.Healthy != (r.code == exit.OK) {
				t.Errorf("healthy is %t and the exit status is %d", h.Healthy, r.code)
			}
			return h
		}
		if time.Now().After(deadline) {
			t.Fatalf("health does not reach the expected state: %+v", r)
		}
	}
}

func findingNamed(findings []health.Finding, problem string) *health.Finding {
	if i := slices.IndexFunc(findings, func(f health.Finding) bool { return strings.HasPrefix(f.Problem, problem) }); i >= 0 {
		return &findings[i]
	}
	return nil
}

func TestEachAdvisoryIsResolvedByItsCommands(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.StartCluster(t, 4).Bootstrap
	awaitHealth(t, broker, func(h *health.Report) bool { return len(h.Brokers) == 4 && len(h.Warnings) == 0 })
	done(t, "topic", "create", "orders", "--partitions", "2", "--replicas", "1", "-b", broker)
	done(t, "topic", "create", "own", "--partitions", "1", "--replicas", "1", "-c", "min.insync.replicas=1", "-b", broker)
	done(t, "topic", "create", "pair", "--partitions", "1", "--replicas", "2", "-b", broker)
	done(t, "partitions", "move", "orders-0=1", "orders-1=1", "own-0=1", "pair-0=1,2", "-b", broker)
	for _, advisory := range []string{"no partitions on broker 3, 4", "replication factor 1", "replication factor 2", "min.insync.replicas=1"} {
		h := awaitHealth(t, broker, func(h *health.Report) bool { return h.Healthy && findingNamed(h.Warnings, advisory) != nil })
		for _, line := range recommendedCommands(findingNamed(h.Warnings, advisory).Remedy) {
			done(t, line...)
		}
		awaitHealth(t, broker, func(h *health.Report) bool { return h.Healthy && findingNamed(h.Warnings, advisory) == nil })
	}
	awaitHealth(t, broker, func(h *health.Report) bool { return len(h.Warnings) == 0 })
}

func TestOfflinePartitionNamesTheReplicaAndTheCommandThatGivesItUp(t *testing.T) {
	t.Parallel()
	c := kvorumtest.StartCluster(t, 3)
	broker := c.Bootstrap
	done(t, "topic", "create", "orders", "--partitions", "1", "--replicas", "2", "-b", broker)
	done(t, "partitions", "move", "orders-0=2,3", "-b", broker)
	c.Stop(2)
	c.Stop(3)
	h := awaitHealth(t, broker, func(h *health.Report) bool { return findingNamed(h.Findings, "offline") != nil })
	if f := findingNamed(h.Findings, "offline"); len(recommendedCommands(f.Remedy)) > 0 {
		t.Errorf("an election is recommended although no replica is reachable: %s", f.Remedy)
	}
	want(t, done(t, "partitions", "elect", "--unclean", "--dry-run", "-b", broker), "no replica is reachable")
	if err := c.Start(t.Context(), 2); err != nil {
		t.Fatal(err)
	}
	h = awaitHealth(t, broker, func(h *health.Report) bool { return slices.Contains(h.Brokers, 2) })
	f := findingNamed(h.Findings, "offline")
	if f == nil || !slices.Equal(f.Brokers, []int32{3}) || !strings.HasPrefix(f.Remedy, "start ") || len(recommendedCommands(f.Remedy)) != 1 {
		t.Fatalf("findings: %+v", h.Findings)
	}
	elect := recommendedCommands(f.Remedy)[0]
	want(t, strings.Join(strings.Fields(done(t, append(slices.Clone(elect), "--dry-run")...)), " "), "GIVEN UP orders-0 - 2 2 3", "are lost")
	done(t, elect...)
	awaitHealth(t, broker, func(h *health.Report) bool { return findingNamed(h.Findings, "offline") == nil })
}

func TestIsolatedBrokerIsNotALostQuorum(t *testing.T) {
	t.Parallel()
	c := kvorumtest.StartCluster(t, 2)
	// This is how a broker responds to a request that it cannot forward.
	c.Inject(kvorumtest.Fault{Broker: 1, Requests: []kmsg.Key{kmsg.DescribeQuorum}, Error: kerr.RequestTimedOut})
	r := kvorum(t, "cluster", "health", "-b", c.Bootstrap)
	want(t, r.stdout, "broker 1 cannot reach the active controller")
	if r.code != exit.Unhealthy || strings.Contains(r.stdout, "no controller is active") {
		t.Errorf("%+v", r)
	}
	want(t, done(t, "quorum", "status", "-b", c.Bootstrap), "active controller 1")
	c.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.CreateTopics}, Delay: time.Minute})
	if r := kvorum(t, "topic", "create", "orders", "-b", c.Bootstrap); !strings.Contains(r.stderr, c.Bootstrap+" cannot reach the active controller") {
		t.Errorf("%+v", r)
	}
}

func TestRecommendedCommandsGetTheConnectionOptions(t *testing.T) {
	t.Parallel()
	var f connect.BrokerFlags
	cmd := &cobra.Command{}
	f.Add(cmd)
	if err := cmd.ParseFlags([]string{"-b", "a:1,b:2", "--command-config", "my file", "-X", "user=ops", "-X", "pass=secret"}); err != nil {
		t.Fatal(err)
	}
	got := f.AddToAdvice(rootCommand(), "`kvorum partitions balance`, `kvorum tls renew node-1`, `kvorum quorum status -c server.properties`")
	const want = "`kvorum partitions balance -b a:1,b:2 --command-config 'my file' -X user=ops`, `kvorum tls renew node-1`, " +
		"`kvorum quorum status -c server.properties`"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
