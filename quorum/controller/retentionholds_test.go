package controller

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/retentionhold"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

func TestRetentionHolds(t *testing.T) {
	g := newGuarded(t)
	create := func(name string) protocol.NamedTopic {
		g.accepts(g.create(kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: 1}))
		return protocol.NamedTopic{Name: name, ID: g.in.Image.TopicByName(name).ID}
	}
	send := func(subject string, change any) guardedOutcome {
		d, res := AlterRetentionHolds(g.in, g.document(protocol.KeyAlterRetentionHolds, subject, change))
		return g.done(d, res.ErrorCode, res.ErrorMessage)
	}
	release := func(topics ...protocol.NamedTopic) guardedOutcome {
		return send("release", protocol.RetentionHoldsChange{Release: topics})
	}
	wantHeld := func(want ...string) {
		t.Helper()
		var got []string
		for topic := range retentionhold.Topics(g.in.Image, "") {
			got = append(got, topic.Name)
		}
		if !slices.Equal(got, want) {
			t.Errorf("the held topics are %v, want %v", got, want)
		}
	}
	a, b := create("a"), create("b")
	create(kafka.OffsetsTopic)
	create(kafka.RemoteMetadataTopic)
	g.accepts(send("hold", protocol.RetentionHoldsChange{HoldAll: true}))
	create("later")
	wantHeld("a", "b")

	g.accepts(send("", protocol.RetentionHoldsChange{Release: []protocol.NamedTopic{a}, ValidateOnly: true}))
	g.fails(send("", protocol.RetentionHoldsChange{Release: []protocol.NamedTopic{a}}), errcode.InvalidRequest, "subject")
	g.fails(send("release", "all"), errcode.InvalidRequest, "must either")
	g.fails(release(), errcode.InvalidRequest, "must either")
	g.fails(release(slices.Repeat([]protocol.NamedTopic{a}, protocol.MaxRetentionHoldTopics+1)...), errcode.InvalidRequest, "at most")
	g.fails(release(a, protocol.NamedTopic{Name: "later", ID: b.ID}), errcode.UnknownTopicID, "does not exist")
	wantHeld("a", "b")

	g.accepts(release(a))
	g.accepts(release(a))
	wantHeld("b")

	g.accepts(g.remove(topicNamed("b")))
	create("b")
	wantHeld()
	one := []kafka.BrokerID{1}
	d, res := RestoreTopic(g.in, g.document(protocol.KeyRestoreTopic, "undeleted", protocol.RestoredTopic{
		Name: "undeleted", TopicID: b.ID, Partitions: []protocol.RestoredPartition{{Replicas: one, ISR: one, Directories: make([]kafka.DirectoryID, 1)}},
	}))
	g.accepts(g.done(d, res.ErrorCode, res.ErrorMessage))
	wantHeld("undeleted")
}
