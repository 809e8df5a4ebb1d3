package migration_test

import (
	"bytes"
	"strings"
	"testing"

	"kvorum/migration/znode"
)

// seed adds the recorded znodes whose paths match chosen to the corpus, plus a few malformed inputs.
func seed(f *testing.F, chosen func(path string) bool) {
	for _, name := range []string{"at-copy", "after-failover"} {
		tree := loadTree(f, name)
		for _, path := range tree.Paths() {
			if n, _ := tree.Get(path); chosen(path) && len(n.Data) > 0 {
				f.Add(n.Data)
			}
		}
	}
	for _, bad := range []string{"", "{}", "null", "\x00", `{"version":1}`, `{"version":3,"partitions":{"0":null}}`, `{"version":5,"endpoints":[":"]}`} {
		f.Add([]byte(bad))
	}
}

func below(root string) func(string) bool {
	return func(path string) bool { return path == root || strings.HasPrefix(path, root+"/") }
}

// fuzzRoundTrip checks that any input that decodes has a stable encoding: decoding the encoded value and encoding it again gives the same bytes.
func fuzzRoundTrip[T any](f *testing.F, decode func([]byte) (T, error), encode func(T) []byte) {
	f.Fuzz(func(t *testing.T, data []byte) {
		v, err := decode(data)
		if err != nil {
			return
		}
		once := encode(v)
		w, err := decode(once)
		if err != nil {
			t.Fatalf("%q was encoded as %q, which does not decode: %v", data, once, err)
		}
		if twice := encode(w); !bytes.Equal(once, twice) {
			t.Fatalf("%q was encoded as %q, then as %q", data, once, twice)
		}
	})
}

func FuzzTopic(f *testing.F) {
	seed(f, func(path string) bool { return znode.Parent(path) == znode.TopicsPath })
	fuzzRoundTrip(f, func(b []byte) (znode.Topic, error) { return znode.DecodeTopic("t", b) }, znode.Topic.Encode)
}

func FuzzPartitionState(f *testing.F) {
	seed(f, func(path string) bool { return znode.Base(path) == "state" })
	fuzzRoundTrip(f, znode.DecodePartitionState, znode.PartitionState.Encode)
}

func FuzzConfig(f *testing.F) {
	seed(f, below("/config"))
	fuzzRoundTrip(f, znode.DecodeConfig, znode.EncodeConfig)
}

func FuzzACLs(f *testing.F) {
	seed(f, below(znode.LiteralACLsPath))
	fuzzRoundTrip(f, znode.DecodeACLs, func(e []znode.ACLEntry) []byte { a := znode.ACLs{Entries: e}; return a.Encode() })
}

func FuzzToken(f *testing.F) {
	f.Add([]byte(`{"version":3,"owner":"User%3Aalice","tokenRequester":"User%3Abob","renewers":["User%3Acarol"],` +
		`"issueTimestamp":1,"maxTimestamp":3,"expiryTimestamp":2,"tokenId":"x"}`))
	f.Add([]byte(`{"version":1,"owner":"User%3Aalice","renewers":[],"issueTimestamp":1,"maxTimestamp":3,"expiryTimestamp":2,"tokenId":"x"}`))
	fuzzRoundTrip(f, znode.DecodeToken, znode.Token.Encode)
}

func FuzzController(f *testing.F) {
	seed(f, below(znode.ControllerPath))
	fuzzRoundTrip(f, znode.DecodeController, znode.Controller.Encode)
}

func FuzzControllerEpoch(f *testing.F) {
	seed(f, below(znode.ControllerEpochPath))
	fuzzRoundTrip(f, znode.DecodeControllerEpoch, znode.EncodeControllerEpoch)
}

func FuzzMigration(f *testing.F) {
	seed(f, below(znode.MigrationPath))
	fuzzRoundTrip(f, znode.DecodeMigration, znode.Migration.Encode)
}

func FuzzProducerIDBlock(f *testing.F) {
	seed(f, below(znode.ProducerIDBlockPath))
	fuzzRoundTrip(f, znode.DecodeProducerIDBlock, func(b *znode.ProducerIDBlock) []byte {
		if b == nil {
			return nil
		}
		return b.Encode()
	})
}

func FuzzScram(f *testing.F) {
	f.Add([]byte("salt=YQ==,stored_key=YQ==,server_key=YQ==,iterations=4096"))
	fuzzRoundTrip(f, func(b []byte) (znode.Scram, error) { return znode.DecodeScram(string(b)) }, func(s znode.Scram) []byte { return []byte(s.Encode()) })
}

// FuzzReadOnly covers the znodes that kvorum reads but never writes.
func FuzzReadOnly(f *testing.F) {
	seed(f, func(path string) bool {
		return znode.Parent(path) == znode.BrokerIDsPath || path == znode.FeaturePath || path == znode.ClusterIDPath
	})
	f.Add([]byte(`{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1,2]}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if b, err := znode.DecodeBroker(1, data); err == nil && (b.Version < 1 || b.Version > 5) {
			t.Errorf("accepted a broker at version %d", b.Version)
		}
		if id, err := znode.DecodeClusterID(data); err == nil && len(id) > len(data) {
			t.Error("the cluster ID is longer than the znode")
		}
		_, _ = znode.DecodeFeature(data)
		_, _ = znode.DecodeReassignments(data)
		if name, err := znode.Desanitize(string(data)); err == nil {
			if back, err := znode.Desanitize(znode.Sanitize(name)); err != nil || back != name {
				t.Errorf("round trip of %q: got %q, %v", name, back, err)
			}
		}
	})
}

// FuzzDecode puts arbitrary bytes at a path in a recorded tree. The znode must produce a value or a problem, and the other znodes must still be
// decoded.
func FuzzDecode(f *testing.F) {
	for _, path := range loadTree(f, "before").Paths() {
		f.Add(path, []byte("{}"))
	}
	f.Add("/brokers/topics/x/partitions/0/state", []byte("x"))
	tree := loadTree(f, "before")
	f.Fuzz(func(t *testing.T, path string, data []byte) {
		if !strings.HasPrefix(path, "/") || strings.Count(path, "/") > 8 {
			return
		}
		old, existed := tree.Get(path)
		tree.Add(path, znode.Node{Data: data})
		s := znode.Decode(tree)
		if len(s.Topics) < 4 && len(s.Deletions) == 0 {
			t.Errorf("%q with %q left %d topics: %v", path, data, len(s.Topics), s.Problems)
		}
		if existed {
			tree.Add(path, old)
		} else {
			tree.Remove(path)
		}
	})
}
