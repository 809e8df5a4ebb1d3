package plan

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/guardrail"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

var (
	eventsID = kafka.TopicID{1, 1}
	events   = core.Partition{TopicPartition: kafka.TopicPartition{Topic: "events"}, TopicID: eventsID}
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// epochs builds a lineage from pairs of an epoch and its first offset.
func epochs(pairs ...int) (all []kafka.EpochStart) {
	for pair := range slices.Chunk(pairs, 2) {
		all = append(all, kafka.EpochStart{Epoch: kafka.LeaderEpoch(pair[0]), Start: kafka.Offset(pair[1])})
	}
	return all
}

func segment(id byte, end kafka.Offset, pairs ...int) core.Segment {
	return core.Segment{ID: core.SegmentID{id}, Start: kafka.Offset(pairs[1]), Last: end - 1, Epochs: epochs(pairs...), Size: 1, Custom: []byte{0}}
}

func history(lineage []kafka.EpochStart, segments ...core.Segment) History {
	SortSegments(segments)
	return History{Segments: segments, Tip: segments[0], Epochs: lineage}
}

func TestHistory(t *testing.T) {
	for name, c := range map[string]struct {
		history    History
		logStart   kafka.Offset
		start, end kafka.Offset
		ids        []byte
		holes      []Range
	}{
		"overlapping copies of two leaders": {
			history: history(epochs(0, 0, 1, 15), segment(1, 10, 0, 0), segment(2, 12, 0, 5), segment(3, 20, 0, 8, 1, 15)), end: 20, ids: []byte{1, 3},
		},
		"an unclean election replaced a longer history": {
			history: history(epochs(0, 0, 2, 5), segment(1, 10, 0, 0), segment(2, 30, 0, 10), segment(3, 8, 2, 5)), end: 8, ids: []byte{1, 3},
		},
		"records were deleted inside a segment": {
			history: history(epochs(0, 0), segment(1, 10, 0, 0), segment(2, 20, 0, 10)), logStart: 13, start: 13, end: 20, ids: []byte{2},
		},
		"records were deleted beyond the last segment": {history: history(epochs(0, 0), segment(1, 10, 0, 0)), logStart: 15, start: 15, end: 15},
		"retention deleted segments after the report":  {history: history(epochs(0, 0), segment(2, 20, 0, 10)), start: 10, end: 20, ids: []byte{2}},
		"a segment is missing": {
			history: history(epochs(0, 0), segment(1, 10, 0, 0), segment(3, 30, 0, 20)), end: 30, ids: []byte{1, 3}, holes: []Range{{10, 20}},
		},
		"only another history has the middle": {
			history: history(epochs(0, 0, 2, 10), segment(1, 10, 0, 0), segment(2, 20, 1, 10), segment(3, 30, 2, 20)), end: 30, ids: []byte{1, 3},
			holes: []Range{{10, 20}},
		},
		"no segment": {logStart: 7, start: 7, end: 7},
	} {
		p := c.history.restore(events, c.logStart)
		var ids []byte
		for _, encoded := range p.Segments {
			ids = append(ids, SegmentOf(encoded).ID[0])
		}
		if p.Start != c.start || p.End != c.end || !slices.Equal(ids, c.ids) || !slices.Equal(p.Holes, c.holes) {
			t.Errorf("%s: got %+v with the segments %v", name, p.RecoveryPoint, ids)
		}
	}
}

func TestPlacement(t *testing.T) {
	p := placer{source: image.Empty(), brokers: []kafka.BrokerID{3, 4, 5}, load: map[kafka.BrokerID]int{}}
	for _, c := range [][2][]kafka.BrokerID{{{5, 3}, {5, 3}}, {{1, 3}, {3, 4}}, {{1, 2}, {4, 5}}, {{1, 2, 6, 7}, {4, 5, 3}}} {
		if got := p.place(c[0]); !slices.Equal(got, c[1]) {
			t.Errorf("%v: got %v, want %v", c[0], got, c[1])
		}
	}
}

func encode(t testing.TB, records ...record.Record) (encoded format.Records) {
	for _, r := range records {
		var err error
		encoded, err = encoded.Append(record.Message{Record: r})
		check(t, err)
	}
	return encoded
}

func survey(t testing.TB) *Survey {
	replicas := []kafka.BrokerID{1, 2}
	m := &format.Metadata{Brokers: replicas, Defaults: map[string]string{"log.retention.ms": "-1", "log.cleanup.policy": "delete"}, Records: encode(t,
		&record.FeatureLevelRecord{Name: image.FeatureMetadataVersion, FeatureLevel: int16(image.MaxMetadataVersion)},
		&record.TopicRecord{Name: "events", TopicID: eventsID},
		&record.PartitionRecord{TopicID: eventsID, Replicas: replicas, ISR: replicas, Leader: 1, LeaderEpoch: 3},
		config(image.ResourceTopic, "events", "remote.storage.enable", "true"), config(image.ResourceBroker, "", DeleteInherited, "true"),
		config(image.ResourceBroker, "", acceptIncomplete, "true"), &record.ProducerIDsRecord{NextProducerID: 5000},
		config(image.ResourceController, "guardrails", "no.replication.throttled.replicas", `{"max_partitions_per_principal":9}`),
		config(image.ResourceController, "guardrails.owners.00", eventsID.String(), `{"principal":"User:alice"}`),
	), SecretNames: format.SecretNames{Users: []string{"alice"}}}
	im, err := Fold(m.Records)
	check(t, err)
	key := format.Key{TopicID: eventsID}
	s := &Survey{
		MetadataName: format.MetadataName(9), Metadata: m, Image: im,
		Positions: format.LatestPositions([]format.Position{{Key: key, Epoch: 7, Start: 2, End: 25, AtMs: 100}, {Key: key, Epoch: 6, Start: 9, End: 90, AtMs: 200}}),
	}
	decide(s, history(epochs(8, 0), segment(1, 20, 8, 0)))
	return s
}

// decide gives the partition events a history.
func decide(s *Survey, h History) {
	s.Tiered, s.SegmentEpoch = map[format.Key]Partition{{TopicID: eventsID}: s.Partition(FromSegments, events, h)}, h.HighestEpoch()
}

func TestPlanAndImage(t *testing.T) {
	s := survey(t)
	p, err := Build(s, Target{Cluster{ID: "new", Prefix: "new/"}, []kafka.BrokerID{4}})
	check(t, err)
	summary := p.Summary()
	if got, want := summary.Topics[1].Partitions[0], (RecoveryPoint{Start: 2, End: 20, LostOffsets: 5}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v from the report of the latest epoch", got, want)
	}
	if text := strings.Join(summary.Warnings, "\n"); !strings.Contains(text, "no key to encrypt secrets with, so these SCRAM users are not restored: alice") {
		t.Errorf("got the warnings:\n%s", text)
	}
	secrets := encode(t, &record.UserScramCredentialRecord{Name: "admin", Mechanism: 1}, &record.UserScramCredentialRecord{Name: "alice", Mechanism: 1})
	im, err := p.Image(s.Metadata, secrets, []*record.UserScramCredentialRecord{{Name: "admin", Mechanism: 2}})
	check(t, err)
	_, confirmed := im.ConfigValue(image.Resource{Type: image.ResourceBroker}, DeleteInherited)
	part := im.Partition(eventsID, 0)
	for what, ok := range map[string]bool{
		"the leader epoch is above every segment's epoch": part.LeaderEpoch == 8+jump,
		"the replicas are on the new broker":              slices.Equal(part.Replicas, []kafka.BrokerID{4}) && im.Broker(4) != nil,
		"producer IDs are not reused":                     im.ProducerIDs().Next > 5000+jump,
		"an earlier confirmation is dropped":              !confirmed,
		"the catalog topic is created":                    im.TopicByName(kafka.RemoteMetadataTopic).PartitionCount() == catalogPartitions,
		"only changed defaults are set":                   slices.Equal(im.Config(image.Resource{Type: image.ResourceBroker}).Keys(), []string{"log.retention.ms"}),
		"guardrails and topic owners are restored":        guardrail.Exist(im) && guardrail.Owner(im, eventsID) == "User:alice",
		"users are restored":                              im.ScramCredential("alice", 1) != nil,
		"a new user replaces the old one":                 im.ScramCredential("admin", 1) == nil && im.ScramCredential("admin", 2) != nil,
	} {
		if !ok {
			t.Errorf("not true: %s", what)
		}
	}
}

func TestTopicNamesCannotLeaveTheLogDirectory(t *testing.T) {
	s, _ := withTopic(t, "../x", "delete")
	if _, err := Build(s, Target{Brokers: []kafka.BrokerID{1}}); err == nil {
		t.Error("the plan was accepted")
	}
}

func FuzzPlan(f *testing.F) {
	s := survey(f)
	p, err := Build(s, Target{Brokers: []kafka.BrokerID{1}})
	check(f, err)
	p.Topics[0].Partitions = p.Topics[0].Partitions[:1]
	text, err := json.Marshal(p)
	check(f, err)
	f.Add(text, []byte(s.Metadata.Records))
	f.Fuzz(func(_ *testing.T, text, records []byte) {
		m := &format.Metadata{Records: records}
		if im, err := Fold(records); err == nil {
			_, _ = Build(&Survey{MetadataName: s.MetadataName, Metadata: m, Image: im, Tiered: s.Tiered}, p.Target)
		}
		var p Plan
		if json.Unmarshal(text, &p) == nil && p.Validate() == nil {
			p.Summary()
			_, _ = p.Image(m, nil, nil)
		}
	})
}

// withTopic returns a survey that also has a topic with one partition.
func withTopic(t *testing.T, name, policy string) (*Survey, format.Key) {
	s, id := survey(t), kafka.TopicID{2, 2}
	var err error
	s.Image, err = Fold(slices.Concat(s.Metadata.Records, encode(t, &record.TopicRecord{Name: name, TopicID: id},
		&record.PartitionRecord{TopicID: id, Replicas: []kafka.BrokerID{1}, Leader: -1}, config(image.ResourceTopic, name, "cleanup.policy", policy))))
	check(t, err)
	return s, format.Key{TopicID: id}
}

func TestShareStateIsRestoredWithItsSnapshots(t *testing.T) {
	s, key := withTopic(t, kafka.ShareStateTopic, "delete")
	s.Generations = map[format.Key]*format.Generation{key: {Position: format.Position{Key: key, End: 10}, Chunks: []format.Chunk{{End: 10, Bytes: 1}}}}
	s.Positions[key] = format.Position{Key: key, Start: 12, End: 15}
	p, err := Build(s, Target{Brokers: []kafka.BrokerID{1}})
	check(t, err)
	if got := p.Topics[1]; got.Origin != FromBackup || got.Partitions[0].Start != 0 || got.Partitions[0].End != 10 {
		t.Errorf("got %+v, want the whole generation", got)
	}
}

func TestCompactedPartitionWithoutBackupIsListed(t *testing.T) {
	s, _ := withTopic(t, "settings", "compact")
	p, err := Build(s, Target{Brokers: []kafka.BrokerID{1}})
	check(t, err)
	if text := strings.Join(p.Summary().Warnings, "\n"); !strings.Contains(text, "have no backup, and are restored empty: settings-0.") {
		t.Errorf("got the warnings:\n%s", text)
	}
}

func TestRecoveryPointIsNotAfterTheUpload(t *testing.T) {
	s := segment(1, 10, 0, 0)
	s.EventMs, s.MaxTimestampMs = 100, 900
	if got := history(epochs(0, 0), s).restore(events, 0).TimeMs; got != 100 {
		t.Errorf("got the time %d, want 100", got)
	}
}
