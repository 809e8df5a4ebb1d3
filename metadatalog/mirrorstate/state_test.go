package mirrorstate

import (
	"encoding/json"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/describe"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/mirror"
)

var topicID = kafka.TopicID{15: 9}

func fold(t *testing.T, records ...record.Message) *image.Image {
	t.Helper()
	im, err := image.Fold(image.Empty(), 0, 1, 0, records)
	if err != nil {
		t.Fatal(err)
	}
	return im
}

// TestStoredForm compares entries that have every field with the examples in the format's description. Stored entries must remain readable, so an
// example may only get new fields.
func TestStoredForm(t *testing.T) {
	page, err := os.ReadFile("../../docs/internals/formats/mirrors.md")
	if err != nil {
		t.Fatal(err)
	}
	definition := mirror.Mirror{
		Settings: mirror.Settings{
			Source: []string{"old.example:9092"}, Topics: "orders.*", ExcludeTopics: ".*-tmp", Groups: ".*", ExcludeGroups: "console-.*", ACLs: true,
			BytesPerSecond: 50_000_000, ReplicationFactor: 3, FollowLogStart: ".*-repartition",
		},
		SourceClusterID: "source", Paused: true, Unstarted: true, Ended: true, Principal: "User:ops", CreatedMs: 1000, ReversalOf: 500,
		Only: []string{"orders"},
	}
	topic := mirror.Topic{
		Name: "orders", Mirror: "old", SourceID: kafka.TopicID{15: 7}, Phase: mirror.Sealing, SinceMs: 2000, Failover: true, Paused: true, Attempt: 1,
		Round: 2, Unstarted: true,
		Configs: map[string]string{"retention.ms": "-1"}, ResetProducers: true,
	}
	partition := mirror.Partition{
		AcceptGapAt: new(kafka.Offset(40)), Truncate: &mirror.Truncation{Offset: 30, LeaderEpoch: 4, Recopy: &mirror.Recopy{EndOffset: 60, SinceMs: 1200}},
		Suspect: &mirror.Suspicion{EndOffset: 70},
		Stop: &mirror.StopPoint{
			EndOffset: 90, TimestampMs: 1500, SourceEndOffset: 95, AbortedCount: 1, Aborted: []mirror.Transaction{{ProducerID: 8, FirstOffset: 85}},
		},
	}
	key := statetable.Partition{Topic: topicID, Partition: 2}
	d := &decision{Input: Input{Image: image.Empty()}, name: "old"}
	d.add(Mirrors.Put("old", definition), Topics.Put(topicID, topic), Partitions.Put(key, partition))
	d.add(Groups.Put(groupKey("old", definition, "workers"), mirror.GroupEntry{
		Name: "workers", Share: true, Owned: true, LocalOffsets: true, AdoptedMs: 1100, Configs: map[string]string{"share.auto.offset.reset": "earliest"},
		ACLs: []string{"mJ3kQx0bT7cA"},
	}))
	d.storeCredentials(mirror.Credentials{"security.protocol": "SASL_SSL"})
	examples := strings.ReplaceAll(string(page), "\n   ", "")
	for _, m := range d.records {
		r := m.Record.(*record.ConfigRecord)
		if want := r.ResourceName + " " + r.Name + "\n  " + *r.Value + "\n"; r.ResourceType != 0 || !strings.Contains(examples, want) {
			t.Errorf("the page lacks this entry of resource type %d:\n%s", r.ResourceType, want)
		}
		if got := describe.IsSecretConfig(image.ResourceController, r.Name); got != (ResourceOf(r) == CredentialsResource) {
			t.Errorf("%s of %s: got secret = %t", r.Name, r.ResourceName, got)
		}
	}
	im := fold(t, d.records...)
	s, _ := Read(im, State{})
	if got := []any{s.Mirrors["old"], s.Topics[topicID], partitionEntry(im, key)}; !reflect.DeepEqual(got, []any{definition, topic, partition}) {
		t.Errorf("got %+v", got)
	}
}

func TestTopicWithAnInvalidEntryStaysReadOnly(t *testing.T) {
	im := fold(t, record.Message{Record: &record.TopicRecord{Name: "a", TopicID: topicID}},
		statetable.ConfigRecord(Topics.Resource(), topicID.String(), `{"phase":"promoted","attempt":"x"}`))
	s, _ := Read(im, State{})
	if len(s.Invalid) != 1 || s.ReadOnlyTopic(im) != "a" || !IsReadOnly(im, im.Topic(topicID)) {
		t.Errorf("got %+v", s)
	}
}

func TestAddresses(t *testing.T) {
	for _, address := range []string{"a:1", "b-1.kafka_x.example:65535", "10.0.0.1:9092", "[::1]:9092", "[fe80::1%eth0]:9092"} {
		if err := checkAddress(address); err != nil {
			t.Errorf("%s: %v", address, err)
		}
	}
	for _, address := range []string{"", "a", ":1", "a:0", "a:65536", "a:-1", "::1:9092", "a b:1", "a:1\n", "SSL://a:1", "a:1,b:1", "ops:hunter2@a:1"} {
		if err := checkAddress(address); err == nil || strings.Contains(err.Message, "hunter2") {
			t.Errorf("%q: got %v", address, err)
		}
	}
}

func TestPatterns(t *testing.T) {
	selects := Selector("a|b.*", ".*-tmp")
	if got := slices.DeleteFunc([]string{"a", "ab", "b", "b1", "b-tmp", "cb"}, func(name string) bool { return !selects(name) }); !slices.Equal(got,
		[]string{"a", "b", "b1"}) {
		t.Errorf("got %v", got)
	}
	for _, pattern := range []string{"*", "a)|(b", "(?=a)", strings.Repeat("[a-z]{1000}", 60), strings.Repeat("a", 60_000)} {
		if _, err := patternLimit.CompileWhole(pattern); err == nil {
			t.Errorf("%.20s was accepted", pattern)
		}
	}
}

func TestInvalidDocuments(t *testing.T) {
	for document, want := range map[string]string{
		``:                                      "EOF",
		`{"credentials":{"a":§}}`:               "syntax error at byte",
		`{"action":"pause","force":true}`:       `unknown field "force"`,
		`{"action":"pause","mirror":"m"} {}`:    "unexpected data",
		strings.Repeat(" ", maxDocumentBytes+1): "exceeds the limit",
		`{"action":"pause","mirror":"m","topics":[` + strings.Repeat(`"a",`, mirror.MaxTopics) + `"a"]}`: "at most 10000 topics",
	} {
		if _, err := ReadChange("pause m", []byte(document)); err == nil || !strings.Contains(err.Message, want) {
			t.Errorf("%.50s: got %v, want %q", document, err, want)
		}
	}
	for document, want := range map[string]string{
		`{"sealed":[{"end_offset":-1}]}`:                                   "Invalid stop point",
		`{"sealed":[{"aborted":[{}]}]}`:                                    "Invalid stop point",
		`{"topics":[{"name":"a"},{"name":"a"}]}`:                           "more than once",
		`{"sealed":[` + strings.Repeat("{},", mirror.MaxReported) + `{}]}`: "at most 500",
	} {
		if _, err := ReadReport([]byte(document)); err == nil || !strings.Contains(err.Message, want) {
			t.Errorf("%.50s: got %v, want %q", document, err, want)
		}
	}
}

func TestPausedChangesOnlyRunningMirrors(t *testing.T) {
	before := []record.Message{
		Mirrors.Put("running", mirror.Mirror{Principal: "User:ops"}), Mirrors.Put("ended", mirror.Mirror{Ended: true}),
		Mirrors.Put("paused", mirror.Mirror{Paused: true}), statetable.ConfigRecord(Mirrors.Resource(), "invalid", "{"), Topics.Put(topicID, mirror.Topic{}),
	}
	var after []record.Message
	for i, m := range before {
		if after = append(after, record.Message{Record: Paused(m.Record.(*record.ConfigRecord))}); (after[i].Record != m.Record) != (i == 0) {
			t.Errorf("record %d: got %+v", i, after[i].Record)
		}
	}
	m, _ := Mirrors.Get(fold(t, after...), "running")
	if got := Running(fold(t, before...)); !slices.Equal(got, []string{"running"}) || !m.Paused || m.Principal != "User:ops" {
		t.Errorf("got %v and %+v", got, m)
	}
}

func FuzzDocuments(f *testing.F) {
	f.Add([]byte(`{"action":"create","mirror":"m","settings":{"source":["a:1"],"topics":"a{3}"},"credentials":{"sasl.jaas.config":"M required a=b;"}}`))
	f.Add([]byte(`{"mirror":"m","sealed":[{"partition":1,"aborted_count":1,"aborted":[{"producer_id":1}]}]}`))
	f.Fuzz(func(t *testing.T, document []byte) {
		if r, err := ReadReport(document); err == nil && len(r.Sealed) > mirror.MaxReported {
			t.Error("the report exceeds the limit")
		}
		var unchecked mirror.Change
		_ = json.Unmarshal(document, &unchecked) // Only the subject is needed.
		c, err := ReadChange(unchecked.Subject(), document)
		if err != nil || c.Settings == nil || CheckSettings(*c.Settings) != nil {
			return
		}
		d := &decision{Input: Input{Image: image.Empty()}, name: "m"}
		if d.replaceCredentials(c.Credentials) == nil && len(c.Credentials) > 0 && !reflect.DeepEqual(Credentials(fold(t, d.records...), "m"), c.Credentials) {
			t.Error("the stored credentials differ")
		}
	})
}
