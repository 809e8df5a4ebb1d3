package kvorumtest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/mirrors"
	"kvorum/broker/kvorumtest"
	"kvorum/protocol/mirror"
)

// setShareStart sets a share group's start offset in partition 0.
func (s *side) setShareStart(t testing.TB, group, topic string, offset int64) {
	t.Helper()
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}},
	}}}
	eventually(t, "the start offset of "+group, func() bool {
		resp, err := req.RequestWith(t.Context(), s.client)
		return err == nil && resp.ErrorCode == 0 && resp.Topics[0].Partitions[0].ErrorCode == 0
	})
}

func (s *side) shareStart(t testing.TB, group string) int64 {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	if topics := must(req.RequestWith(t.Context(), s.client)).Groups[0].Topics; len(topics) > 0 {
		return topics[0].Partitions[0].StartOffset
	}
	return -1
}

// setGroupConfig deletes the config if value is empty.
func (s *side) setGroupConfig(t testing.TB, group, name, value string) {
	t.Helper()
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value}
	if value == "" {
		change.Op = kmsg.IncrementalAlterConfigOpDelete
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change},
	}}}
	check(t, kerr.ErrorForCode(must(req.RequestWith(t.Context(), s.client)).Resources[0].ErrorCode))
}

func (s *side) groupConfigs(t testing.TB, group string) (set []string) {
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}}}
	for _, c := range must(req.RequestWith(t.Context(), s.client)).Resources[0].Configs {
		if c.Source == kmsg.ConfigSourceGroupConfig {
			set = append(set, c.Name+"="+*c.Value)
		}
	}
	return set
}

// groupACLs returns the principals of the literal ALLOW ACLs on a group.
func (s *side) groupACLs(t testing.TB, group string) (principals []string) {
	filter := kadm.NewACLs().Groups(group).Allow().AllowHosts().Operations().ResourcePatternType(kadm.ACLPatternLiteral)
	for _, a := range must(s.adm.DescribeACLs(t.Context(), filter))[0].Described {
		principals = append(principals, a.Principal)
	}
	return slices.Sorted(slices.Values(principals))
}

func (s *side) allowGroups(t testing.TB, principal, name string, pattern kadm.ACLPattern) {
	s.createACLs(t, kadm.NewACLs().Allow(principal).Groups(name).Operations(kadm.OpRead).ResourcePatternType(pattern))
}

func contains(t testing.TB, got any, want ...string) {
	t.Helper()
	for _, text := range want {
		if !strings.Contains(fmt.Sprint(got), text) {
			t.Errorf("got %v, want %q in it", got, text)
		}
	}
}

// mirrorGroups is like mirrorRecords, for all groups whose names start with the topic's name, and with ACLs.
func (c clusters) mirrorGroups(t *testing.T, name, followLogStart string) *mirrorUnderTest {
	m, settings := c.mirrorRecords(t, name), c.settings(name, name+".*")
	settings.ACLs, settings.FollowLogStart = true, followLogStart
	m.alter(mirror.Change{Action: mirror.Update, Settings: &settings})
	return m
}

func TestGroups(t *testing.T) {
	t.Parallel()
	c := clusters{startSource(t), startDestination(t, 1)}
	for name, test := range map[string]func(*testing.T){
		"copies share groups and configs":            c.copiesShareGroups,
		"reports configs that it may not read":       c.reportsDeniedConfigs,
		"gives ACLs only to its own groups":          c.ownsGroups,
		"withdraws only its own ACLs":                c.withdrawsACLs,
		"inherits the groups of adopted topics":      c.inheritsGroups,
		"follows the log start offset behind groups": c.followsLogStart,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

func (c clusters) copiesShareGroups(t *testing.T) {
	const name, reset = "jobs", "share.auto.offset.reset"
	m := c.mirrorGroups(t, name, "")
	m.alter(mirror.Change{Action: mirror.Pause})
	c.source.setGroupConfig(t, name, reset, "earliest")
	c.source.setGroupConfig(t, "jobs/unstarted", reset, "earliest")
	for _, offset := range []int64{4, 7, 2} {
		c.source.setShareStart(t, name, name, offset)
		eventually(t, "the copy", func() bool { return m.sync().Groups[0].Skipped == "" })
		equal(t, "start offset", c.destination.shareStart(t, name), fmt.Sprint(offset))
	}
	equal(t, "configs", c.destination.groupConfigs(t, name), "[share.auto.offset.reset=earliest]")
	equal(t, "configs of a group that has never run", c.destination.groupConfigs(t, "jobs/unstarted"), "[share.auto.offset.reset=earliest]")

	c.destination.setGroupConfig(t, name, reset, "latest")
	c.source.setGroupConfig(t, "jobs/unstarted", reset, "")
	equal(t, "findings", m.sync().Findings, "[]")
	equal(t, "an override", c.destination.groupConfigs(t, name), "[share.auto.offset.reset=latest]")
	equal(t, "a deleted config", c.destination.groupConfigs(t, "jobs/unstarted"), "[]")

	c.source.setShareStart(t, name, name, -1)
	c.destination.commit(t, "jobs-taken", name, 1)
	c.source.setShareStart(t, "jobs-taken", name, 3)
	contains(t, m.sync().Groups, "no start offset in jobs-0", "a group of another type")
}

func (c clusters) reportsDeniedConfigs(t *testing.T) {
	const name = "denied"
	c.source.createTopic(t, name, 1)
	c.source.createACLs(t, kadm.NewACLs().Allow("User:reader").Topics(name).Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral))
	c.source.allowGroups(t, "User:reader", name, kadm.ACLPatternPrefixed)
	c.source.commit(t, "denied-classic", name, 0)
	c.source.setShareStart(t, "denied-share", name, -1)
	settings := c.settings(name, "denied.*")
	const want = "[group-configs-not-copied: group-configs-unread:]"
	equal(t, "preflight", kinds(must(mirrors.Preflight(t.Context(), c.destination.admin, name, settings, as("reader"))).Findings), want)
	m := c.destination.createMirror(t, name, settings, as("reader"))
	eventually(t, "the copy", func() bool { return m.sync().OffsetsMs > 0 })
	status := m.sync()
	equal(t, "findings", kinds(status.Findings), want)
	equal(t, "an unset start offset in an empty partition", c.destination.shareStart(t, "denied-share"), "0")
	equal(t, "the classic group", status.Groups[0].Skipped, "")
	contains(t, status.Groups[1].Skipped, "DESCRIBE_CONFIGS")
}

func (c clusters) ownsGroups(t *testing.T) {
	const name = "pay"
	m := c.mirrorGroups(t, name, "")
	m.alter(mirror.Change{Action: mirror.Pause})
	c.destination.createTopic(t, "salaries", 1)
	c.destination.commit(t, "payroll", "salaries", 0)
	c.destination.commit(t, "pay-audit", name, 1)
	c.source.allowGroups(t, "User:eve", name, kadm.ACLPatternPrefixed)
	c.source.createACLs(t, kadm.NewACLs().Deny("User:bob").Groups("payr").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternPrefixed))
	c.source.setGroupConfig(t, "payroll", "consumer.session.timeout.ms", "50000")
	for _, group := range []string{name, "payroll", "pay-audit"} {
		c.source.commit(t, group, name, 4)
	}
	for range 2 {
		equal(t, "findings", kinds(m.sync().Findings), "[acl-not-copied: group-configs-not-copied:]")
	}
	equal(t, "ACLs", [][]string{c.destination.groupACLs(t, name), c.destination.groupACLs(t, "payroll"), c.destination.groupACLs(t, "pay-audit")},
		"[[User:eve] [] []]")
	equal(t, "offset of the local group", c.destination.committed(t, "pay-audit", name), "1 7 note")
	equal(t, "configs of the local group", c.destination.groupConfigs(t, "payroll"), "[]")
	contains(t, must(mirrors.Preflight(t.Context(), c.destination.admin, name, m.describe().Settings, nil)).NotCopied, `names: "pay-audit", "payroll"`)

	must(c.destination.adm.DeleteGroup(t.Context(), "payroll"))
	must(c.destination.adm.DeleteGroup(t.Context(), "pay-audit"))
	equal(t, "findings after the deletions", m.sync().Findings, "[]")

	c.destination.commit(t, "payroll", "salaries", 0)
	equal(t, "findings after a local application has taken the name", kinds(m.sync().Findings), "[acl-not-copied:]")
	equal(t, "ACLs of that application", c.destination.groupACLs(t, "payroll"), "[]")
	denied := kadm.NewACLs().Groups("payroll").Deny().DenyHosts().Operations().ResourcePatternType(kadm.ACLPatternLiteral)
	equal(t, "DENY ACLs of that application", len(must(c.destination.adm.DescribeACLs(t.Context(), denied))[0].Described), "1")
	c.destination.allowGroups(t, "User:eve", "payroll", kadm.ACLPatternLiteral)

	c.destination.allowGroups(t, "User:local", name, kadm.ACLPatternLiteral)
	must(c.source.adm.DeleteGroup(t.Context(), name))
	equal(t, "findings", kinds(m.sync().Findings), "[group-not-at-source:]")
	equal(t, "ACLs while the copy exists", c.destination.groupACLs(t, name), "[User:eve User:local]")
	must(c.destination.adm.DeleteGroup(t.Context(), name))
	m.sync()
	c.destination.commit(t, name, name, 1)
	c.source.commit(t, name, name, 4)
	m.sync()
	equal(t, "ACLs of a later group with that name", c.destination.groupACLs(t, name), "[User:local]")
}

func (c clusters) withdrawsACLs(t *testing.T) {
	const name, local = "lit", "local-of-lit"
	m := c.mirrorGroups(t, name, "")
	m.alter(mirror.Change{Action: mirror.Pause})
	c.destination.createTopic(t, local, 1)
	want := map[string]string{
		"lit-taken": "[]", "lit-deleted": "[]", "lit-paused": "[]", "lit-departed": "[]",
		"lit-granted": "[User:app]", "lit-moved": "[User:app]", "lit-moved-without-epoch": "[User:app]", "lit-promoted": "[User:app]",
	}
	for group := range want {
		c.source.allowGroups(t, "User:app", group, kadm.ACLPatternLiteral)
		c.source.commit(t, group, name, 4)
	}
	c.source.createACLs(t, kadm.NewACLs().Allow("User:app").Topics(name).TransactionalIDs(name).Operations(kadm.OpWrite).
		ResourcePatternType(kadm.ACLPatternLiteral))
	for group := range want {
		eventually(t, "the ACL of "+group, func() bool { return m.sync().OffsetsMs > 0 && len(c.destination.groupACLs(t, group)) == 1 })
	}
	c.destination.allowGroups(t, "User:app", "lit-granted", kadm.ACLPatternLiteral)
	c.destination.commit(t, "lit-moved", name, 4)
	check(t, c.destination.adm.CommitAllOffsets(t.Context(), "lit-moved-without-epoch", kadm.Offsets{name: {0: {Topic: name, At: 5, LeaderEpoch: -1}}}))
	for _, group := range []string{"lit-taken", "lit-departed", "lit-granted", "lit-moved", "lit-moved-without-epoch"} {
		c.destination.commit(t, group, local, 0)
	}
	must(c.source.adm.DeleteGroups(t.Context(), "lit-deleted", "lit-departed", "lit-moved-without-epoch"))
	must(c.destination.adm.DeleteGroup(t.Context(), "lit-deleted"))
	contains(t, m.sync().Findings, `own topics: "lit-moved"`, `own topics: "lit-moved-without-epoch"`, `no offsets at the source: "lit-deleted"`)

	c.destination.commit(t, "lit-paused", local, 0)
	eventually(t, "the withdrawal without a pass", func() bool { return len(c.destination.groupACLs(t, "lit-paused")) == 0 })

	// A migrated application can delete and recreate its topic, as the reset tool of Kafka Streams does.
	m.alter(mirror.Change{Action: mirror.Failover, Topics: []string{name}})
	eventually(t, "the failover", func() bool { return m.describe().Topic(name).Phase == mirror.Promoted })
	c.destination.commit(t, "lit-promoted", local, 0)
	c.destination.deleteTopic(t, name)
	c.destination.createTopic(t, name, 1)
	m.sync()
	for group, principals := range want {
		equal(t, group, c.destination.groupACLs(t, group), principals)
	}
	filter := kadm.NewACLs().AnyResource(name).Allow().AllowHosts().Operations().ResourcePatternType(kadm.ACLPatternLiteral)
	if got := must(c.destination.adm.DescribeACLs(t.Context(), filter))[0].Described; len(got) != 0 {
		t.Errorf("got %v, want no ACL on the new topic or the transactional ID", got)
	}
}

// An adopted topic without a reversal is in the state in which an earlier release leaves a mirror: it has groups, but they have no entries.
func (c clusters) inheritsGroups(t *testing.T) {
	for reversalOf, want := range []string{"[[User:app] []]", "[[User:app] [User:app]]"} {
		name := fmt.Sprint("heir", reversalOf)
		for _, s := range []*side{c.source, c.destination} {
			s.createTopic(t, name, 1)
			s.commit(t, name+"-consumed", name, 0)
			check(t, s.adm.CommitAllOffsets(t.Context(), name+"-copied", kadm.Offsets{name: {0: {Topic: name, LeaderEpoch: -1}}}))
		}
		c.source.allowGroups(t, "User:app", name, kadm.ACLPatternPrefixed)
		m, settings := &mirrorUnderTest{t, c.destination, name}, c.settings(name, name+".*")
		settings.ACLs = true
		m.alter(mirror.Change{Action: mirror.Create, Settings: &settings, Credentials: as("ops"), Paused: true, ReversalOf: int64(reversalOf)})
		m.alter(mirror.Change{Action: mirror.Adopt, Sources: []mirror.SourceTopic{{Name: name, Partitions: 1}}})
		m.sync()
		eventually(t, "the ACLs "+want, func() bool {
			return fmt.Sprint([][]string{c.destination.groupACLs(t, name+"-copied"), c.destination.groupACLs(t, name+"-consumed")}) == want
		})
	}
}

func (c clusters) followsLogStart(t *testing.T) {
	const name = "purged"
	m := c.mirrorGroups(t, name, name)
	expect := func(when string, want int64) {
		t.Helper()
		start := func() int64 {
			m.sync()
			return must(c.destination.adm.ListStartOffsets(t.Context(), name))[name][0].Offset
		}
		eventually(t, when, func() bool { return start() >= want })
		equal(t, when, start(), fmt.Sprint(want))
	}
	c.source.commit(t, name, name, 2)
	c.source.setShareStart(t, "purged-share", name, 4)
	check(t, must(c.source.adm.DeleteRecords(t.Context(), kadm.Offsets{name: {0: {Topic: name, At: 8}}})).Error())
	expect("the consumer group's offset", 2)
	c.source.commit(t, name, name, 10)
	expect("the share group's offset", 4)

	must(c.source.adm.DeleteGroup(t.Context(), "purged-share"))
	contains(t, m.sync().Findings, "share groups retain records here")

	fault := c.source.Inject(kvorumtest.Fault{Error: kerr.UnknownServerError, Match: func(r kmsg.Request) bool {
		req, ok := r.(*kmsg.OffsetFetchRequest)
		return ok && req.Groups[0].Group == name
	}})
	c.source.setShareStart(t, "purged-share", name, 10)
	expect("an unreadable group", 4)
	m.alter(mirror.Change{Action: mirror.Pause, Topics: []string{name}})
	fault.Remove()
	expect("a paused topic", 4)
	c.source.setConfig(t, name, "retention.ms", "3600000")
	m.sync()
	m.alter(mirror.Change{Action: mirror.Resume})
	eventually(t, "the resumption", func() bool { return m.describe().Summary.State == mirror.StateMirroring })
	expect("a retention that is not accepted", 4)
	m.request(mirror.SyncRequest{AcceptConfigs: true})
	expect("the source's log start offset", 8)
}

func TestUnlistedGroupsSurviveARestart(t *testing.T) {
	t.Parallel()
	const name = "unlisted"
	c := clusters{startSource(t), startDestination(t, 1)}
	m := c.mirrorGroups(t, name, "")
	c.source.commit(t, "unlisted-consumers", name, 4)
	c.source.setShareStart(t, "unlisted-share", name, 4)
	eventually(t, "the copy", func() bool { m.sync(); return c.destination.shareStart(t, "unlisted-share") == 4 })
	c.destination.Stop(1)
	c.source.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.ListGroups}, Error: kerr.ClusterAuthorizationFailed})
	c.source.commit(t, "unlisted-consumers", name, 9)
	c.source.setShareStart(t, "unlisted-share", name, 8)
	check(t, c.destination.Start(t.Context(), 1))
	c.destination.client = must(kgo.NewClient(kgo.SeedBrokers(c.destination.Bootstrap))) // The old client's connections are closed.
	defer c.destination.client.Close()
	c.destination.adm = kadm.NewClient(c.destination.client)
	eventually(t, "the final offsets", func() bool {
		return c.destination.committed(t, "unlisted-consumers", name) == "9 -1 note" && c.destination.shareStart(t, "unlisted-share") == 8
	})
}
