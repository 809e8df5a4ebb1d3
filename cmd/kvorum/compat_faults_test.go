package main

import (
	"context"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
)

// mustRunCompat runs a compat tool that must succeed, and returns its standard output.
func mustRunCompat(t *testing.T, broker, words string) string {
	t.Helper()
	return done(t, strings.Fields("compat "+words+" --bootstrap-server "+broker)...)
}

func TestCompatRestoresThrottlesOnlyIfNoReassignmentCanStart(t *testing.T) {
	t.Parallel()
	cluster := kvorumtest.StartCluster(t, 1)
	mustRun(t, cluster.Bootstrap, "topic create orders")
	plan := filepath.Join(t.TempDir(), "plan.json")
	clitest.WriteFile(t, plan, `{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[1]}]}`)
	for _, c := range []struct {
		name     string
		key      kmsg.Key
		err      *kerr.Error // nil interrupts the tool instead
		restored bool
	}{
		{"interrupted before the request", kmsg.IncrementalAlterConfigs, nil, true},
		{"rejected", kmsg.AlterPartitionAssignments, kerr.ClusterAuthorizationFailed, true},
		{"interrupted during the request", kmsg.AlterPartitionAssignments, nil, false},
		{"timed out", kmsg.AlterPartitionAssignments, kerr.RequestTimedOut, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			// The test counts requests, because a broker applies config changes asynchronously.
			removals := cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.IncrementalAlterConfigs}, Delay: 1, Match: func(r kmsg.Request) bool {
				return r.(*kmsg.IncrementalAlterConfigsRequest).Resources[0].Configs[0].Op == kmsg.IncrementalAlterConfigOpDelete
			}})
			defer removals.Remove()
			fault := kvorumtest.Fault{Requests: []kmsg.Key{c.key}, Error: c.err}
			if c.err == nil {
				fault.Times, fault.DropRequest, fault.Match = 1, true, func(kmsg.Request) bool { interrupt(); return true }
			}
			injected := cluster.Inject(fault)
			defer injected.Remove()
			var stderr strings.Builder
			run(ctx, []string{"compat", "kafka-reassign-partitions", "--bootstrap-server", cluster.Bootstrap,
				"--execute", "--throttle", "1000", "--reassignment-json-file", plan}, bareShell.vars, strings.NewReader(""), io.Discard, &stderr)
			if injected.Count() == 0 || (removals.Count() > 0) != c.restored {
				t.Errorf("got %d faults and %d throttle removals, want restored=%v\n%s", injected.Count(), removals.Count(), c.restored, &stderr)
			}
		})
	}
}

// TestCompatResetWaitsForNewLeader checks every reset target, each with an OFFSET_NOT_AVAILABLE error that the tool must retry.
func TestCompatResetWaitsForNewLeader(t *testing.T) {
	t.Parallel()
	cluster := kvorumtest.StartCluster(t, 1)
	mustRun(t, cluster.Bootstrap, "topic create orders")
	if r := kvorumReads(t, "a\nb\nc\n", "topic", "produce", "orders", "-b", cluster.Bootstrap); r.code != exit.OK {
		t.Fatalf("produce: %+v", r)
	}
	for _, c := range []struct{ target, want string }{
		{"--to-current", "orders,0,3"},
		{"--shift-by -1", "orders,0,2"},
		{"--to-current", "orders,0,2"},
		{"--shift-by -9", "orders,0,0"},
		{"--to-offset 9", "orders,0,3"},
		{"--to-earliest", "orders,0,0"},
		{"--to-latest", "orders,0,3"},
		{"--by-duration P1D", "orders,0,0"},
		{"--to-datetime 2200-01-01T00:00:00.000", "\nWarn: Partition 0 from topic orders is empty. Falling back to latest known offset.\norders,0,3"},
	} {
		fault := cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.ListOffsets}, Times: 1, Error: kerr.OffsetNotAvailable})
		got := mustRunCompat(t, cluster.Bootstrap, "kafka-consumer-groups --reset-offsets --group g --topic orders --execute --export "+c.target)
		if got != c.want+"\n" || fault.Count() != 1 {
			t.Errorf("%s: got %q after %d faults, want %q", c.target, got, fault.Count(), c.want)
		}
	}
}

func TestCompatDeleteReportsEachUnauthorizedGroup(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t, withAuthorizer, kvorumtest.Property("allow.everyone.if.no.acl.found", "true"))
	mustRun(t, broker, "topic create orders")
	mustRunCompat(t, broker, "kafka-acls --add --allow-principal User:other --operation All --group hidden")
	mustRunCompat(t, broker, "kafka-acls --add --allow-principal User:ANONYMOUS --operation Describe --group visible")
	// This creates the offsets topic, so the broker has also applied the earlier ACLs when it returns.
	mustRunCompat(t, broker, "kafka-consumer-groups --reset-offsets --group mine --topic orders --to-earliest --execute")
	const denied = "could not be deleted due to: org.apache.kafka.common.errors.GroupAuthorizationException: "
	want := "\nError: Deletion of some consumer groups failed:\n* Group 'hidden' " + denied +
		"FindCoordinator request for groupId `CoordinatorKey(idValue='hidden', type=GROUP)` failed due to authorization failure\n" +
		"* Group 'visible' " + denied + "Group authorization failed.\n" +
		"\nThese consumer groups were deleted successfully: 'mine'\n"
	if got := mustRunCompat(t, broker, "kafka-consumer-groups --delete --group hidden --group mine --group visible"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
