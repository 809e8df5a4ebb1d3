package controller

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/guardrail"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

func withConfig(t mirror.SourceTopic, key, value string) mirror.SourceTopic {
	t.Configs, t.Set = map[string]string{key: value}, map[string]string{key: value}
	return t
}

func TestReportCreatesAndChangesMirrorTopics(t *testing.T) {
	m := newMirrored(t)
	want := func(partitions int, retention, remembered string) {
		t.Helper()
		a, entry := m.im.TopicByName("a"), m.entry("a")
		if a.PartitionCount() != partitions || len(a.Partition(0).Replicas) != 2 || m.topicConfig("a", "retention.ms") != retention ||
			entry.Configs["retention.ms"] != remembered || entry.Phase != mirror.Mirroring || entry.SourceID != sourceTopic("a", 1).ID {
			t.Errorf("got %d partitions, retention.ms=%s and %+v", a.PartitionCount(), m.topicConfig("a", "retention.ms"), entry)
		}
	}
	a := withConfig(sourceTopic("a", 2), "retention.ms", "5")
	rejected := m.report(mirror.Report{Mirror: "m", Topics: []mirror.SourceTopic{sourceTopic("no spaces", 1), a, sourceTopic("b", 1)}})
	if len(rejected) != 1 || m.im.TopicCount() != 2 || m.entry("b").Name != "b" {
		t.Errorf("got %d topics and the rejections %v", m.im.TopicCount(), rejected)
	}
	want(2, "5", "5")
	if m.follow(a, sourceTopic("b", 1)); len(m.last.Records) > 0 {
		t.Errorf("a repeated report wrote %d records", len(m.last.Records))
	}
	m.follow(withConfig(sourceTopic("a", 3), "retention.ms", "6"))
	want(3, "6", "6")
	m.doesNotFollow(withConfig(sourceTopic("a", 4), "retention.ms", "soon"), "retention.ms")
	want(4, "6", "6")
	m.accepts(m.configure("a retention.ms=7"))
	m.follow(sourceTopic("a", 1))
	want(4, "7", "6")
}

func TestReportLeavesOtherTopicsAlone(t *testing.T) {
	m := newMirrored(t)
	m.accepts(m.create(newTopic("ordinary", 1, 1), newTopic("foreign", 1, 1), newTopic("x.y", 1, 1)))
	m.accepts(m.change(mirrorCreation("other")))
	m.accepts(m.change(mirror.Change{Action: mirror.Adopt, Mirror: "other", Sources: []mirror.SourceTopic{sourceTopic("foreign", 1)}}))
	m.follow(sourceTopic("a", 1), sourceTopic("sealing", 1), sourceTopic("promoted", 1))
	m.promote("promoted")
	m.accepts(m.do(mirror.Failover, "sealing"))
	for want, topic := range map[string]mirror.SourceTopic{
		"ordinary exists in this cluster":         sourceTopic("ordinary", 2),
		"foreign exists in this cluster":          sourceTopic("foreign", 2),
		"its phase is sealing":                    sourceTopic("sealing", 2),
		"its phase is promoted":                   withConfig(sourceTopic("promoted", 2), "retention.ms", "1"),
		"but the mirrored topic had ID":           {Name: "a", ID: kafka.TopicID{0: 8}, Partitions: 2},
		"do not select topic":                     sourceTopic("local1", 1),
		"__transaction_state is an internal":      sourceTopic(kafka.TransactionsTopic, 1),
		"__cluster_metadata is an internal":       sourceTopic(kafka.MetadataTopic, 1),
		"collides with existing topic":            sourceTopic("x_y", 1),
		"is too long":                             sourceTopic(strings.Repeat("n", 250), 1),
		"Invalid partition count -1":              sourceTopic("new", -1),
		"at most 10000 topics and 100000":         sourceTopic("new", mirror.MaxPartitions-3),
		"partitions, including promoted topics":   sourceTopic("a", math.MaxInt),
		"Unknown topic config name: confluent.me": withConfig(sourceTopic("new", 1), "confluent.me", "1"),
		"configs need":                            withConfig(sourceTopic("a", 1), "retention.ms", strings.Repeat("1", 33_000)),
	} {
		if m.doesNotFollow(topic, want); len(m.last.Records) > 0 {
			t.Errorf("%s: got %d records", want, len(m.last.Records))
		}
	}
	m.accepts(m.do(mirror.Promote))
	m.doesNotFollow(sourceTopic("new", 1), "accepts no more topics")
	m.wantPhase("foreign", mirror.Mirroring)
}

func TestMirrorTopicsObeyTheGuardrailsOfTheMirrorsPrincipal(t *testing.T) {
	m := newMirrored(t)
	m.accepts(m.rule("small", `{"except_principals":["broker"],"max_partitions_per_principal":3,"configs":{"retention.ms":{"max":604800000}}}`))
	if rejected := m.report(mirror.Report{Mirror: "m", Topics: []mirror.SourceTopic{sourceTopic("a", 2), sourceTopic("b", 2)}}); len(rejected) != 1 ||
		!strings.Contains(rejected["b"], "of User:admin: requested 4") || len(m.last.Violations) != 1 {
		t.Errorf("got %v and the violations %v", rejected, m.last.Violations)
	}
	if got := guardrail.Owner(m.im, m.im.TopicByName("a").ID); got != "User:admin" {
		t.Errorf("got the owner %q", got)
	}
	m.doesNotFollow(sourceTopic("a", 4), `Guardrail "small"`)
	m.doesNotFollow(withConfig(sourceTopic("a", 2), "retention.ms", "-1"), `Guardrail "small"`)
}

func TestTopicIsPromotedWithItsLastStopPoint(t *testing.T) {
	m := newMirrored(t)
	m.follow(sourceTopic("a", 3), sourceTopic("b", 1))
	if m.seal(m.sealed("a", 1)...); len(m.last.Records) > 0 {
		t.Error("a stop point was stored before the promotion")
	}
	m.invalid(m.do(mirror.Delete), "topic a is still being mirrored")
	// Partition 0 has an entry, which must not count as a stop point.
	m.accepts(m.change(mirror.Change{Action: mirror.Resume, AcceptGaps: []mirror.PartitionOffset{{Topic: "a"}}}))
	m.accepts(m.do(mirror.Pause, "a"))
	m.accepts(m.do(mirror.Failover, "a"))
	m.changesNothing(m.do(mirror.Promote, "a"))
	if e := m.entry("a"); e.Phase != mirror.Sealing || !e.Failover || e.Paused || m.definition().Ended {
		t.Errorf("got %+v in %+v", e, m.definition())
	}
	m.invalid(m.do(mirror.Delete), "promotion of topic a has not completed")

	first, second := m.sealed("a", 10), m.sealed("a", 20)
	m.removeLeader("a", 0)
	m.seal(first[0], first[1], second[1], mirror.SealedPartition{TopicID: first[0].TopicID, Partition: 3}, mirror.SealedPartition{})
	m.seal(second[1], second[2])
	m.report(mirror.Report{Mirror: "other", Sealed: m.sealed("a", 30)})
	m.wantPhase("a", mirror.Sealing)
	m.in.NowMs++
	m.seal(m.sealed("a", 40)[0])
	var ends []kafka.Offset
	for id := range kafka.PartitionID(3) {
		ends = append(ends, m.partitionEntry("a", id).Stop.EndOffset)
	}
	if e := m.entry("a"); e.Phase != mirror.Promoted || e.SinceMs != m.in.NowMs || !slices.Equal(ends, []kafka.Offset{40, 10, 20}) {
		t.Errorf("got %+v with the stop points %v", e, ends)
	}

	m.accepts(m.do(mirror.Promote))
	m.changesNothing(m.do(mirror.Failover))
	if m.seal(m.sealed("b", 1)...); !m.definition().Ended || m.entry("b").Failover {
		t.Errorf("got %+v in %+v", m.entry("b"), m.definition())
	}
	m.accepts(m.do(mirror.Delete))
	if m.wantStored(); m.im.TopicCount() != 2 {
		t.Error("the deletion of the mirror deleted topics")
	}
}

func TestMirrorTopicIsProtectedUntilItIsPromoted(t *testing.T) {
	m := newMirrored(t)
	m.follow(sourceTopic("a", 1), sourceTopic("b", 1))
	replace := func(name string) guardedOutcome {
		d, res := RestoreTopic(m.in, m.document(protocol.KeyRestoreTopic, name, protocol.RestoredTopic{
			Name: name, TopicID: kafka.TopicID{0: 9}, Replace: m.im.TopicByName(name).ID,
			Partitions: []protocol.RestoredPartition{{Replicas: []kafka.BrokerID{1}, ISR: []kafka.BrokerID{1}, Directories: []kafka.DirectoryID{dirOf(1)}}},
		}))
		return m.done(d, res.ErrorCode, res.ErrorMessage)
	}
	m.rejects(m.remove(topicNamed("a")), "Promote or fail over the topic first")
	m.rejects(m.remove(kmsg.DeleteTopicsRequestTopic{TopicID: m.im.TopicByName("a").ID}), "Promote or fail over the topic first")
	m.rejects(replace("a"), "Promote or fail over the topic first")
	m.rejects(m.grow("a", 2), "Add the partitions in the source cluster")
	m.accepts(m.do(mirror.Promote, "a"))
	m.rejects(m.remove(topicNamed("a")), "Retry when the promotion has completed")
	m.rejects(m.grow("a", 2), "mirror topic")

	m.promote("a")
	m.promote("b")
	m.accepts(m.grow("a", 2))
	m.accepts(m.remove(topicNamed("a")))
	m.accepts(replace("b"))
	m.wantStored("mirrors")
}

// TestMirrorTopicCanBeReassigned covers the moves of the balancer, which are reassignments.
func TestMirrorTopicCanBeReassigned(t *testing.T) {
	m := newMirrored(t)
	m.follow(sourceTopic("a", 1))
	d, res := AlterPartitionReassignments(m.in, &kmsg.AlterPartitionAssignmentsRequest{AllowReplicationFactorChange: true,
		Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
			{Topic: "a", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{1, 2, 3}}}},
		}})
	m.accepts(m.done(d, res.Topics[0].Partitions[0].ErrorCode, res.Topics[0].Partitions[0].ErrorMessage))
	if a := m.im.TopicByName("a"); len(a.Partition(0).Adding) != 1 || !mirrorstate.IsReadOnly(m.im, a) {
		t.Errorf("got %+v with the entry %+v", a.Partition(0), m.entry("a"))
	}
	m.promote("a")
}

func TestBrokerWithoutMirrorsCannotRegisterWhileATopicIsMirrored(t *testing.T) {
	m := newMirrored(t)
	register := func(want errcode.Code, features ...kmsg.BrokerRegistrationRequestFeature) {
		t.Helper()
		req := (&world{in: m.in}).registration(4, 1)
		req.Features = append(req.Features, features...)
		if _, res := RegisterBroker(m.in, req); errcode.Code(res.ErrorCode) != want {
			t.Errorf("got %s, want %s", errcode.Code(res.ErrorCode), want)
		}
	}
	register(errcode.None)
	m.follow(sourceTopic("a", 1))
	register(errcode.UnsupportedVersion)
	register(errcode.None, kmsg.BrokerRegistrationRequestFeature{Name: "kvorum.producer.reset.version", MaxSupportedVersion: 1})
	m.accepts(m.do(mirror.Promote))
	register(errcode.UnsupportedVersion)
	m.promote("a")
	register(errcode.None)
}

// BenchmarkPromoteMirror measures the decisions that promote 1,000 partitions, together with encoding and folding their records.
func BenchmarkPromoteMirror(b *testing.B) {
	for _, c := range []struct{ topics, perReport int }{{1, 500}, {1, 1}, {1000, 500}, {1000, 1}} {
		b.Run(fmt.Sprintf("topics=%d/partitions-per-report=%d", c.topics, c.perReport), func(b *testing.B) {
			m := newMirrored(b)
			var sources []mirror.SourceTopic
			for i := range c.topics {
				sources = append(sources, withConfig(sourceTopic(fmt.Sprint("t", i), 1000/c.topics), "retention.ms", "604800000"))
			}
			for some := range slices.Chunk(sources, mirror.MaxReported) {
				m.follow(some...)
			}
			var sealed []mirror.SealedPartition
			for _, s := range sources {
				sealed = append(sealed, m.sealed(s.Name, 5)...)
			}
			before := m.im
			for b.Loop() {
				m.im, m.in.Image, m.in.Memo = before, before, new(Memo)
				m.accepts(m.do(mirror.Promote))
				for some := range slices.Chunk(sealed, c.perReport) {
					m.seal(some...)
				}
			}
			m.wantPhase("t0", mirror.Promoted)
		})
	}
}

func TestPromotionOfAMirrorCoversOnlyCheckedTopics(t *testing.T) {
	m := newMirrored(t)
	promote := func(checked ...string) guardedOutcome {
		return m.change(mirror.Change{Action: mirror.Promote, Checked: append([]string{}, checked...)})
	}
	m.follow(sourceTopic("a", 1), sourceTopic("b", 1), sourceTopic("c", 1))
	m.promote("a")
	m.fails(promote(), errcode.InvalidUpdateVersion, "topic b was added after the checks")
	m.fails(promote("b"), errcode.InvalidUpdateVersion, "topic c was added after the checks")
	m.accepts(promote("c", "b"))
	m.wantPhase("c", mirror.Sealing)
}

func TestTopicThatCannotBeSealedCanBeDeleted(t *testing.T) {
	m := newMirrored(t)
	m.follow(sourceTopic("a", 2))
	m.removeLeader("a", 1)
	m.rejects(m.remove(topicNamed("a")), "Promote or fail over the topic first")
	m.accepts(m.do(mirror.Failover))
	m.seal(m.sealed("a", 1)[0])
	m.accepts(m.remove(topicNamed("a")))
	m.accepts(m.do(mirror.Delete))
	m.wantStored()
}
