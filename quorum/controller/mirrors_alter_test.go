package controller

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"unicode/utf8"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
)

func TestCreateMirrorRejectsInvalidInput(t *testing.T) {
	m := newMirrored(t)
	for want, change := range map[string]func(*mirror.Change){
		`Invalid mirror name "a/b"`:      func(c *mirror.Change) { c.Mirror = "a/b" },
		`Invalid mirror name ""`:         func(c *mirror.Change) { c.Mirror = "" },
		"at most 64 letters":             func(c *mirror.Change) { c.Mirror = strings.Repeat("n", 65) },
		"has no settings":                func(c *mirror.Change) { c.Settings = nil },
		"cannot mirror itself":           func(c *mirror.Change) { c.SourceClusterID = "cluster" },
		"control characters":             func(c *mirror.Change) { c.SourceClusterID = "a\nb" },
		"1 to 100 source addresses":      func(c *mirror.Change) { c.Settings.Source = nil },
		"Invalid excluded group pattern": func(c *mirror.Change) { c.Settings.ExcludeGroups = "(" },
		"addresses and patterns need":    func(c *mirror.Change) { c.Settings.Topics = strings.Repeat("a", 32600) },
		"Invalid bandwidth limit":        func(c *mirror.Change) { c.Settings.BytesPerSecond = -1 },
		"Invalid replication factor":     func(c *mirror.Change) { c.Settings.ReplicationFactor = -1 },
		"not a supported client":         func(c *mirror.Change) { c.Credentials = mirror.Credentials{"acks": "all"} },
		"Kerberos ticket cache": func(c *mirror.Change) {
			c.Credentials = mirror.Credentials{"sasl.jaas.config": "M required useTicketCache=true;"}
		},
		"does not accept the field topics":    func(c *mirror.Change) { c.Topics = []string{"a"} },
		`Unknown AlterMirror action "rewind"`: func(c *mirror.Change) { c.Action = "rewind" },
	} {
		c := mirrorCreation("new")
		change(&c)
		m.invalid(m.change(c), want)
	}
	c := mirrorCreation("new")
	c.Settings.ReplicationFactor = 4
	m.fails(m.change(c), errcode.InvalidReplicationFactor, "registered brokers, 3")
	m.fails(m.change(mirrorCreation("m")), errcode.DuplicateResource, "already exists")
	m.fails(m.change(mirror.Change{Action: mirror.Pause, Mirror: "new"}), errcode.ResourceNotFound, "does not exist")
	for i := 1; i < mirror.MaxMirrors; i++ {
		m.accepts(m.change(mirrorCreation(fmt.Sprint("m", i))))
	}
	m.rejects(m.change(mirrorCreation("new")), "limit of 32 mirrors")
}

func TestAlterMirrorIsAuthorizedAndCannotAvoidTheAudit(t *testing.T) {
	m := newMirrored(t)
	m.changesNothing(m.change(mirror.Change{Action: mirror.Delete, ValidateOnly: true}))
	d, res := AlterMirror(m.in, m.document(protocol.KeyAlterMirror, "", mirror.Change{Action: mirror.Delete, Mirror: "m"}))
	m.invalid(m.done(d, res.ErrorCode, res.ErrorMessage), "does not match its document")

	m.in.Caller.Allowed = onlyAllow(grant{opClusterAction, resourceCluster, kafka.ClusterResource})
	m.fails(m.do(mirror.Pause), errcode.ClusterAuthorizationFailed, "")
	m.follow(sourceTopic("a", 1))
	m.in.Caller.Allowed = onlyAllow(grant{opAlter, resourceCluster, kafka.ClusterResource})
	m.accepts(m.do(mirror.Pause))
	d, res = ReportMirror(m.in, m.document(protocol.KeyReportMirror, "", mirror.Report{Mirror: "m"}))
	m.fails(m.done(d, res.ErrorCode, res.ErrorMessage), errcode.ClusterAuthorizationFailed, "")
}

func TestMirrorCredentials(t *testing.T) {
	m := newMirrored(t)
	other := mirrorCreation("m2")
	other.Credentials = mirror.Credentials{"security.protocol": "SSL"}
	m.accepts(m.change(other))
	long := mirror.Credentials{"ssl.truststore.certificates": strings.Repeat("é", 100_000), "ssl.endpoint.identification.algorithm": ""}
	for _, want := range []mirror.Credentials{long, {"ssl.truststore.certificates": "short"}, {}, long} {
		m.accepts(m.change(mirror.Change{Action: mirror.Update, Credentials: want}))
		for _, r := range recordsOf[*record.ConfigRecord](m.last.Records) {
			if r.Value != nil && (len(*r.Value) > maxConfigValue || !utf8.ValidString(*r.Value)) {
				t.Errorf("%s is not a valid config value", r.Name)
			}
		}
		if got := mirrorstate.Credentials(m.im, "m"); !maps.Equal(got, want) {
			t.Errorf("got %.20q, want %.20q", got, want)
		}
		m.changesNothing(m.change(mirror.Change{Action: mirror.Update, Settings: mirrorSettings(), Credentials: want}))
	}

	settings := mirrorSettings()
	settings.BytesPerSecond = 1000
	m.accepts(m.change(mirror.Change{Action: mirror.Update, Settings: settings}))
	if m.definition().BytesPerSecond != 1000 || !maps.Equal(mirrorstate.Credentials(m.im, "m"), long) {
		t.Errorf("an update of the settings did not apply, or changed the credentials: %+v", m.definition())
	}
	settings.Source = append(settings.Source, "other.example:9092")
	m.invalid(m.change(mirror.Change{Action: mirror.Update, Settings: settings}), "would send the stored credentials")
	m.invalid(m.change(mirror.Change{Action: mirror.Update, Settings: settings, Credentials: long, SourceClusterID: "other"}), "Create another mirror")
	m.invalid(m.do(mirror.Update), "neither settings nor client properties")
	m.accepts(m.change(mirror.Change{Action: mirror.Update, Settings: settings, Credentials: long}))

	m.accepts(m.do(mirror.Delete))
	if got := m.im.Config(mirrorstate.CredentialsResource).Keys(); len(got) != 1 || got[0] != "m2/security.protocol" {
		t.Errorf("after the deletion, got the credentials %v", got)
	}
}

func TestPauseAndResumeMirror(t *testing.T) {
	m := newMirrored(t)
	m.follow(sourceTopic("a", 1), sourceTopic("b", 1), sourceTopic("c", 1))
	m.accepts(m.create(newTopic("local", 1, 1)))
	m.promote("c")
	want := func(text string) {
		t.Helper()
		a, b := m.entry("a"), m.entry("b")
		if got := fmt.Sprint(m.definition().Paused, a.Paused, b.Paused, a.Attempt, b.Attempt, m.entry("c").Attempt); got != text {
			t.Errorf("got %s, want %s", got, text)
		}
	}
	m.accepts(m.do(mirror.Pause, "a", "b", "a"))
	m.changesNothing(m.do(mirror.Pause, "a"))
	m.accepts(m.do(mirror.Resume, "a"))
	want("false false true 1 0 0")
	m.accepts(m.do(mirror.Pause))
	m.changesNothing(m.do(mirror.Pause))
	m.invalid(m.do(mirror.Resume, "a"), "paused as a whole")
	want("true false true 1 0 0")
	m.accepts(m.do(mirror.Resume))
	want("false false false 2 1 0")

	m.invalid(m.do(mirror.Pause, "a", "c"), "its phase is promoted")
	m.invalid(m.do(mirror.Resume, "local"), "does not belong to mirror m")
	m.fails(m.do(mirror.Pause, "missing"), errcode.UnknownTopicOrPartition, "does not exist")
}

func TestTruncationStartsALeaderEpoch(t *testing.T) {
	m := newMirrored(t)
	m.follow(sourceTopic("a", 3), sourceTopic("b", 1))
	m.removeLeader("a", 1)
	at := func(id kafka.PartitionID, offset kafka.Offset) []mirror.PartitionOffset {
		return []mirror.PartitionOffset{{Topic: "a", Partition: id, Offset: offset}}
	}
	m.accepts(m.change(mirror.Change{Action: mirror.Resume, AcceptGaps: append(at(0, 50), at(2, 0)...)}))
	before := m.im.TopicByName("a")
	m.accepts(m.change(mirror.Change{Action: mirror.Resume, Truncate: append(at(0, 10), at(1, 10)...)}))
	for id, p := range m.im.TopicByName("a").Partitions() {
		old, entry := before.Partition(id), m.partitionEntry("a", id)
		if id == 2 {
			if p.LeaderEpoch != old.LeaderEpoch || entry.AcceptGapAt == nil || *entry.AcceptGapAt != 0 {
				t.Errorf("the partition with a gap has the epoch %d and the entry %+v", p.LeaderEpoch, entry)
			}
		} else if p.Leader != old.Leader || p.LeaderEpoch != old.LeaderEpoch+1 || entry.AcceptGapAt != nil ||
			*entry.Truncate != (mirror.Truncation{Offset: 10, LeaderEpoch: p.LeaderEpoch}) {
			t.Errorf("partition %d: got %+v and %+v, after %+v", id, p, entry, old)
		}
	}

	for _, c := range []struct{ seen, want kafka.LeaderEpoch }{{0, 1}, {1, 2}, {1, 2}} { // A repeated request has no effect.
		truncate := at(0, 10)
		truncate[0].LeaderEpoch = &c.seen
		m.accepts(m.change(mirror.Change{Action: mirror.Resume, Truncate: truncate}))
		if got := m.partitionEntry("a", 0).Truncate.LeaderEpoch; got != c.want || m.im.Partition(before.ID, 0).LeaderEpoch != c.want {
			t.Errorf("after a divergence in epoch %d, got a truncation in epoch %d, want %d", c.seen, got, c.want)
		}
	}

	m.invalid(m.change(mirror.Change{Action: mirror.Resume, Topics: []string{"b"}, Truncate: at(0, 1)}), "not among the resumed topics")
	m.invalid(m.change(mirror.Change{Action: mirror.Resume, Truncate: at(0, -1)}), "Invalid offset")
	m.invalid(m.change(mirror.Change{Action: mirror.Resume, Truncate: at(0, 1), AcceptGaps: at(0, 1)}), "more than once")
	for _, id := range []kafka.PartitionID{-1, 3} {
		m.fails(m.change(mirror.Change{Action: mirror.Resume, AcceptGaps: at(id, 1)}), errcode.UnknownTopicOrPartition, "has no partition")
	}
}

func TestAdopt(t *testing.T) {
	m := newMirrored(t)
	m.in.Settings.Static = map[string]string{"kvorum.audit.topic": "audit"}
	m.accepts(m.create(newTopic("a", 2, 2), newTopic("audit", 1, 1), newTopic(kafka.OffsetsTopic, 1, 1), newTopic(kafka.RemoteMetadataTopic, 1, 1)))
	m.accepts(m.change(mirrorCreation("other")))
	m.removeLeader("a", 1)
	adopt := func(name string, sources ...mirror.SourceTopic) guardedOutcome {
		return m.change(mirror.Change{Action: mirror.Adopt, Mirror: name, Sources: sources})
	}
	for _, name := range []string{"audit", kafka.OffsetsTopic, kafka.RemoteMetadataTopic} {
		m.fails(adopt("m", sourceTopic("a", 2), sourceTopic(name, 1)), errcode.InvalidTopicException, "internal topic")
	}
	m.fails(adopt("m", sourceTopic("a", 1)), errcode.InvalidPartitions, "source topic has only 1")
	m.fails(adopt("m", sourceTopic("missing", 1)), errcode.UnknownTopicOrPartition, "does not exist")
	m.invalid(adopt("m", sourceTopic("a", 2), sourceTopic("a", 2)), "more than once")
	m.invalid(adopt("m"), "lists no topics")

	m.accepts(adopt("m", sourceTopic("a", 2)))
	m.wantPhase("a", mirror.Mirroring)
	if a := m.im.TopicByName("a"); a.Partition(0).LeaderEpoch != 1 || a.Partition(1).LeaderEpoch != 2 || a.Partition(1).Leader != kafka.NoLeader {
		t.Errorf("want a new leader epoch in each partition, got %+v and %+v", a.Partition(0), a.Partition(1))
	}
	m.changesNothing(adopt("m", sourceTopic("a", 2)))
	m.invalid(adopt("other", sourceTopic("a", 2)), "belongs to mirror m")

	// Neither a truncation nor a stop point applies to the topic's next life.
	m.accepts(m.change(mirror.Change{Action: mirror.Resume, Truncate: []mirror.PartitionOffset{{Topic: "a"}}}))
	m.promote("a")
	m.accepts(m.do(mirror.Promote))
	m.invalid(adopt("m", sourceTopic("a", 2)), "accepts no more topics")
	m.accepts(adopt("other", sourceTopic("a", 2)))
	m.wantStored("mirror.topics", "mirrors")
	m.accepts(m.do(mirror.Delete))
	if e := m.entry("a"); e.Mirror != "other" || e.Phase != mirror.Mirroring || e.Attempt != 0 {
		t.Errorf("got %+v", e)
	}
}

func TestMirrorsRequireSupportFromAllNodes(t *testing.T) {
	m := newMirrored(t)
	m.accepts(m.create(newTopic("local", 1, 1)))
	m.fold(record.Message{Record: aBroker(4, fenced), Version: 4})
	m.fails(m.change(mirrorCreation("new")), errcode.UnsupportedVersion, "broker 4 runs Apache Kafka or a kvorum release without mirrors")
	m.fails(m.change(mirror.Change{Action: mirror.Adopt, Sources: []mirror.SourceTopic{sourceTopic("local", 1)}}), errcode.UnsupportedVersion, "broker 4")
	m.doesNotFollow(sourceTopic("a", 1), "broker 4")
	m.fold(message(&record.UnregisterBrokerRecord{BrokerID: 4, BrokerEpoch: 4}))
	m.follow(sourceTopic("a", 1))

	m.in.Settings.VoterIDs = []kafka.NodeID{1, 2}
	m.fold(message(&record.RegisterControllerRecord{ControllerID: 2, Features: []image.FeatureRange{{Name: image.FeatureControllerState}}}))
	m.fails(m.change(mirrorCreation("new")), errcode.UnsupportedVersion, "controller 2 runs an earlier release")
	m.promote("a") // A mirror can always be ended.
	m.fold(message(&record.RegisterControllerRecord{ControllerID: 2, Features: []image.FeatureRange{{Name: image.FeatureProducerReset}}}))
	m.accepts(m.change(mirrorCreation("new")))

	m.in.Settings.ZooKeeperMigration = true
	m.invalid(m.change(mirrorCreation("migrating")), "during a ZooKeeper migration")
}

func TestInvalidMirrorEntriesCanBeRemoved(t *testing.T) {
	m := newMirrored(t)
	m.follow(sourceTopic("a", 1), sourceTopic("b", 1), sourceTopic("c", 1), sourceTopic("orphan", 1))
	id := func(topic string) string { return m.im.TopicByName(topic).ID.String() }
	topics, partitions := mirrorstate.Topics.Resource(), mirrorstate.Partitions.Resource()
	m.fold(statetable.ConfigRecord(topics, id("a"), "{"), statetable.ConfigRecord(topics, id("b"), `{"mirror":"m","phase":"future"}`),
		statetable.ConfigRecord(topics, "not an ID", "{}"), statetable.ConfigRecord(partitions, id("c")+":0", "["),
		statetable.ConfigRecord(partitions, id("orphan")+":0", "{}"), message(&record.RemoveTopicRecord{TopicID: m.im.TopicByName("orphan").ID}))
	m.doesNotFollow(sourceTopic("a", 2), "entry of topic a is invalid")
	m.rejects(m.grow("a", 2), "mirror topic")
	m.accepts(m.remove(topicNamed("b")))
	m.accepts(m.do(mirror.Failover, "a"))

	m.fold(statetable.ConfigRecord(mirrorstate.Mirrors.Resource(), "m", `{"paused":5}`), statetable.ConfigRecord(mirrorstate.Mirrors.Resource(), "?", "{"))
	m.invalid(m.do(mirror.Resume), "entry of mirror m is invalid")
	m.accepts(m.do(mirror.Failover))
	m.seal(append(m.sealed("a", 1), m.sealed("c", 1)...)...)
	m.accepts(m.do(mirror.Delete))
	m.accepts(m.change(mirror.Change{Action: mirror.Delete, Mirror: "?"}))
	m.wantStored()
}

func TestMirrorIsUnstartedOnlyUntilItFirstRuns(t *testing.T) {
	m := newMirrored(t)
	want := func(when string, unstarted bool) {
		t.Helper()
		if d := m.definition(); !d.Paused || d.Unstarted != unstarted {
			t.Errorf("%s: got %+v", when, d)
		}
	}
	m.accepts(m.do(mirror.Pause))
	want("paused after it ran", false)
	m.accepts(m.do(mirror.Delete))
	creation := mirrorCreation("m")
	creation.Paused = true
	m.accepts(m.change(creation))
	want("created paused", true)
	m.accepts(m.do(mirror.Resume))
	m.accepts(m.do(mirror.Pause))
	want("paused again", false)
}
