package kvorumtest_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kvorum/admin/mirrors"
	"kvorum/broker/kvorumtest"
	"kvorum/protocol/mirror"
)

// clusters is shared by subtests, each of which has its own mirror, topics and groups.
type clusters struct{ source, destination *side }

func (c clusters) settings(topics, groups string) mirror.Settings {
	return mirror.Settings{Source: []string{c.source.Bootstrap}, Topics: topics, Groups: groups}
}

func TestCoordinator(t *testing.T) {
	t.Parallel()
	c := clusters{startSource(t), startDestination(t, 2)}
	for name, test := range map[string]func(*testing.T){
		"follows topics and partitions":           c.followsTopics,
		"reserves the names of its topics":        c.reservesNames,
		"follows configs":                         c.followsConfigs,
		"reports deleted and recreated topics":    c.reportsDeletion,
		"copies offsets":                          c.copiesOffsets,
		"leaves groups with members alone":        c.skipsActiveGroups,
		"copies no offset of an open transaction": c.copiesStableOffsets,
		"copies ACLs as literals":                 c.copiesACLs,
		"reports missing permissions":             c.reportsPermissions,
		"measures the source":                     c.measuresSource,
		"rejects invalid requests":                c.rejectsRequests,
		"reports a failure and recovers":          c.recovers,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

func (c clusters) followsTopics(t *testing.T) {
	for _, name := range []string{"shop-orders", "shop-taken", "shop-excluded", "other-shop-orders"} {
		c.source.createTopic(t, name, 2)
	}
	c.destination.createTopic(t, "shop-taken", 1)
	c.source.commit(t, "creates-the-offsets-topic", "shop-taken", 0)
	settings := c.settings("shop-.*|__.*", "")
	settings.ExcludeTopics = ".*-excluded"
	m := c.destination.createMirror(t, "shop", settings, as("ops"))
	eventually(t, "the first pass", func() bool { return m.describe().Topic("shop-orders") != nil })

	c.source.createTopic(t, "shop-payments", 1)
	must(c.source.adm.UpdatePartitions(t.Context(), 3, "shop-orders"))
	c.source.produce(t, "shop-orders", 4, 1)
	result := m.request(mirror.SyncRequest{Topics: []string{"shop-orders"}})
	equal(t, "ends", result.Ends, "[{shop-orders 0 4 4} {shop-orders 1 0 0} {shop-orders 2 0 0}]")
	equal(t, "findings", kinds(result.Status.Findings), "[topic-exists:shop-taken]")
	equal(t, "topics", mirrors.Names(m.describe().TopicStatuses), "[shop-orders shop-payments]")
	equal(t, "partitions", len(m.describe().Topic("shop-orders").Partitions), "3")

	m.alter(mirror.Change{Action: mirror.Failover})
	c.source.createTopic(t, "shop-late", 1)
	equal(t, "findings after the failover", m.sync().Findings, "[]")
	equal(t, "topics after the failover", mirrors.Names(m.describe().TopicStatuses), "[shop-orders shop-payments]")
}

func (c clusters) reservesNames(t *testing.T) {
	settings := c.settings("early-.*", "")
	settings.ExcludeTopics = "early-local"
	m := c.destination.createMirror(t, "early", settings, as("ops"))
	use := func(names ...string) bool {
		req := &kmsg.MetadataRequest{AllowAutoTopicCreation: true}
		for _, name := range names {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
		return slices.ContainsFunc(must(req.RequestWith(t.Context(), c.destination.client)).Topics, func(t kmsg.MetadataResponseTopic) bool {
			return t.ErrorCode == 0
		})
	}
	eventually(t, "the creation of the excluded topic", func() bool { return use("early-orders", "early-local") })
	c.source.createTopic(t, "early-orders", 1)
	equal(t, "findings", m.sync().Findings, "[]")
	equal(t, "topics", mirrors.Names(m.describe().TopicStatuses), "[early-orders]")

	m.alter(mirror.Change{Action: mirror.Failover})
	eventually(t, "the creation of a topic after the failover", func() bool { return use("early-payments") })
}

func (c clusters) followsConfigs(t *testing.T) {
	const topic = "configured"
	c.source.createTopic(t, topic, 1, "compression.type=zstd", "segment.ms=1000", "unclean.leader.election.enable=true")
	m := c.destination.createMirror(t, topic, c.settings(topic, ""), as("ops"))
	m.sync()
	equal(t, "the source's default retention", c.destination.overrides(t, topic), "[compression.type=zstd retention.ms=2592000000]")

	c.destination.setConfig(t, topic, "compression.type", "lz4")
	c.source.setConfig(t, topic, "max.message.bytes", "5000000")
	c.source.setConfig(t, topic, "retention.ms", "60000")
	equal(t, "findings", kinds(m.sync().Findings), "[config-pending:configured]")
	equal(t, "before the confirmation", c.destination.overrides(t, topic), "[compression.type=lz4 max.message.bytes=5000000 retention.ms=2592000000]")

	equal(t, "findings", m.request(mirror.SyncRequest{AcceptConfigs: true}).Status.Findings, "[]")
	equal(t, "after the confirmation", c.destination.overrides(t, topic), "[compression.type=lz4 max.message.bytes=5000000 retention.ms=60000]")

	c.source.setConfig(t, topic, "cleanup.policy", "compact")
	equal(t, "findings", kinds(m.sync().Findings), "[config-pending:configured]")
	equal(t, "findings of the next pass", kinds(m.sync().Findings), "[config-pending:configured]")
	equal(t, "the policy before the confirmation", c.destination.overrides(t, topic)[0], "cleanup.policy=")
	m.request(mirror.SyncRequest{AcceptConfigs: true})
	equal(t, "the policy after the confirmation", c.destination.overrides(t, topic)[0], "cleanup.policy=compact")
}

func (c clusters) reportsDeletion(t *testing.T) {
	const name = "recreated"
	c.source.createTopic(t, name, 1)
	m := c.destination.createMirror(t, name, c.settings(name, name), as("ops"))
	m.sync()
	c.source.deleteTopic(t, name)
	equal(t, "findings", kinds(m.sync().Findings), "[source-deleted:recreated]")

	c.source.createTopic(t, name, 2)
	c.source.commit(t, name, name, 0)
	result := m.request(mirror.SyncRequest{})
	equal(t, "findings", kinds(result.Status.Findings), "[source-recreated:recreated]")
	equal(t, "ends", result.Ends, "[]")
	equal(t, "offset", c.destination.committed(t, name, name), "none")
	equal(t, "partitions", len(m.describe().Topic(name).Partitions), "1")
}

// mirrorRecords mirrors a new topic with 10 records, and the group with the same name.
func (c clusters) mirrorRecords(t *testing.T, name string) *mirrorUnderTest {
	c.source.createTopic(t, name, 1)
	c.source.produce(t, name, 10, 1)
	m := c.destination.createMirror(t, name, c.settings(name, name), as("ops"))
	m.sync()
	c.destination.awaitEnd(t, name, 10)
	return m
}

func (c clusters) copiesOffsets(t *testing.T) {
	const name = "offsets"
	m := c.mirrorRecords(t, name)
	m.alter(mirror.Change{Action: mirror.Pause}) // Only the requested passes run.
	for _, step := range []struct {
		name                string
		source, destination int64
		want, status        string
	}{
		{"first copy", 4, -1, "4 -1 note", "0"},
		{"beyond the mirrored log", 15, -1, "10 -1 note", "1"},
		{"the source moves back", 2, -1, "2 -1 note", "0"},
		{"progress at the destination", 3, 8, "8 7 note", "0 the group is further ahead"},
		{"the source overtakes", 9, -1, "9 -1 note", "0"},
		{"beyond the destination's log", 5, 99, "5 -1 note", "0"},
	} {
		c.source.commit(t, name, name, step.source)
		if step.destination >= 0 {
			c.destination.commit(t, name, name, step.destination)
		}
		g := m.sync().Groups[0]
		skipped, _, _ := strings.Cut(g.Skipped, " in this cluster")
		equal(t, step.name, c.destination.committed(t, name, name), step.want)
		equal(t, step.name, strings.TrimSpace(fmt.Sprint(g.Clamped, " ", skipped)), step.status)
	}

	must(c.destination.adm.DeleteGroup(t.Context(), name))
	m.sync()
	equal(t, "after the offset was lost", c.destination.committed(t, name, name), "5 -1 note")

	m.alter(mirror.Change{Action: mirror.Failover, Topics: []string{name}})
	c.source.commit(t, name, name, 9)
	m.sync()
	equal(t, "after the failover", c.destination.committed(t, name, name), "5 -1 note")
}

func (c clusters) skipsActiveGroups(t *testing.T) {
	const name = "active"
	m := c.mirrorRecords(t, name)
	c.destination.join(t, name, name)
	c.source.commit(t, name, name, 4)
	c.source.join(t, name, name, kgo.SASL(plain.Auth{User: "ops", Pass: "top-secret"}.AsMechanism()))
	equal(t, "groups", m.sync().Groups, "[{active [active] true 0 the group has members in this cluster false}]")
	equal(t, "offset", c.destination.committed(t, name, name), "none")
}

func (c clusters) copiesStableOffsets(t *testing.T) {
	const name = "stable"
	m, ctx := c.mirrorRecords(t, name), t.Context()
	c.source.commit(t, name, name, 2)
	m.sync()

	init := kmsg.NewPtrInitProducerIDRequest()
	init.TransactionalID, init.TransactionTimeoutMillis = new(name), 600_000
	producer := must(init.RequestWith(ctx, c.source.client))
	check(t, kerr.ErrorForCode(producer.ErrorCode))
	add := &kmsg.AddOffsetsToTxnRequest{TransactionalID: name, ProducerID: producer.ProducerID, ProducerEpoch: producer.ProducerEpoch, Group: name}
	check(t, kerr.ErrorForCode(must(add.RequestWith(ctx, c.source.client)).ErrorCode))
	commit := &kmsg.TxnOffsetCommitRequest{
		TransactionalID: name, ProducerID: producer.ProducerID, ProducerEpoch: producer.ProducerEpoch, Group: name, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: name, TopicID: must(c.source.adm.ListTopics(ctx, name))[name].ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 6}},
		}},
	}
	check(t, kerr.ErrorForCode(must(commit.RequestWith(ctx, c.source.client)).Topics[0].Partitions[0].ErrorCode))
	g := m.sync().Groups[0]
	equal(t, "unread", g.Unread, "true")
	equal(t, "skipped", g.Skipped, "an open transaction at the source has offsets of the group")
	equal(t, "during the transaction", c.destination.committed(t, name, name), "2 -1 note")

	end := &kmsg.EndTxnRequest{TransactionalID: name, ProducerID: producer.ProducerID, ProducerEpoch: producer.ProducerEpoch, Commit: true}
	check(t, kerr.ErrorForCode(must(end.RequestWith(ctx, c.source.client)).ErrorCode))
	eventually(t, "the commit", func() bool { return m.sync().Groups[0].Skipped == "" })
	equal(t, "after the transaction", c.destination.committed(t, name, name), "6 -1 ")
}

func (c clusters) copiesACLs(t *testing.T) {
	const name = "acl-orders"
	c.source.createTopic(t, name, 1)
	c.source.commit(t, name, name, 0)
	literal, prefixed := kadm.ACLPatternLiteral, kadm.ACLPatternPrefixed
	c.source.createACLs(t, kadm.NewACLs().Allow("User:app").Topics("acl-").Groups("acl-").Operations(kadm.OpRead).ResourcePatternType(prefixed))
	c.source.createACLs(t, kadm.NewACLs().Deny("User:bob").Topics("*").Operations(kadm.OpAll).ResourcePatternType(literal))
	c.source.createACLs(t, kadm.NewACLs().Deny("User:*").Topics(name).Operations(kadm.OpWrite).ResourcePatternType(literal))
	settings := c.settings(name, name)
	settings.ACLs = true
	m := c.destination.createMirror(t, name, settings, as("ops"))
	equal(t, "findings", m.sync().Findings, "[]")

	var got []string
	all := kadm.NewACLs().AnyResource().Allow().AllowHosts().Deny().DenyHosts().Operations().ResourcePatternType(kadm.ACLPatternAny)
	for _, result := range must(c.destination.adm.DescribeACLs(t.Context(), all)) {
		for _, a := range result.Described {
			got = append(got, fmt.Sprint(a.Permission, " ", a.Principal, " ", a.Operation, " ", a.Pattern, " ", a.Type, " ", a.Name))
		}
	}
	slices.Sort(got)
	equal(t, "ACLs", strings.Join(got, "; "),
		"ALLOW User:app READ LITERAL GROUP acl-orders; ALLOW User:app READ LITERAL TOPIC acl-orders; DENY User:bob ALL LITERAL TOPIC acl-orders")

	must(c.source.adm.DeleteACLs(t.Context(), kadm.NewACLs().Allow("User:app").AllowHosts().Topics("acl-").Operations().ResourcePatternType(prefixed)))
	equal(t, "findings after a revocation", kinds(m.sync().Findings), "[]")
	allowed := kadm.NewACLs().Topics("acl-orders").Allow().AllowHosts().Operations().ResourcePatternType(kadm.ACLPatternLiteral)
	eventually(t, "the deletion of the copy", func() bool { return len(must(c.destination.adm.DescribeACLs(t.Context(), allowed))[0].Described) == 0 })
}

func (c clusters) reportsPermissions(t *testing.T) {
	ctx := t.Context()
	allow := func(topic string, operations ...kadm.ACLOperation) *kadm.ACLBuilder {
		return kadm.NewACLs().Allow("User:reader").AllowHosts("*").Topics(topic).Operations(operations...).ResourcePatternType(kadm.ACLPatternLiteral)
	}
	for _, name := range []string{"p-hidden", "p-unreadable", "p-configs", "p-allowed"} {
		c.source.createTopic(t, name, 1)
	}
	c.source.createACLs(t, allow("p-unreadable", kadm.OpDescribe, kadm.OpDescribeConfigs))
	c.source.createACLs(t, allow("p-configs", kadm.OpRead))
	c.source.createACLs(t, allow("p-allowed", kadm.OpRead, kadm.OpDescribeConfigs))
	c.source.produce(t, "p-allowed", 10, 1000)

	settings := c.settings("p-hidden|p-.*", ".*")
	settings.ACLs = true
	p := must(mirrors.Preflight(ctx, c.destination.admin, "permissions", settings, as("reader")))
	equal(t, "preflight", kinds(p.Findings),
		"[missing-permission: missing-permission: missing-permission:p-configs missing-permission:p-hidden missing-permission:p-unreadable]")
	if allowed := p.Topics[0]; !allowed.Estimated || allowed.Records != 10 || allowed.Bytes < 10_000 || allowed.Bytes > 11_000 {
		t.Errorf("got %+v, want an estimate for 10 records of 1000 bytes", allowed)
	}

	m := c.destination.createMirror(t, "permissions", c.settings("p-configs|p-allowed", "secret-group"), as("reader"))
	equal(t, "findings", kinds(m.sync().Findings), "[missing-permission: missing-permission:p-configs]")
	equal(t, "topics", mirrors.Names(m.describe().TopicStatuses), "[p-allowed]")
	must(c.source.adm.DeleteACLs(ctx, allow("p-allowed", kadm.OpRead, kadm.OpDescribeConfigs)))
	equal(t, "a hidden topic is not deleted", kinds(m.sync().Findings), "[missing-permission: missing-permission:p-allowed missing-permission:p-configs]")
}

func (c clusters) measuresSource(t *testing.T) {
	const name = "measured"
	c.source.createTopic(t, name, 2)
	c.source.produce(t, name, 40, 100_000)
	c.source.commit(t, name, name, 1)
	p := must(mirrors.Preflight(t.Context(), c.destination.admin, name, c.settings(name, ".*"), as("ops")))
	if topic := p.Topics[0]; topic.Records != 40 || topic.Bytes/100_000 != 40 || topic.Estimated || topic.Partitions != 2 {
		t.Errorf("got %+v, want the exact size of 40 records of 100,000 bytes", topic)
	}
	if p.SourceClusterID == "" || p.Groups != 1 || p.BytesPerSecond <= 0 || len(p.Findings) > 0 {
		t.Errorf("got %+v, want a cluster ID, one group, a fetch rate and no finding", p)
	}
}

func (c clusters) rejectsRequests(t *testing.T) {
	ctx, settings := t.Context(), c.settings("nothing", "")
	m := c.destination.createMirror(t, "requests", settings, as("ops"))
	elsewhere := settings
	elsewhere.Source = []string{c.destination.Bootstrap}
	for want, req := range map[string]mirror.PreflightRequest{
		"apply only to its current source": {Settings: elsewhere},
		"cannot mirror itself":             {Settings: elsewhere, Credentials: mirror.Credentials{}},
		"Invalid topic pattern":            {Settings: c.settings("(", "")},
		"do not read stores":               {Settings: settings, Credentials: mirror.Credentials{"ssl.truststore.location": "ca.pem"}},
		"security.protocol":                {Settings: settings, Credentials: mirror.Credentials{}},
		"with PLAIN":                       {Settings: settings, Credentials: as("unknown")},
	} {
		if _, err := mirrors.Preflight(ctx, c.destination.admin, m.name, req.Settings, req.Credentials); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
	must(mirrors.Preflight(ctx, c.destination.admin, m.name, settings, nil))

	described := m.describe()
	if _, err := described.SyncNow(ctx, c.destination.admin, mirror.SyncRequest{Mirror: m.name, Topics: []string{"typo"}}); !errors.Is(err,
		kerr.UnknownTopicOrPartition) {
		t.Errorf("got error %v for an unknown topic", err)
	}
	described.Coordinator = 3 - described.Coordinator
	if _, err := described.SyncNow(ctx, c.destination.admin, mirror.SyncRequest{Mirror: m.name}); !errors.Is(err, kerr.NotCoordinator) {
		t.Errorf("got error %v from the other broker", err)
	}
}

func (c clusters) recovers(t *testing.T) {
	const name = "recovering"
	c.source.createTopic(t, name, 1)
	fault := c.source.Inject(kvorumtest.Fault{Error: kerr.UnknownServerError, Match: func(r kmsg.Request) bool {
		req, ok := r.(*kmsg.DescribeConfigsRequest)
		return ok && req.Resources[0].ResourceName == name
	}})
	settings := c.settings(name, "")
	m := c.destination.createMirror(t, name, settings, as("unknown"))
	failsWith := func(text string) func() bool {
		return func() bool { s := m.describe().Sync; return s != nil && strings.Contains(s.Error, text) }
	}
	eventually(t, "the authentication error", failsWith("authenticate"))
	m.alter(mirror.Change{Action: mirror.Update, Settings: &settings, Credentials: as("ops")})
	eventually(t, "the config error", failsWith("read the configs of source topic recovering"))
	equal(t, "topics without configs", m.describe().TopicStatuses, "[]")
	fault.Remove()
	if s := m.sync(); s.SucceededMs == 0 || s.ErrorMs != 0 || m.describe().Topic(name) == nil {
		t.Errorf("got status %+v, want a success and the topic", s)
	}
}

func TestAnotherBrokerTakesOver(t *testing.T) {
	t.Parallel()
	c := clusters{startSource(t), startDestination(t, 2)}
	var m *mirrorUnderTest
	for i := 0; m == nil || m.describe().Coordinator != 2; i++ { // Broker 1 is also the controller.
		name := fmt.Sprint("m", i)
		m = c.destination.createMirror(t, name, c.settings(name, ""), as("ops"))
	}
	m.sync()
	c.destination.Stop(2)
	c.source.createTopic(t, m.name, 1)
	eventually(t, "the new coordinator to create the topic", func() bool { return m.describe().Topic(m.name) != nil })
}

// The retention is the shortest possible, which makes an offset due for a refresh after 3 seconds.
func TestOffsetsOfAPausedMirrorAreCommittedAgain(t *testing.T) {
	t.Parallel()
	const name = "idle"
	c := clusters{startSource(t), startDestination(t, 1, kvorumtest.Property("offsets.retention.minutes", "1"))}
	m := c.mirrorRecords(t, name)
	c.source.commit(t, name, name, 4)
	m.alter(mirror.Change{Action: mirror.Pause})
	m.sync()
	c.source.Stop(1)
	commits := func() (total int64) {
		must(c.destination.adm.ListEndOffsets(t.Context(), "__consumer_offsets")).Each(func(o kadm.ListedOffset) { total += o.Offset })
		return total
	}
	copied := commits()
	eventually(t, "another commit", func() bool { return commits() > copied })
	equal(t, "offset", c.destination.committed(t, name, name), "4 -1 note")
}
