package controller

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

// mirrored is a cluster of three brokers with the mirror "m", whose pattern selects every topic that does not start with "local".
type mirrored struct{ *guarded }

func supportsMirrors(r *record.RegisterBrokerRecord) { r.Features = image.BrokerFeatures() }

func mirrorSettings() *mirror.Settings {
	return &mirror.Settings{Source: []string{"source.example:9092"}, Topics: ".*", ExcludeTopics: "local.*", ReplicationFactor: 2}
}

func mirrorCreation(name string) mirror.Change {
	return mirror.Change{Action: mirror.Create, Mirror: name, Settings: mirrorSettings(), SourceClusterID: "source"}
}

func newMirrored(t testing.TB) mirrored {
	c := newCluster(t, image.MV43IV0, aBroker(1, supportsMirrors), aBroker(2, supportsMirrors), aBroker(3, supportsMirrors))
	c.in.Memo = new(Memo)
	m := mirrored{&guarded{cluster: c}}
	m.accepts(m.change(mirrorCreation("m")))
	return m
}

// change applies a change, which is about the mirror "m" unless it names another.
func (m mirrored) change(c mirror.Change) guardedOutcome {
	m.t.Helper()
	if c.Mirror == "" && c.Action != mirror.Create {
		c.Mirror = "m"
	}
	d, res := AlterMirror(m.in, m.document(protocol.KeyAlterMirror, c.Subject(), c))
	if len(d.Records) > 0 && (res.ErrorCode != 0 || !d.Atomic) {
		m.t.Errorf("%s: got %d records with error %d, atomic = %t", c.Action, len(d.Records), res.ErrorCode, d.Atomic)
	}
	return m.done(d, res.ErrorCode, res.ErrorMessage)
}

func (m mirrored) do(action mirror.Action, topics ...string) guardedOutcome {
	m.t.Helper()
	return m.change(mirror.Change{Action: action, Topics: topics})
}

func (m mirrored) invalid(o guardedOutcome, want string) {
	m.t.Helper()
	m.fails(o, errcode.InvalidRequest, want)
}

func (m mirrored) changesNothing(o guardedOutcome) {
	m.t.Helper()
	if m.accepts(o); len(m.last.Records) > 0 {
		m.t.Errorf("got %d records, want none", len(m.last.Records))
	}
}

// report sends a broker's report, and returns the rejected topics.
func (m mirrored) report(r mirror.Report) map[string]string {
	m.t.Helper()
	in := m.in
	in.Caller.Principal = "User:broker"
	d, res := ReportMirror(in, m.document(protocol.KeyReportMirror, "", r))
	m.accepts(m.done(d, res.ErrorCode, res.ErrorMessage))
	var result mirror.ReportResult
	if err := json.Unmarshal(res.Document, &result); err != nil || !d.Atomic {
		m.t.Fatalf("got %v, atomic = %t", err, d.Atomic)
	}
	return result.Rejected
}

func sourceTopic(name string, partitions int) mirror.SourceTopic {
	return mirror.SourceTopic{Name: name, ID: kafka.TopicID{0: 7}, Partitions: partitions}
}

func (m mirrored) follow(topics ...mirror.SourceTopic) {
	m.t.Helper()
	if rejected := m.report(mirror.Report{Mirror: "m", Topics: topics}); len(rejected) > 0 {
		m.t.Fatalf("rejected: %v", rejected)
	}
}

func (m mirrored) doesNotFollow(topic mirror.SourceTopic, want string) {
	m.t.Helper()
	if got := m.report(mirror.Report{Mirror: "m", Topics: []mirror.SourceTopic{topic}})[topic.Name]; !strings.Contains(got, want) {
		m.t.Errorf("%.40s: got %q, want %q", topic.Name, got, want)
	}
}

// sealed returns the reports of the current leaders of a topic.
func (m mirrored) sealed(name string, end kafka.Offset) (all []mirror.SealedPartition) {
	topic := m.im.TopicByName(name)
	for id, p := range topic.Partitions() {
		all = append(all, mirror.SealedPartition{TopicID: topic.ID, Partition: id, LeaderEpoch: p.LeaderEpoch, StopPoint: mirror.StopPoint{EndOffset: end}})
	}
	return all
}

func (m mirrored) seal(partitions ...mirror.SealedPartition) {
	m.t.Helper()
	for some := range slices.Chunk(partitions, mirror.MaxReported) {
		m.report(mirror.Report{Mirror: "m", Sealed: some})
	}
}

func (m mirrored) promote(name string) {
	m.t.Helper()
	m.accepts(m.do(mirror.Promote, name))
	m.seal(m.sealed(name, 5)...)
	m.wantPhase(name, mirror.Promoted)
}

func (m mirrored) definition() mirror.Mirror {
	stored, _ := mirrorstate.Mirrors.Get(m.im, "m")
	return stored
}

func (m mirrored) entry(topic string) mirror.Topic {
	stored, _ := mirrorstate.Topics.Get(m.im, m.im.TopicByName(topic).ID)
	return stored
}

func (m mirrored) partitionEntry(topic string, id kafka.PartitionID) mirror.Partition {
	stored, _ := mirrorstate.Partitions.Get(m.im, statetable.Partition{Topic: m.im.TopicByName(topic).ID, Partition: id})
	return stored
}

func (m mirrored) wantPhase(topic string, want mirror.Phase) {
	m.t.Helper()
	if got := m.entry(topic).Phase; got != want {
		m.t.Errorf("topic %s: got phase %q, want %q", topic, got, want)
	}
}

// wantStored checks the names of the controller's resources that have entries.
func (m mirrored) wantStored(want ...string) {
	m.t.Helper()
	var got []string
	for c := range m.im.Configs() {
		if c.Resource.Type == image.ResourceController {
			got = append(got, c.Resource.Name)
		}
	}
	if !slices.Equal(got, want) {
		m.t.Errorf("got entries in %v, want %v", got, want)
	}
}

func (m mirrored) topicConfig(topic, key string) string {
	value, _ := m.im.ConfigValue(image.Resource{Type: image.ResourceTopic, Name: topic}, key)
	return value
}

// removeLeader leaves a partition without a leader, in a new leader epoch.
func (m mirrored) removeLeader(topic string, id kafka.PartitionID) {
	r := record.NewPartitionChangeRecord()
	r.TopicID, r.PartitionID, r.Leader = m.im.TopicByName(topic).ID, id, kafka.NoLeader
	m.fold(message(r))
}
