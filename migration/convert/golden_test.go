package convert

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/migration/znode"
)

// loadTree reads a recorded znode tree from migration/znode/testdata.
func loadTree(t testing.TB, name string) *znode.Tree {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "znode", "testdata", name+".jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	tree := znode.NewTree()
	for line := range bytes.Lines(text) {
		var n struct {
			Path      string
			Data      *string
			Version   int32
			Ephemeral bool
		}
		if err := json.Unmarshal(line, &n); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		node := znode.Node{Version: n.Version, Ephemeral: n.Ephemeral}
		if n.Data != nil {
			node.Data = []byte(*n.Data)
		}
		tree.Add(n.Path, node)
	}
	return tree
}

// logged is a record of Apache Kafka's metadata log, as printed by its dump-log tool.
type logged struct {
	Offset kafka.Offset
	Record json.RawMessage
}

// loadLog reads the log that Apache Kafka controllers wrote during the recorded migration.
func loadLog(t testing.TB) []logged {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", "log.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	var out []logged
	for line := range bytes.Lines(text) {
		var l logged
		if err := json.Unmarshal(line, &l); err != nil {
			t.Fatal(err)
		}
		out = append(out, l)
	}
	return out
}

// The password.encoder.secret of the recorded brokers was not saved, so the tests re-encrypt the only password in the recorded trees with a test
// secret.
const (
	testSecret   = "golden-secret"
	passwordPath = "/config/brokers/2"
	passwordKey  = "listener.name.plaintext.scram-sha-256.sasl.jaas.config"
	passwordText = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
)

func reencrypt(t testing.TB, tree *znode.Tree) *znode.Tree {
	t.Helper()
	n, _ := tree.Get(passwordPath)
	config, err := znode.DecodeConfig(n.Data)
	if err != nil || config[passwordKey] == "" {
		t.Fatalf("recorded password not found: %v, %v", config, err)
	}
	if config[passwordKey], err = EncodePassword(testSecret, passwordText, [saltBytes + 16]byte{1, 2, 3}); err != nil {
		t.Fatal(err)
	}
	n.Data = znode.EncodeConfig(config)
	tree.Add(passwordPath, n)
	return tree
}

func testOptions() Options {
	next := byte(100)
	return Options{MetadataVersion: image.MV39IV0, Secret: testSecret, NewID: func() kafka.UUID {
		next++
		return kafka.UUID{15: next}
	}}
}

// TestCopyMatchesApacheKafka checks that the recorded tree converts to the same records that Apache Kafka controllers wrote for it, with the kinds in
// the same order. The order within a kind and the random ACL IDs may differ.
func TestCopyMatchesApacheKafka(t *testing.T) {
	s := znode.Decode(reencrypt(t, loadTree(t, "at-copy")))
	if err := s.Blocking(); err != nil {
		t.Fatal(err)
	}
	messages, problems := Records(s, testOptions())
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	var ours, apache []string
	for _, m := range messages {
		ours = append(ours, normalize(t, m.AppendJSON(nil)))
	}
	for _, l := range loadLog(t) {
		if l.Offset >= 264 && l.Offset <= 323 { // between BeginTransaction and the state record
			apache = append(apache, normalize(t, l.Record))
		}
	}
	if a, b := kinds(ours), kinds(apache); a != b {
		t.Errorf("got kinds\n%s\nwant, as in Apache Kafka's log,\n%s", a, b)
	}
	slices.Sort(ours)
	slices.Sort(apache)
	for i := range max(len(ours), len(apache)) {
		switch {
		case i >= len(ours):
			t.Errorf("missing: %s", apache[i])
		case i >= len(apache):
			t.Errorf("unexpected: %s", ours[i])
		case ours[i] != apache[i]:
			t.Errorf("record %d: got\n%s\nwant, as in Apache Kafka's log,\n%s", i, ours[i], apache[i])
		}
	}
	if len(ours) != 60 {
		t.Errorf("got %d records, want 60 as in Apache Kafka's log", len(ours))
	}
}

// normalize returns a record's JSON in canonical form, without the random ID of an ACL.
func normalize(t testing.TB, text []byte) string {
	t.Helper()
	var v struct {
		Type    string         `json:"type"`
		Version int            `json:"version"`
		Data    map[string]any `json:"data"`
	}
	if err := json.Unmarshal(text, &v); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	if v.Type == "ACCESS_CONTROL_ENTRY_RECORD" {
		delete(v.Data, "id")
	}
	out, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

// kinds returns the sequence of resource kinds in records, with consecutive duplicates removed. Topics, topic configs and partitions count as one
// kind, and users and quotas as another.
func kinds(records []string) string {
	var out []string
	for _, r := range records {
		kind := r
		switch {
		case strings.Contains(r, `"TOPIC_RECORD"`), strings.Contains(r, `"PARTITION_RECORD"`), strings.Contains(r, `"resourceType":2`) &&
			strings.Contains(r, "CONFIG_RECORD"):
			kind = "topics"
		case strings.Contains(r, "CONFIG_RECORD"):
			kind = "broker configs"
		case strings.Contains(r, "CLIENT_QUOTA"), strings.Contains(r, "SCRAM"):
			kind = "quotas and users"
		case strings.Contains(r, "PRODUCER_IDS"):
			kind = "producer ids"
		case strings.Contains(r, "ACCESS_CONTROL"):
			kind = "ACLs"
		}
		if len(out) == 0 || out[len(out)-1] != kind {
			out = append(out, kind)
		}
	}
	return strings.Join(out, ", ")
}

// TestCopyFoldsIntoImage checks that the records can be folded into an image that has the same content as the znodes.
func TestCopyFoldsIntoImage(t *testing.T) {
	s := znode.Decode(reencrypt(t, loadTree(t, "at-copy")))
	messages, problems := Records(s, testOptions())
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	im, err := image.Fold(image.Empty(), 0, 1, 0, messages)
	if err != nil {
		t.Fatal(err)
	}
	if im.TopicCount() != 6 || im.PartitionCount() != 24 || im.ACLCount() != 7 {
		t.Errorf("got %d topics, %d partitions, %d ACLs", im.TopicCount(), im.PartitionCount(), im.ACLCount())
	}
	if v, ok := im.ConfigValue(image.Resource{Type: image.ResourceBroker, Name: "2"}, passwordKey); !ok || v != passwordText {
		t.Errorf("got password %q, %v", v, ok)
	}
	if im.ProducerIDs().Next != 2000 {
		t.Errorf("got next producer ID %d, want 2000", im.ProducerIDs().Next)
	}
}
