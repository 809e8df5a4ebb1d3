package migration_test

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/migration/znode"
)

// dumps lists the recorded trees in znode/testdata.
var dumps = []string{"before", "at-copy", "dual-write", "dual-write-changed", "after-failover", "rolled-back", "epoch-above"}

// loadTree reads a recorded tree.
func loadTree(t testing.TB, name string) *znode.Tree {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("znode", "testdata", name+".jsonl"))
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

func TestRecordedTreesAreRead(t *testing.T) {
	for _, name := range dumps {
		t.Run(name, func(t *testing.T) {
			s := znode.Decode(loadTree(t, name))
			for _, p := range s.Problems {
				t.Error(p)
			}
			if s.ClusterID == "" || s.ControllerEpoch == nil || len(s.Topics) == 0 {
				t.Errorf("got cluster ID %q, controller epoch %v, %d topics", s.ClusterID, s.ControllerEpoch, len(s.Topics))
			}
		})
	}
}

func TestDecodeTreeAtCopy(t *testing.T) {
	s := znode.Decode(loadTree(t, "at-copy"))
	if s.ControllerEpoch.Value != 2 || s.Controller.Value.ID != 1 || s.Controller.Value.KRaftEpoch != -1 {
		t.Errorf("unexpected controller %+v at epoch %+v", s.Controller, s.ControllerEpoch)
	}
	if s.Migration.Value != znode.NoMigration || s.Migration.Value.Copied() {
		t.Errorf("unexpected migration %+v", s.Migration)
	}
	if want := (znode.ProducerIDBlock{Broker: 1, Start: 1000, End: 1999}); s.ProducerIDs.Value != want {
		t.Errorf("unexpected producer IDs %+v", s.ProducerIDs)
	}
	got := map[string]int{
		"brokers": len(s.Brokers), "topics": len(s.Topics), "broker configs": len(s.BrokerConfigs), "users": len(s.Users),
		"user clients": len(s.UserClients), "clients": len(s.Clients), "ips": len(s.IPs), "acls": len(s.ACLs), "tokens": len(s.Tokens),
	}
	want := map[string]int{
		"brokers": 3, "topics": 6, "broker configs": 3, "users": 3, "user clients": 2, "clients": 1, "ips": 1, "acls": 6, "tokens": 0,
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if b := s.Brokers[2]; b.ID != 3 ||
		!reflect.DeepEqual(b.Endpoints, []znode.Endpoint{{Listener: "PLAINTEXT", Protocol: "PLAINTEXT", Host: "127.0.0.1", Port: 41093}}) {
		t.Errorf("unexpected broker %+v", b)
	}
}

// TestEncodersMatchRecordedZNodes decodes and re-encodes every recorded znode. The result must be equal as JSON to what Apache Kafka's brokers and
// controllers wrote.
func TestEncodersMatchRecordedZNodes(t *testing.T) {
	for _, name := range dumps {
		t.Run(name, func(t *testing.T) {
			tree := loadTree(t, name)
			count := 0
			for _, path := range tree.Paths() {
				n, _ := tree.Get(path)
				again := reencode(t, path, n.Data)
				if again == nil {
					continue
				}
				count++
				if !sameJSON(t, n.Data, again) {
					t.Errorf("%s\nread    %s\nwritten %s", path, n.Data, again)
				}
			}
			if count < 20 {
				t.Errorf("compared only %d znodes", count)
			}
		})
	}
}

// reencode decodes and encodes a znode. It returns nil for znodes that kvorum never writes.
func reencode(t *testing.T, path string, data []byte) []byte {
	t.Helper()
	if len(data) == 0 {
		return nil
	}
	part := strings.Split(path, "/")[1:]
	switch {
	case path == znode.ControllerPath:
		return must(t, path, data, znode.DecodeController).Encode()
	case path == znode.ControllerEpochPath:
		return znode.EncodeControllerEpoch(must(t, path, data, znode.DecodeControllerEpoch))
	case path == znode.MigrationPath:
		return must(t, path, data, znode.DecodeMigration).Encode()
	case path == znode.ProducerIDBlockPath:
		return must(t, path, data, znode.DecodeProducerIDBlock).Encode()
	case znode.Parent(path) == znode.TopicsPath:
		decode := func(data []byte) (znode.Topic, error) { return znode.DecodeTopic(znode.Base(path), data) }
		return must(t, path, data, decode).Encode()
	case znode.Base(path) == "state":
		return must(t, path, data, znode.DecodePartitionState).Encode()
	case znode.Parent(path) == znode.ConfigChangesPath:
		var change struct {
			Entity string `json:"entity_path"`
		}
		if err := json.Unmarshal(data, &change); err != nil {
			t.Fatal(err)
		}
		return znode.EncodeConfigChange(change.Entity)
	case part[0] == "config":
		return znode.EncodeConfig(must(t, path, data, znode.DecodeConfig))
	case strings.HasPrefix(path, znode.LiteralACLsPath+"/"), strings.HasPrefix(path, znode.PrefixedACLsPath+"/"):
		a := znode.ACLs{Entries: must(t, path, data, znode.DecodeACLs)}
		return a.Encode()
	}
	return nil
}

func must[T any](t *testing.T, path string, data []byte, decode func([]byte) (T, error)) T {
	t.Helper()
	v, err := decode(data)
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return v
}

func sameJSON(t *testing.T, a, b []byte) bool {
	t.Helper()
	var x, y any
	if err := json.Unmarshal(a, &x); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(b, &y); err != nil {
		t.Fatal(err)
	}
	return reflect.DeepEqual(x, y)
}

func TestChangeNotifications(t *testing.T) {
	tree := loadTree(t, "dual-write-changed")
	find := func(prefix string, data []byte) bool {
		for _, name := range tree.Children(znode.Parent(prefix)) {
			n, _ := tree.Get(znode.Parent(prefix) + "/" + name)
			if bytes.Equal(n.Data, data) {
				return true
			}
		}
		return false
	}
	for _, a := range znode.Decode(tree).ACLs {
		if prefix, data := a.Change(); !find(prefix, data) {
			t.Errorf("notification %s for %s not found in Apache Kafka's tree", data, a.Path())
		}
	}
}

// TestScramRoundTrip uses the credentials of the recorded users.
func TestScramRoundTrip(t *testing.T) {
	count := 0
	for _, u := range znode.Decode(loadTree(t, "dual-write-changed")).Users {
		for _, name := range []string{znode.ScramSHA256, znode.ScramSHA512} {
			text, ok := u.Config[name]
			if !ok {
				continue
			}
			s, err := znode.DecodeScram(text)
			if err != nil {
				t.Fatalf("%s: %v", u.Path, err)
			}
			if count++; s.Encode() != text {
				t.Errorf("%s of %s: encoded as %s", name, u.Name, s.Encode())
			}
		}
	}
	if count < 3 {
		t.Errorf("found only %d credentials", count)
	}
}

func TestSanitize(t *testing.T) {
	for name, node := range map[string]string{
		"alice": "alice", "team a@corp": "team%20a%40corp", "a*b+c": "a%2Ab%2Bc", "<default>": "%3Cdefault%3E",
		"User:x": "User%3Ax", "ü~": "%C3%BC%7E", "A.b-c_9": "A.b-c_9",
	} {
		if got := znode.Sanitize(name); got != node {
			t.Errorf("Sanitize(%q) = %q, want %q", name, got, node)
		}
		if got, err := znode.Desanitize(node); err != nil || got != name {
			t.Errorf("Desanitize(%q) = %q, %v", node, got, err)
		}
	}
	for _, bad := range []string{"%", "%4", "%zz", "a%"} {
		if got, err := znode.Desanitize(bad); err == nil {
			t.Errorf("Desanitize(%q) = %q", bad, got)
		}
	}
	if znode.EntityNode("") != znode.DefaultEntity || znode.EntityNode(znode.DefaultEntity) == znode.DefaultEntity {
		t.Error("a user named <default> must be distinct from the default user")
	}
}

func TestPaths(t *testing.T) {
	if got := znode.StatePath("t", 3); got != "/brokers/topics/t/partitions/3/state" {
		t.Error(got)
	}
	if got := znode.ACLPath(znode.PatternPrefixed, znode.ResourceTransactionalID, "x"); got != "/kafka-acl-extended/prefixed/TransactionalId/x" {
		t.Error(got)
	}
	if znode.Parent("/a") != "/" || znode.Parent("/a/b") != "/a" || znode.Base("/a/b") != "b" || znode.BrokerPath(kafka.BrokerID(7)) != "/brokers/ids/7" {
		t.Error("wrong result from Parent, Base or BrokerPath")
	}
}
