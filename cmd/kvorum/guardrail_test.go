package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/clitest"
	"kvorum/cmd/kvorum/internal/exit"
)

// guardrailStep is a command, the user that runs it on a secured cluster, and its expected outcome. In want, any run of spaces matches any other.
type guardrailStep struct {
	user, words string
	code        int
	want        string
}

func runGuardrailSteps(t *testing.T, broker string, steps []guardrailStep) {
	t.Helper()
	for _, s := range steps {
		args := append(strings.Fields(s.words), "-b", broker)
		if s.user != "" {
			args = append(args, "-X", "user="+s.user, "-X", "pass=env:PASSWORD", "-X", "sasl.mechanism=plain")
		}
		r := passwordShell.kvorumReads(t, "a record\n", args...)
		if got := strings.Join(strings.Fields(r.stdout+r.stderr), " "); r.code != s.code || !strings.Contains(got, s.want) {
			t.Errorf("%s, as %q: got %+v, want exit status %d and %q", s.words, s.user, r, s.code, s.want)
		}
	}
}

// TestGuardrailsOnASecuredCluster checks that guardrails apply to each principal, and that rules and owners survive a restart and a backup.
func TestGuardrailsOnASecuredCluster(t *testing.T) {
	t.Parallel()
	metrics, audit, backup := freeAddress(t), filepath.Join(t.TempDir(), "audit.log"), filepath.Join(t.TempDir(), "backup")
	cluster := kvorumtest.StartCluster(t, 1, saslClients(t, "PLAIN", []string{"alice", "bob"},
		withAuthorizer, kvorumtest.Property("super.users", "User:ANONYMOUS;User:ops"),
		kvorumtest.Property("kvorum.metrics.listener", metrics), kvorumtest.Property("kvorum.audit.file", audit))...)
	runGuardrailSteps(t, cluster.Bootstrap, []guardrailStep{
		{"ops", "acl create --allow User:alice --allow User:bob --operation all topic:* group:*", exit.OK, "created"},
		{"ops", "guardrail list", exit.OK, "no guardrails found"},
		{"alice", "topic create legacy --partitions 3", exit.OK, "created"},
		{"alice", "guardrail set mine --max-partitions 9", exit.Failure, "lacks an ACL"},
		{"alice", "guardrail list", exit.Failure, "lacks an ACL"},
		{"ops", "guardrail set small --max-partitions 2 --dry-run", exit.OK, "legacy - small partition count 3 at most 2"},
		{"ops", "guardrail check small", exit.Failure, "guardrail small not found"},
		{"ops", "guardrail set small --max-partitions 2 --mode warn", exit.OK, "small: created warning: guardrail small has 1 existing violation"},
		{"ops", "guardrail set teams --except-principal ops --allow-name {user}.* --max-partitions-per-principal 4", exit.OK, "teams: created"},
		{"ops", "guardrail set keep --topics alice.* --protect-deletion --allow-config retention.ms=..604800000", exit.OK, "keep: created"},

		{"bob", "topic create alice.a", exit.Failure, `Guardrail "teams" restricts topic names: requested alice.a, allowed bob.*`},
		{"alice", "topic create alice.a --partitions 3", exit.OK, "created"},
		{"alice", "topic create alice.b --partitions 2 --dry-run", exit.Failure, "of User:alice: requested 5, allowed at most 4"},
		{"alice", "topic config set alice.a retention.ms=-1", exit.Failure, "requested -1 (unlimited), allowed at most 604800000"},
		{"ops", "cluster config set log.retention.ms=-1", exit.Failure, "retention.ms of topic alice.a"},
		{"alice", "topic delete alice.a --dry-run", exit.Failure, `Guardrail "keep" protects topic alice.a from deletion`},
		{"alice", "topic delete alice.a", exit.Failure, `Guardrail "keep" protects topic alice.a from deletion`},
		{"ops", "topic delete alice.a", exit.Failure, "protects topic"},
		{"alice", "topic produce alice.a", exit.OK, ""},
		{"alice", "topic consume alice.a -g readers -n 1", exit.OK, "a record"}, // creates __consumer_offsets
		{"ops", "guardrail check", exit.Unhealthy, "alice.a User:alice small partition count 3 at most 2"},
		{"ops", "guardrail check teams", exit.OK, "teams enforce 2 0 1"},
		{"ops", "guardrail set small --mode enforce", exit.OK, "small: changed"},
		{"bob", "topic create bob.a --partitions 3", exit.Failure, `"small"`},
		{"ops", "quorum backup " + backup, exit.OK, ""},
	})
	_, scraped := fetched(t, "http://"+metrics+"/metrics")
	for _, want := range []string{`{guardrail="small",mode="warn"} 1`, `{guardrail="small",mode="enforce"} 1`, `{guardrail="teams",mode="enforce"} 1`} {
		if !strings.Contains(scraped, "kvorum_controller_guardrail_violations_total"+want+"\n") {
			t.Errorf("the metrics lack %s", want)
		}
	}

	cluster.Stop(1)
	if events, err := os.ReadFile(audit); err != nil || strings.Count(string(events), `"type":"guardrail"`) != 4 {
		t.Errorf("want 4 guardrail changes in the audit log, got %v\n%s", err, events)
	}
	if err := cluster.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	runGuardrailSteps(t, cluster.Bootstrap, []guardrailStep{
		{"alice", "topic create alice.b --partitions 2", exit.Failure, "requested 5, allowed at most 4"},
		{"ops", "guardrail set-owner alice legacy", exit.OK, "legacy: owned by alice"},
		{"ops", "guardrail describe teams", exit.OK, "User:alice 6 4"},
		{"ops", "guardrail delete keep", exit.OK, "keep: deleted"},
		{"alice", "topic delete alice.a", exit.OK, "deleted"},
	})

	// The backup is a snapshot of the metadata. Its topics are restored although they violate its guardrails.
	runGuardrailSteps(t, kvorumtest.Start(t), []guardrailStep{
		{"", "quorum restore " + backup + " --only topics,guardrails", exit.OK, "guardrails teams restored"},
		{"", "guardrail describe teams", exit.OK, "User:alice 3 4"},
		{"", "quorum restore " + backup + " --only guardrails", exit.OK, "guardrails teams same"},
	})
}

// TestGuardrailsApplyToAutomaticCreation checks that the controller sees the client's principal even if the cluster has no authorizer.
func TestGuardrailsApplyToAutomaticCreation(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t, saslClients(t, "PLAIN", []string{"alice"})...)
	runGuardrailSteps(t, broker, []guardrailStep{{"ops", "guardrail set teams --principal alice --allow-name {user}.*", exit.OK, "created"}})
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.SASL(plain.Auth{User: "alice", Pass: "secret"}.AsMechanism()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	req := &kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new("alice.a")}, {Topic: new("bob.a")}}}
	for created := false; !created; time.Sleep(pollInterval) { // Both topics are in one CreateTopics request, so the second is decided when the first exists.
		resp, err := req.RequestWith(t.Context(), client.SeedBrokers()[0])
		if err != nil {
			t.Fatal(err)
		}
		for _, topic := range resp.Topics {
			created = created || *topic.Topic == "alice.a" && topic.ErrorCode == 0
		}
	}
	runGuardrailSteps(t, broker, []guardrailStep{
		{"ops", "topic describe bob.a", exit.Failure, "does not exist"},
		{"ops", "guardrail check", exit.OK, "teams enforce 1 0 0"},
	})
}

// TestApplyGuardrails checks the order of guardrail and topic changes in one run, and that an export can be applied to an empty cluster.
func TestApplyGuardrails(t *testing.T) {
	t.Parallel()
	broker, dir := kvorumtest.Start(t), t.TempDir()
	file := func(name, text string) string {
		clitest.WriteFile(t, filepath.Join(dir, name), text)
		return " -f " + filepath.Join(dir, name)
	}
	first := file("1.yaml", "topics: {old: {partitions: 3}}\nguardrails:\n  small: {max_partitions: 2}\n  keep: {protect_deletion: true}\n")
	runGuardrailSteps(t, broker, []guardrailStep{
		{"", "diff" + first, exit.Failure, "+ guardrail small mode: enforce max_partitions: 2"},
		{"", "apply --dry-run" + first, exit.OK, `warning: Guardrail "small" restricts the partition count of topic old: requested 3, allowed at most 2.`},
		{"", "apply" + first, exit.OK, "warning: guardrail small has 1 existing violation"},
		{"", "diff" + first, exit.OK, "nothing to change"},
		{"", "diff" + file("2.yaml", "topics: {new: {partitions: 3}}"), exit.Unhealthy, `2.yaml:1: create topic new: Guardrail "small"`},
		{"", "apply" + file("3.yaml", "topics: {new: {}, old: {delete: true}}"), exit.Failure, `Guardrail "keep" protects topic old`},
		{"", "apply" + file("tighter.yaml", "topics: {new: {partitions: 2}}\nguardrails: {small: {max_partitions: 1}}"), exit.Failure, "allowed at most 1"},
		{"", "diff" + first, exit.OK, "nothing to change"},
		{"", "diff" + file("too-little.yaml", "topics: {new: {partitions: 9}}\nguardrails: {small: {max_partitions: 8}}"), exit.Unhealthy, "allowed at most 8"},
		{"", "topic describe new", exit.Failure, "does not exist"},
	})
	exported := file("export.yaml", mustRun(t, broker, "export"))
	runGuardrailSteps(t, kvorumtest.Start(t), []guardrailStep{
		{"", "apply" + exported, exit.OK, "3 to create"},
		{"", "diff" + exported, exit.OK, "nothing to change"},
	})
	relaxed := file("4.yaml", "owns: {guardrails: ['*']}\ntopics: {new: {partitions: 3}, old: {delete: true}}\nguardrails: {small: {max_partitions: 3}}")
	runGuardrailSteps(t, broker, []guardrailStep{
		{"", "apply" + relaxed, exit.Failure, "protects topic old"},
		{"", "apply --prune" + relaxed, exit.OK, "~ guardrail small max_partitions: 2 -> 3 - guardrail keep"},
		{"", "diff --prune" + relaxed, exit.OK, "nothing to change"},
		{"", "apply" + file("5.yaml", "topics: {new: {delete: true}}\nguardrails: {keep: {protect_deletion: true}}"), exit.Failure,
			`5.yaml:1: delete topic new: Guardrail "keep" protects`},
		{"", "topic describe new", exit.OK, ""},
		{"", "guardrail delete small", exit.OK, "deleted"},
	})
	if got := mustRun(t, broker, "export"); strings.Contains(got, "guardrail") {
		t.Errorf("the export of a cluster without guardrails mentions them:\n%s", got)
	}
}

// TestDiffReportsALowerReplicationFactor checks a change for which Kafka's protocol has no validate-only request.
func TestDiffReportsALowerReplicationFactor(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "topics.yaml")
	clitest.WriteFile(t, file, "topics: {orders: {replicas: 1}}")
	runGuardrailSteps(t, kvorumtest.StartCluster(t, 2).Bootstrap, []guardrailStep{
		{"", "topic create orders --replicas 2", exit.OK, "created"},
		{"", "guardrail set durable --min-replication-factor 2", exit.OK, "created"},
		{"", "diff -f " + file, exit.Unhealthy, `change topic orders: Guardrail "durable" restricts the replication factor`},
	})
}

// TestGuardrailsLetShareGroupsCreateTheirTopics checks that a broker creates the share state topic and a dead-letter topic, which both violate a rule.
func TestGuardrailsLetShareGroupsCreateTheirTopics(t *testing.T) {
	t.Parallel()
	broker := kvorumtest.Start(t, kvorumtest.Topics(kvorumtest.Topic{Name: "jobs", Records: []*kgo.Record{{Value: []byte("poison")}}}),
		kvorumtest.Property("errors.deadletterqueue.auto.create.topics.enable", "true"))
	prints(t, exit.OK, "strict: created", strings.Fields("guardrail set strict --except-topics jobs --allow-name app.* --min-replication-factor 3 -b "+broker)...)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	reader, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumeTopics("dlq.jobs"), kgo.MetadataMinAge(100*time.Millisecond), kgo.MetadataMaxAge(time.Second))
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	group := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")}, {Name: "errors.deadletterqueue.topic.name", Value: new("dlq.jobs")},
		}}
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{group}}
	if resp, err := req.RequestWith(ctx, reader); err != nil || resp.Resources[0].ErrorCode != 0 {
		t.Fatalf("configure the group: %+v, %v", resp, err)
	}
	worker, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumeTopics("jobs"), kgo.ShareGroup("workers"))
	if err != nil {
		t.Fatal(err)
	}
	defer worker.Close()
	first := func(c *kgo.Client, what string) *kgo.Record {
		for ctx.Err() == nil {
			if records := c.PollFetches(ctx).Records(); len(records) > 0 {
				return records[0]
			}
		}
		t.Fatalf("timed out waiting for %s", what)
		return nil
	}
	first(worker, "the job").Ack(kgo.AckReject)
	if err := worker.FlushAcks(ctx); err != nil {
		t.Fatal(err)
	}
	first(reader, "the dead letter")
	runGuardrailSteps(t, broker, []guardrailStep{{"", "topic create dlq.mine --topic-config errors.deadletterqueue.group.enable=true", exit.Failure, `"strict"`}})
}
