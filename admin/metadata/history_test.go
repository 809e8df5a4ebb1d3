package metadata

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/conntest"
	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/batch"
)

// TestWhen checks that a time resolves to the last offset at or before it, once for each time that the log passes it.
func TestWhen(t *testing.T) {
	var log []byte
	for i, at := range []struct{ epoch, ms int64 }{{1, 1000}, {1, 2000}, {2, 1500}, {2, 3000}} { // the second leader's clock is behind
		log = batch.AppendData(log, kafka.Offset(i), kafka.LeaderEpoch(at.epoch), at.ms, [][]byte{{1, 20, 0, 0}})
	}
	path := filepath.Join(t.TempDir(), "00000000000000000000.log")
	if err := os.WriteFile(path, log, 0o600); err != nil {
		t.Fatal(err)
	}
	m, now := openMetadata(t, path), time.UnixMilli(4000)
	for text, want := range map[string][]kafka.Offset{
		"2": {2}, "now": {EndOfLog}, "@1000": {0}, "@1700": {0, 2}, "@2000": {2}, "@-1s": {3}, "@9000": {3}, "@500": nil, "x": nil, "3": {3}, "4": nil,
	} {
		if got, err := m.When(text, now); !slices.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("When(%s) = %v, %v; want %v", text, got, err, want)
		}
	}
}

// TestDiffAndChanges checks the differences between two states and the records that caused them.
func TestDiffAndChanges(t *testing.T) {
	m := openMetadata(t, apacheDir(t, "4.3.1-main"))
	before, err := m.StateAt(20)
	if err != nil {
		t.Fatal(err)
	}
	after, err := m.StateAt(EndOfLog)
	if err != nil {
		t.Fatal(err)
	}
	differences := map[string]Difference{}
	if err := Diff(before, after, "/", func(d Difference) error {
		differences[d.Path] = d
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if d := differences["/topics/t-plain/0"]; d.Before != nil || d.After == nil || len(differences) < 20 {
		t.Errorf("got %d differences; the new partition's is %+v", len(differences), d)
	}
	if err := Diff(after, after, "/", func(d Difference) error { return fmt.Errorf("%+v", d) }); err != nil {
		t.Error(err)
	}

	log := openMetadata(t, filepath.Join(m.Path, "00000000000000000000.log"))
	var changes []Change
	if err := log.Changes("/topics/t-plain", false, func(c Change) error {
		changes = append(changes, c)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if len(changes) < 2 || !strings.Contains(changes[0].Record, `"type":"TOPIC_RECORD"`) || changes[1].Path != "/topics/t-plain/0" {
		t.Errorf("changes of the topic: %+v", changes)
	}
	all := 0
	if err := log.Changes("/", true, func(c Change) error {
		if strings.Contains(c.Path, "//") || !strings.HasPrefix(c.Path, "/") {
			t.Errorf("a record has an invalid path: %+v", c)
		}
		all++
		return nil
	}); err != nil || all < 100 {
		t.Errorf("%d changes, %v", all, err)
	}
}

func TestChangesIncludeRecordsBeforeTheFirstSnapshot(t *testing.T) {
	offsets := func(path string) (all []kafka.Offset) {
		err := openMetadata(t, path).Changes("/", true, func(c Change) error {
			all = append(all, c.Offset)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	dir := openMetadata(t, apacheDir(t, "4.3.1-main")).Path
	if got, want := offsets(dir), offsets(filepath.Join(dir, "00000000000000000000.log")); !slices.Equal(got, want) {
		t.Errorf("got %d changes from the directory with snapshots, want the %d changes of its log", len(got), len(want))
	}
}

// TestAuthors checks that a change is matched to the audit event with the same resource and the closest time.
func TestAuthors(t *testing.T) {
	line := func(ms int64, who, operation, kind, name, outcome string) string {
		return fmt.Sprintf(`{"class_uid":6003,"activity_id":3,"status_code":%q,"time":%d,"actor":{"user":{"uid":%q}},"api":{"operation":%q},`+
			`"resources":[{"type":%q,"name":%q}],"src_endpoint":{"ip":"10.1.2.3"}}`+"\n", outcome, ms, who, operation, kind, name)
	}
	path := filepath.Join(t.TempDir(), "audit.jsonl")
	cut := line(5002, "User:mallory", "CreateTopics", "topic", "a", "ok")[:60] + "\n" // partial line from a power loss, followed by more lines
	text := line(5100, "User:other", "CreateTopics", "topic", "b", "ok") + cut + line(5200, "User:late", "AlterConfigs", "TOPIC", "a", "ok") +
		line(5050, "User:alice", "CreateTopics", "topic", "a", "ok") + line(5001, "User:eve", "CreateTopics", "topic", "a", "denied") +
		line(5003, "User:bob", "CreateTopics", "topic", "a", "failed") + line(5300, "User:bob", "CreateTopics", "topic", "d", "failed")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	authors, err := ReadAuthors([]string{path})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		ms   int64
		name string
		want string
	}{{5000, "a", "User:alice"}, {5000, "b", "User:other"}, {5000, "c", ""}, {5290, "d", "User:bob"}, {50_000, "a", ""}, {5190, "a", "User:late"}} {
		got := authors.Of(&Change{TimeMs: c.ms, about: resourceName{"topic", c.name}})
		if (got == nil) != (c.want == "") || got != nil && (got.Principal != c.want || got.Client != "10.1.2.3") {
			t.Errorf("topic %s at %d: got author %+v, want %q", c.name, c.ms, got, c.want)
		}
	}
	if _, err := ReadAuthors([]string{filepath.Join(goldenLogs, "4.3.1-main", "00000000000000000000.log")}); err == nil {
		t.Error("a metadata log was accepted as an audit log")
	}
}

// TestLoggedAuthors checks that an author in the log applies to the following records, but not to records of the next epoch if some of the author's
// records were lost.
func TestLoggedAuthors(t *testing.T) {
	var log []byte
	var at kafka.Offset
	write := func(epoch kafka.LeaderEpoch, records ...record.Record) {
		var values [][]byte
		for _, r := range records {
			value, err := record.Message{Record: r}.Append(nil)
			if err != nil {
				t.Fatal(err)
			}
			values = append(values, value)
		}
		log = batch.AppendData(log, at, epoch, 1000, values)
		at += kafka.Offset(len(records))
	}
	topic := func(n byte) record.Record {
		return &record.TopicRecord{Name: fmt.Sprint("t", n), TopicID: kafka.TopicID{n}}
	}
	alice := record.Author{Principal: "User:alice", Client: "10.1.2.3", Forwarder: "10.1.0.7", Request: 19, Records: 3}
	write(1, topic(0), alice.NoOp(), topic(1))
	write(1, topic(2)) // the author's third record was lost
	write(2, topic(3))
	path := filepath.Join(t.TempDir(), "00000000000000000000.log")
	if err := os.WriteFile(path, log, 0o600); err != nil {
		t.Fatal(err)
	}
	var who []string
	if err := openMetadata(t, path).Changes("/topics", false, func(c Change) error {
		name := "-"
		if c.Author != nil {
			name = c.Author.Principal + " " + c.Author.Request + " " + c.Author.Forwarder
		}
		who = append(who, name)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if want := "User:alice CreateTopics 10.1.0.7"; !slices.Equal(who, []string{"-", want, want, "-"}) {
		t.Errorf("got authors %q", who)
	}
}

// TestFetchHistory checks that the oldest snapshot is fetched, not the latest, if the leader's log starts after a snapshot with a lower epoch than
// its first batch.
func TestFetchHistory(t *testing.T) {
	dir := apacheDir(t, "4.3.1-main")
	whole := openMetadata(t, dir)
	oldest := whole.checkpoints[0]
	image, err := os.ReadFile(oldest.path)
	if err != nil {
		t.Fatal(err)
	}
	var log []byte
	var end kafka.Offset
	for v, err := range whole.Batches(oldest.id.Offset, EndOfLog) {
		if err != nil {
			t.Fatal(err)
		}
		log, end = append(log, v...), v.EndOffset()
	}
	first, _, err := batch.Next(log)
	if err != nil {
		t.Fatal(err)
	}
	h := protocol.NewHandlers[listener.Handler](protocol.Controller)
	h.Bind(protocol.Key(kmsg.Fetch), func(_ context.Context, r *listener.Request) (listener.Response, error) {
		requested := r.Body.(*kmsg.FetchRequest).Topics[0]
		part := kmsg.NewFetchResponseTopicPartition()
		part.LogStartOffset, part.HighWatermark, part.RecordBatches = int64(oldest.id.Offset), int64(end), []byte{}
		part.CurrentLeader.LeaderEpoch = int32(first.Epoch())
		switch from := kafka.Offset(requested.Partitions[0].FetchOffset); {
		case from < oldest.id.Offset:
			part.SnapshotID.EndOffset, part.SnapshotID.Epoch = 1<<40, 9 // a snapshot that is not served
		case from <= first.LastOffset():
			part.RecordBatches = log
		}
		topic := kmsg.NewFetchResponseTopic()
		topic.Topic, topic.TopicID, topic.Partitions = requested.Topic, requested.TopicID, []kmsg.FetchResponseTopicPartition{part}
		resp := kmsg.NewPtrFetchResponse()
		resp.Topics = append(resp.Topics, topic)
		return listener.Reply(resp), nil
	})
	h.Bind(protocol.Key(kmsg.FetchSnapshot), func(_ context.Context, r *listener.Request) (listener.Response, error) {
		requested := r.Body.(*kmsg.FetchSnapshotRequest).Topics[0].Partitions[0]
		part := kmsg.NewFetchSnapshotResponseTopicPartition()
		part.Position, part.Size, part.Bytes = requested.Position, int64(len(image)), image[requested.Position:]
		if requested.SnapshotID.EndOffset != int64(oldest.id.Offset) || requested.SnapshotID.Epoch != int32(oldest.id.Epoch) {
			part.ErrorCode, part.Bytes = 98, []byte{} // SNAPSHOT_NOT_FOUND
		}
		topic := kmsg.NewFetchSnapshotResponseTopic()
		topic.Topic, topic.Partitions = kafka.MetadataTopic, []kmsg.FetchSnapshotResponseTopicPartition{part}
		resp := kmsg.NewPtrFetchSnapshotResponse()
		resp.Topics = append(resp.Topics, topic)
		return listener.Reply(resp), nil
	})
	to := filepath.Join(t.TempDir(), nodedir.MetadataDir)
	if err := os.Mkdir(to, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := FetchHistory(t.Context(), (conn.Access{Brokers: []string{conntest.Serve(t, h)}, Timeout: time.Minute}), to); err != nil {
		t.Fatal(err)
	}
	got := openMetadata(t, to)
	if len(got.checkpoints) != 1 || got.checkpoints[0].id != oldest.id {
		t.Errorf("got checkpoints %+v", got.checkpoints)
	}
	if s, err := got.StateAt(EndOfLog); err != nil || s.Image.At().Offset < oldest.id.Offset {
		t.Errorf("%+v, %v", s, err)
	}
}

func TestFetchHistoryReadsEpochsBeforeTheOldestSnapshot(t *testing.T) {
	noOp := []byte{1, 20, 0, 0}
	address := serveFetches(t, func(requested kmsg.FetchRequestTopicPartition, part *kmsg.FetchResponseTopicPartition) {
		part.LogStartOffset, part.HighWatermark, part.CurrentLeader.LeaderEpoch = 0, 6, 2
		if requested.FetchOffset == 0 || requested.LastFetchedEpoch < 2 {
			part.SnapshotID.EndOffset, part.SnapshotID.Epoch = 6, 2
			return
		}
		// Each response has one batch of two records, and only the last batch belongs to epoch 2.
		base := kafka.Offset(requested.FetchOffset / 2 * 2)
		part.RecordBatches = batch.AppendData(nil, base, kafka.LeaderEpoch(1+base/4), 1000, [][]byte{noOp, noOp})
	})
	access := conn.Access{Brokers: []string{address}, Timeout: time.Minute}
	if err := History(t.Context(), access, func(m *Log) error { return m.reaches(5) }); err != nil {
		t.Error(err)
	}
}
