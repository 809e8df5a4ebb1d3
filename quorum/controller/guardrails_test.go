package controller

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/guardrail"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// guarded is a cluster whose methods make one request each, fold its records, and return the outcome of its last item.
type guarded struct {
	*cluster
	last Decision
}

type guardedOutcome struct {
	code    int16
	message *string
}

func newGuarded(t *testing.T) *guarded {
	g := &guarded{cluster: newCluster(t, image.MV43IV0, someBrokers(3)...)}
	g.in.Memo = new(Memo)
	return g
}

func (g *guarded) as(user string) *guarded {
	g.in.Caller.Principal = "User:" + user
	return g
}

func (g *guarded) done(d Decision, code int16, message *string) guardedOutcome {
	g.last = d
	g.fold(d.Records...)
	return guardedOutcome{code, message}
}

func (g *guarded) accepts(o guardedOutcome) {
	g.t.Helper()
	wantError(g.t, "request", o.code, o.message, errcode.None, "")
}

func (g *guarded) fails(o guardedOutcome, code errcode.Code, want string) {
	g.t.Helper()
	if errcode.Code(o.code) != code || o.message == nil || !strings.Contains(*o.message, want) {
		wantError(g.t, "request", o.code, o.message, code, want)
	}
}

func (g *guarded) rejects(o guardedOutcome, want string) {
	g.t.Helper()
	g.fails(o, errcode.PolicyViolation, want)
}

func (g *guarded) document(key protocol.Key, subject string, body any) *protocol.DocumentRequest {
	text, err := json.Marshal(body)
	if err != nil {
		g.t.Fatal(err)
	}
	return protocol.NewDocumentRequest(key, subject, text)
}

func (g *guarded) alter(c guardrail.Change) guardedOutcome {
	d, res := AlterGuardrails(g.in, g.document(protocol.KeyAlterGuardrails, c.Subject(), c))
	return g.done(d, res.ErrorCode, res.ErrorMessage)
}

func (g *guarded) rule(name, text string) guardedOutcome {
	r := guardrail.Rule{Name: name}
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		g.t.Fatal(err)
	}
	return g.alter(guardrail.Change{Set: &r})
}

func (g *guarded) create(topics ...kmsg.CreateTopicsRequestTopic) guardedOutcome {
	d, res := CreateTopics(g.in, &kmsg.CreateTopicsRequest{Version: 7, Topics: topics})
	last := res.Topics[len(res.Topics)-1]
	return g.done(d, last.ErrorCode, last.ErrorMessage)
}

func (g *guarded) grow(topic string, total int32) guardedOutcome {
	d, res := CreatePartitions(g.in, &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: total}}})
	return g.done(d, res.Topics[0].ErrorCode, res.Topics[0].ErrorMessage)
}

func (g *guarded) remove(topic kmsg.DeleteTopicsRequestTopic) guardedOutcome {
	d, res := DeleteTopics(g.in, &kmsg.DeleteTopicsRequest{Version: 6, Topics: []kmsg.DeleteTopicsRequestTopic{topic}})
	return g.done(d, res.Topics[0].ErrorCode, res.Topics[0].ErrorMessage)
}

func topicNamed(name string) kmsg.DeleteTopicsRequestTopic {
	return kmsg.DeleteTopicsRequestTopic{Topic: &name}
}

// configure takes changes such as "orders retention.ms=5", "broker:1 log.retention.ms=5" or, to remove a config, "broker: log.retention.ms".
func (g *guarded) configure(changes ...string) guardedOutcome {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	for _, text := range changes {
		name, setting, _ := strings.Cut(text, " ")
		r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name}
		if id, ok := strings.CutPrefix(name, "broker:"); ok {
			r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeBroker, id
		}
		op := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: setting, Op: kmsg.IncrementalAlterConfigOpDelete}
		if key, value, ok := strings.Cut(setting, "="); ok {
			op = kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value}
		}
		r.Configs = append(r.Configs, op)
		req.Resources = append(req.Resources, r)
	}
	d, res := IncrementalAlterConfigs(g.in, req)
	last := res.Resources[len(res.Resources)-1]
	return g.done(d, last.ErrorCode, last.ErrorMessage)
}

func (g *guarded) reassignTo(topic string, replicas ...int32) guardedOutcome {
	d, res := AlterPartitionReassignments(g.in, &kmsg.AlterPartitionAssignmentsRequest{Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
		{Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}}},
	}})
	p := res.Topics[0].Partitions[0]
	return g.done(d, p.ErrorCode, p.ErrorMessage)
}

func (g *guarded) restore(name string, partitions int, replace kafka.TopicID) guardedOutcome {
	t := protocol.RestoredTopic{Name: name, TopicID: randomUUID(g.in.Rand), Replace: replace}
	for range partitions {
		one := []kafka.BrokerID{1}
		t.Partitions = append(t.Partitions, protocol.RestoredPartition{Replicas: one, ISR: one, Directories: make([]kafka.DirectoryID, 1)})
	}
	d, res := RestoreTopic(g.in, g.document(protocol.KeyRestoreTopic, name, t))
	return g.done(d, res.ErrorCode, res.ErrorMessage)
}

func (g *guarded) controllerEntries() (n int) {
	for c := range g.im.Configs() {
		if c.Resource.Type == image.ResourceController {
			n += c.Len()
		}
	}
	return n
}

func TestGuardrailsCheckEveryFormOfCreation(t *testing.T) {
	g := newGuarded(t)
	g.accepts(g.rule("prod", `{"topics":["prod.*"],"except_topics":["prod.tmp*"],"min_replication_factor":2,"max_partitions":4,"description":"see the wiki"}`))
	const replicas = `Guardrail "prod" restricts the replication factor of topic prod.a: requested 1, allowed at least 2 (see the wiki).`
	g.rejects(g.create(newTopic("prod.a", 1, 1)), replicas)
	g.rejects(g.create(newTopic("prod.a", -1, -1)), replicas)
	g.rejects(g.create(assignedTopic("prod.a", []int32{1})), replicas)
	g.rejects(g.restore("prod.a", 1, kafka.ZeroUUID), replicas)
	g.rejects(g.create(newTopic("prod.b", 4, 2), newTopic("prod.tmp", 9, 1), newTopic("dev", 9, 1), newTopic("prod.a", 5, 2)), "requested 5, allowed at most 4")
	if g.im.TopicCount() != 3 || g.controllerEntries() != 1 {
		t.Errorf("got %d topics and %d entries, want the 3 compliant topics and no owners", g.im.TopicCount(), g.controllerEntries())
	}
	g.rejects(g.grow("prod.b", 5), "partition count of topic prod.b")

	d, res := CreateTopics(g.in, &kmsg.CreateTopicsRequest{ValidateOnly: true, Topics: []kmsg.CreateTopicsRequestTopic{newTopic("prod.a", 1, 1)}})
	g.rejects(g.done(d, res.Topics[0].ErrorCode, res.Topics[0].ErrorMessage), replicas)
	if len(d.Violations) > 0 {
		t.Errorf("a validation was counted: %+v", d.Violations)
	}
}

func TestGuardrailInWarnModeAcceptsAndCounts(t *testing.T) {
	g := newGuarded(t)
	g.accepts(g.rule("soft", `{"mode":"warn","min_replication_factor":2}`))
	g.accepts(g.rule("hard", `{"max_partitions":1}`))
	g.rejects(g.create(newTopic("a", 1, 1), newTopic("b", 1, 1), newTopic("c", 2, 1)), `"hard"`)
	if v := g.last.Violations; g.im.TopicCount() != 2 || len(v) != 2 || v[0].First.Rule != "soft" || v[0].Count != 2 || v[1].Count != 1 {
		t.Errorf("got %d topics and violations %+v", g.im.TopicCount(), v)
	}
}

func TestGuardrailsAllowChangesTowardCompliance(t *testing.T) {
	g := newGuarded(t)
	g.accepts(g.create(newTopic("old", 1, 1, "retention.ms", "-1", "cleanup.policy", "compact"), assignedTopic("good", []int32{1, 2, 3})))
	g.accepts(g.rule("r", `{"allowed_names":["x*"],"min_replication_factor":3,
		"configs":{"retention.ms":{"min":10,"max":100},"cleanup.policy":{"values":["delete","delete,compact"]}}}`))
	g.accepts(g.configure("old segment.ms=5"))
	g.accepts(g.grow("old", 2))
	g.accepts(g.configure("old retention.ms=500"))
	g.rejects(g.configure("old retention.ms=501"), "requested 501, allowed 10 to 100")
	g.rejects(g.configure("old retention.ms=-1"), "requested -1 (unlimited)")
	g.rejects(g.configure("old retention.ms=9"), "requested 9")
	g.rejects(g.configure("old retention.ms"), "requested 604800000 (cluster default)")
	g.accepts(g.configure("old cleanup.policy=compact,delete"))
	g.rejects(g.configure("old cleanup.policy=compact"), "allowed delete or compact,delete")

	d, res := AlterConfigs(g.in, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "old"},
	}})
	g.rejects(g.done(d, res.Resources[0].ErrorCode, res.Resources[0].ErrorMessage), "retention.ms of topic old")

	g.rejects(g.reassignTo("good", 1, 2), "requested 2, allowed at least 3")
	g.accepts(g.reassignTo("old", 1, 2, 3))
	g.accepts(g.reassignTo("old")) // a cancellation
	g.accepts(g.reassignTo("old", 1, 2))
}

func TestGuardrailsCheckInheritedDefaults(t *testing.T) {
	g := newGuarded(t)
	g.accepts(g.rule("isr", `{"topics":["prod.*"],"min_insync_replicas":2}`))
	g.rejects(g.create(newTopic("prod.a", 1, 2)), "min.insync.replicas of topic prod.a: requested 1 (cluster default), allowed at least 2")
	g.accepts(g.configure("broker: min.insync.replicas=2"))
	g.accepts(g.create(newTopic("prod.a", 1, 3), newTopic("dev", 1, 1)))
	g.rejects(g.configure("broker: min.insync.replicas=1"), "topic prod.a")
	g.rejects(g.configure("broker: min.insync.replicas"), "topic prod.a")
	g.rejects(g.configure("broker:2 min.insync.replicas=1"), "requested 1 (default of broker 2)")

	// Each of the two changes is allowed alone, in either order.
	g.accepts(g.configure("prod.a min.insync.replicas=2"))
	g.rejects(g.configure("prod.a min.insync.replicas", "broker:2 min.insync.replicas=1"), "default of broker 2")
	g.accepts(g.configure("prod.a min.insync.replicas=2"))
	g.rejects(g.configure("broker:2 min.insync.replicas=1", "prod.a min.insync.replicas"), "default of broker 2")
	g.rejects(g.create(newTopic("prod.b", 1, 3)), "default of broker 2")

	g.accepts(g.rule("local", `{"topics":["dev"],"configs":{"local.retention.ms":{"max":604800000}}}`))
	g.rejects(g.configure("dev retention.ms=-1"), "local.retention.ms of topic dev: requested -1 (unlimited)")
	g.rejects(g.configure("broker: log.retention.ms=-1"), "requested -1 (unlimited, cluster default)")
}

func TestGuardrailsLimitThePartitionsOfAnOwner(t *testing.T) {
	g := newGuarded(t)
	g.accepts(g.as("alice").create(newTopic("before", 8, 1)))
	g.accepts(g.rule("quota", `{"except_principals":["ops"],"max_partitions_per_principal":5}`))
	g.rejects(g.create(newTopic("a", 2, 1), newTopic("b", 2, 1), newTopic("c", 2, 1)), "total partition count of User:alice: requested 6, allowed at most 5")
	g.accepts(g.as("bob").create(newTopic("c", 5, 1)))
	g.accepts(g.grow("a", 3))
	g.rejects(g.grow("a", 4), "of User:alice: requested 6")
	g.accepts(g.as("ops").grow("a", 4))
	g.accepts(g.as("alice").restore("b", 2, g.im.TopicByName("b").ID))
	g.rejects(g.restore("b", 3, g.im.TopicByName("b").ID), "requested 7")
	g.accepts(g.remove(topicNamed("a")))
	g.accepts(g.create(newTopic("d", 1, 1)))
	g.accepts(g.alter(guardrail.Change{Owner: "alice", Topics: []string{"before"}}))
	g.rejects(g.create(newTopic("e", 1, 1)), "requested 12")

	g.accepts(g.alter(guardrail.Change{Delete: "quota"}))
	for _, name := range []string{"before", "b", "c", "d"} {
		g.accepts(g.remove(topicNamed(name)))
	}
	if n := g.controllerEntries(); n != 0 {
		t.Errorf("%d entries remain", n)
	}
}

// TestCachedPartitionTotalsMatchTheTopics compares the limit with a model, over random requests.
func TestCachedPartitionTotalsMatchTheTopics(t *testing.T) {
	const limit = 12
	g, random := newGuarded(t), rand.New(rand.NewPCG(3, 4))
	g.accepts(g.rule("quota", fmt.Sprintf(`{"max_partitions_per_principal":%d}`, limit)))
	owners, totals := map[string]string{}, map[string]int{}
	for range 500 {
		name, user, more := fmt.Sprint("t", random.IntN(12)), fmt.Sprint("u", random.IntN(3)), 1+random.IntN(4)
		var got guardedOutcome
		switch topic := g.as(user).im.TopicByName(name); {
		case topic == nil:
			owners[name], got = user, g.create(newTopic(name, int32(more), 1))
		case random.IntN(2) == 0:
			got = g.grow(name, int32(topic.PartitionCount()+more))
		default:
			more, got = -topic.PartitionCount(), g.remove(topicNamed(name))
		}
		if total := totals[owners[name]] + more; total > limit {
			g.rejects(got, fmt.Sprintf("User:%s: requested %d,", owners[name], total))
		} else {
			g.accepts(got)
			totals[owners[name]] = total
		}
	}
}

func TestDeletionProtection(t *testing.T) {
	g := newGuarded(t)
	g.accepts(g.create(newTopic("a", 1, 1), newTopic(kafka.OffsetsTopic, 1, 1)))
	g.accepts(g.rule("keep", `{"protect_deletion":true,"except_principals":["User:ops"]}`))
	id := g.im.TopicByName("a").ID
	const protected = `Guardrail "keep" protects topic a from deletion.`
	g.rejects(g.remove(topicNamed("a")), protected)
	g.rejects(g.remove(kmsg.DeleteTopicsRequestTopic{TopicID: id}), protected)
	g.rejects(g.restore("a", 1, id), protected)
	g.rejects(g.remove(topicNamed(kafka.OffsetsTopic)), "from deletion")
	g.accepts(g.as("ops").remove(topicNamed("a")))
}

func TestGuardrailsExemptOnlyTheClustersOwnTopics(t *testing.T) {
	g := newGuarded(t)
	g.in.Settings.Static = map[string]string{"kvorum.audit.topic": "audit"}
	g.accepts(g.rule("strict", `{"allowed_names":["app.*"],"min_replication_factor":3,"configs":{"retention.ms":{"max":5}}}`))
	for _, name := range []string{kafka.OffsetsTopic, kafka.TransactionsTopic, kafka.ShareStateTopic, kafka.RemoteMetadataTopic, "audit"} {
		g.accepts(g.create(newTopic(name, 1, 1)))
	}
	g.accepts(g.configure("audit retention.ms=-1"))
	g.rejects(g.create(newTopic("__mine", 1, 1)), "topic names: requested __mine, allowed app.*")
	g.accepts(g.rule("audit", `{"topics":["audit"],"configs":{"retention.ms":{"min":-1}}}`))
	g.rejects(g.configure("audit retention.ms=5"), `"audit" restricts config retention.ms of topic audit: requested 5, allowed -1 (unlimited)`)

	const enable = "errors.deadletterqueue.group.enable"
	g.accepts(g.create(newTopic("dlq.a", -1, -1, enable, "true", "message.timestamp.type", "CreateTime")))
	g.rejects(g.create(newTopic("other", -1, -1, enable, "true")), "strict")
	g.rejects(g.create(newTopic("dlq.b", 50, -1, enable, "true")), "strict")
	g.rejects(g.create(newTopic("dlq.b", -1, -1, enable, "true", "retention.ms", "-1")), "strict")
	g.in.Caller.Forwarded = true
	g.rejects(g.create(newTopic("dlq.b", -1, -1, enable, "true")), "strict")
	g.accepts(g.configure("broker: errors.deadletterqueue.auto.create.topics.enable=true"))
	g.accepts(g.create(newTopic("dlq.c", -1, -1, enable, "true"))) // The brokers have registered with the features of Apache Kafka.
	g.in.Caller.Forwarded, g.in.Caller.Allowed = false, onlyAllow(grant{opCreate, resourceCluster, kafka.ClusterResource})
	g.rejects(g.create(newTopic("dlq.b", -1, -1, enable, "true")), "strict")
}

func TestAlterGuardrailsErrors(t *testing.T) {
	const text = `{"max_partitions":1}`
	g := newGuarded(t)
	for i := range guardrail.MaxRules {
		g.accepts(g.rule(fmt.Sprint("r", i), text))
	}
	g.fails(g.rule("more", text), errcode.InvalidRequest, "limit of 100")
	if g.accepts(g.rule("r0", text)); len(g.last.Records) > 0 {
		t.Error("an unchanged rule was written")
	}
	g.fails(g.rule("a b", text), errcode.InvalidRequest, "invalid guardrail name")
	g.fails(g.alter(guardrail.Change{Delete: "none"}), errcode.ResourceNotFound, "guardrail none not found")
	g.fails(g.alter(guardrail.Change{Owner: "a", Topics: []string{"none"}}), errcode.UnknownTopicOrPartition, "topic none not found")
	d, res := AlterGuardrails(g.in, g.document(protocol.KeyAlterGuardrails, "", guardrail.Change{Delete: "r0"})) // would not be audited
	g.fails(g.done(d, res.ErrorCode, res.ErrorMessage), errcode.InvalidRequest, "must match its subject")

	g.fold(message(&record.ZkMigrationStateRecord{ZkMigrationState: image.ZkMigration}))
	g.fails(g.rule("r0", text), errcode.InvalidRequest, "Finalize the migration")
}
