package convert

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/migration/znode"
)

// logTypes lists the record types in the recorded log.
var logTypes = map[string]func() record.Record{
	"TOPIC_RECORD":                      func() record.Record { return &record.TopicRecord{} },
	"REMOVE_TOPIC_RECORD":               func() record.Record { return &record.RemoveTopicRecord{} },
	"PARTITION_RECORD":                  func() record.Record { return &record.PartitionRecord{} },
	"PARTITION_CHANGE_RECORD":           func() record.Record { return &record.PartitionChangeRecord{Leader: -2, LeaderRecoveryState: -1} },
	"CONFIG_RECORD":                     func() record.Record { return &record.ConfigRecord{} },
	"CLIENT_QUOTA_RECORD":               func() record.Record { return &record.ClientQuotaRecord{} },
	"USER_SCRAM_CREDENTIAL_RECORD":      func() record.Record { return &record.UserScramCredentialRecord{} },
	"ACCESS_CONTROL_ENTRY_RECORD":       func() record.Record { return &record.AccessControlEntryRecord{} },
	"PRODUCER_IDS_RECORD":               func() record.Record { return &record.ProducerIDsRecord{} },
	"REGISTER_BROKER_RECORD":            func() record.Record { return &record.RegisterBrokerRecord{} },
	"BROKER_REGISTRATION_CHANGE_RECORD": func() record.Record { return &record.BrokerRegistrationChangeRecord{} },
	"REGISTER_CONTROLLER_RECORD":        func() record.Record { return &record.RegisterControllerRecord{} },
	"FEATURE_LEVEL_RECORD":              func() record.Record { return &record.FeatureLevelRecord{} },
	"ZK_MIGRATION_STATE_RECORD":         func() record.Record { return &record.ZkMigrationStateRecord{} },
	"BEGIN_TRANSACTION_RECORD":          func() record.Record { return &record.BeginTransactionRecord{} },
	"END_TRANSACTION_RECORD":            func() record.Record { return &record.EndTransactionRecord{} },
	"NO_OP_RECORD":                      func() record.Record { return &record.NoOpRecord{} },
}

// parseRecord parses a record printed by Apache Kafka's dump-log tool.
func parseRecord(t testing.TB, text []byte) record.Record {
	t.Helper()
	var v struct {
		Type string
		Data map[string]json.RawMessage
	}
	if err := json.Unmarshal(text, &v); err != nil {
		t.Fatal(err)
	}
	make, ok := logTypes[v.Type]
	if !ok {
		t.Fatalf("unexpected record type %s in the log", v.Type)
	}
	r := make()
	parseStruct(t, reflect.ValueOf(r).Elem(), v.Data)
	return r
}

// parseStruct fills the fields of a struct by their names in Kafka's schemas.
func parseStruct(t testing.TB, into reflect.Value, data map[string]json.RawMessage) {
	t.Helper()
	for i := range into.NumField() {
		name, _, _ := strings.Cut(into.Type().Field(i).Tag.Get("kafka"), ",")
		raw, ok := data[name]
		if name == "" || !ok {
			continue
		}
		parseValue(t, into.Field(i), raw)
	}
}

func parseValue(t testing.TB, into reflect.Value, raw json.RawMessage) {
	t.Helper()
	elem := into.Type()
	if elem.Kind() == reflect.Slice && elem.Elem().Kind() == reflect.Struct {
		var list []map[string]json.RawMessage
		if err := json.Unmarshal(raw, &list); err != nil {
			t.Fatal(err)
		}
		out := reflect.MakeSlice(elem, len(list), len(list))
		for i, m := range list {
			parseStruct(t, out.Index(i), m)
		}
		into.Set(out)
		return
	}
	if err := json.Unmarshal(raw, into.Addr().Interface()); err != nil {
		t.Fatalf("cannot decode %s into %v: %v", raw, elem, err)
	}
}

// replayLog folds the log one record at a time and calls each with the resulting changes.
func replayLog(t testing.TB, each func(l logged, c *image.Changes)) {
	t.Helper()
	im := image.Empty()
	for _, l := range loadLog(t) {
		d := image.NewDelta(im)
		switch r := parseRecord(t, l.Record).(type) {
		case *record.BeginTransactionRecord, *record.EndTransactionRecord: // these do not change the image
		default:
			if err := d.ReplayAt(l.Offset, r); err != nil {
				t.Fatalf("offset %d: %v", l.Offset, err)
			}
		}
		next := d.Apply(image.Position{Offset: l.Offset})
		each(l, d.Changes(next))
		im = next
	}
}

func writeOptions(epoch kafka.LeaderEpoch) WriteOptions {
	return WriteOptions{ControllerEpoch: epoch, Secret: testSecret, Random: func() [saltBytes + 16]byte { return [saltBytes + 16]byte{7} }}
}

// recordedCheckpoints returns the names of the trees recorded during dual write, keyed by the log offset in their /migration znode.
func recordedCheckpoints(t *testing.T) map[kafka.Offset]string {
	t.Helper()
	out := map[kafka.Offset]string{}
	for _, name := range []string{"dual-write", "dual-write-changed", "after-failover"} {
		out[znode.Decode(loadTree(t, name)).Migration.Value.Offset] = name
	}
	return out
}

// checkpointsBetween returns the checkpoints with offsets in [before, at). It takes a range because no-op records were removed from the test data.
func checkpointsBetween(checkpoints map[kafka.Offset]string, before, at kafka.Offset) []string {
	var out []string
	for offset, name := range checkpoints {
		if offset >= before && offset < at {
			out = append(out, name)
		}
	}
	return out
}

// TestDualWriteMatchesApacheKafka replays Apache Kafka's log and applies kvorum's dual write to the tree from the time of the metadata copy. At three
// checkpoints it compares the result with the tree that Apache Kafka's dual write produced. The znodes must be equal as JSON, and the version of
// every state znode must equal the partition epoch. sameNode documents the allowed differences.
func TestDualWriteMatchesApacheKafka(t *testing.T) {
	checkpoints := recordedCheckpoints(t)
	tree := reencrypt(t, loadTree(t, "at-copy"))
	compared, before := 0, kafka.Offset(0)
	var im *image.Image
	replayLog(t, func(l logged, c *image.Changes) {
		for _, name := range checkpointsBetween(checkpoints, before, l.Offset) {
			compared++
			compareTrees(t, name, tree, reencrypt(t, loadTree(t, name)), im)
		}
		before, im = l.Offset, c.New
		if l.Offset <= 325 {
			return // records of the metadata copy, which ZooKeeper already has
		}
		w := Changed(c, writeOptions(6))
		for _, p := range w.Problems {
			t.Errorf("offset %d: %v", l.Offset, p)
		}
		writes := Writes(tree, w.Nodes)
		for _, write := range writes {
			if !tree.Apply(write) {
				t.Fatalf("offset %d: ZooKeeper would reject %v %s at version %d", l.Offset, write.Op, write.Path, write.Version)
			}
		}
	})
	if compared != len(checkpoints) {
		t.Errorf("compared %d checkpoints, want %d", compared, len(checkpoints))
	}
}

// managed lists the path prefixes that dual write modifies.
var managed = []string{znode.TopicsPath, "/config/topics", "/config/brokers", "/config/users", "/config/clients", "/config/ips",
	"/kafka-acl/", "/kafka-acl-extended/", znode.ProducerIDBlockPath}

// compareTrees compares kvorum's tree with Apache Kafka's.
func compareTrees(t *testing.T, name string, ours, apache *znode.Tree, im *image.Image) {
	t.Helper()
	for _, path := range append(ours.Paths(), apache.Paths()...) {
		under := false
		for _, root := range managed {
			under = under || strings.HasPrefix(path, root)
		}
		if !under {
			continue
		}
		a, inOurs := ours.Get(path)
		b, inApache := apache.Get(path)
		if inOurs != inApache {
			t.Errorf("%s: %s exists: got %v, want %v as in Apache Kafka", name, path, inOurs, inApache)
			continue
		}
		if same, why := sameNode(path, a.Data, b.Data); !same {
			t.Errorf("%s: %s %s\nkvorum       %s\nApache Kafka %s", name, path, why, a.Data, b.Data)
		}
		if znode.Base(path) == "state" {
			checkVersion(t, name, path, a, im)
		}
	}
}

// sameNode reports whether kvorum's znode data matches Apache Kafka's. It allows these differences:
//
//   - The controller_epoch in a partition state. After a failover, Apache Kafka controllers rewrite every state with their own epoch, while kvorum
//     writes only what changed. This test uses one epoch for both controllers.
//   - Passwords, because each encryption has its own salt.
//   - {"version":1,"config":{}} for an entity, which is equivalent to no data.
func sameNode(path string, ours, apache []byte) (bool, string) {
	if len(ours) == 0 || len(apache) == 0 {
		return len(ours) == len(apache), "has data in only one tree"
	}
	var a, b map[string]any
	if err := json.Unmarshal(ours, &a); err != nil {
		return false, err.Error()
	}
	if err := json.Unmarshal(apache, &b); err != nil {
		return false, err.Error()
	}
	if znode.Base(path) == "state" {
		delete(a, "controller_epoch")
		delete(b, "controller_epoch")
	}
	for _, m := range []map[string]any{a, b} {
		if config, ok := m["config"].(map[string]any); ok {
			if _, ok := config[passwordKey]; ok {
				config[passwordKey] = "a password"
			}
		}
		if rules, ok := m["acls"].([]any); ok { // order does not matter
			set := map[string]bool{}
			for _, r := range rules {
				set[fmt.Sprint(r)] = true
			}
			m["acls"] = set
		}
	}
	return reflect.DeepEqual(a, b), "differs"
}

// checkVersion checks that the version of a state znode equals the partition epoch.
func checkVersion(t *testing.T, name, path string, n znode.Node, im *image.Image) {
	t.Helper()
	part := strings.Split(path, "/")
	id, err := znode.ParsePartition(part[5])
	if err != nil {
		t.Fatal(err)
	}
	if p := im.TopicByName(part[3]).Partition(id); int32(p.PartitionEpoch) != n.Version {
		t.Errorf("%s: %s has version %d, want partition epoch %d", name, path, n.Version, p.PartitionEpoch)
	}
}

// TestReconciliationSkipsUnchangedZNodes checks that reconciling an image against the tree that Apache Kafka's dual write produced from it writes
// nothing. Apache Kafka itself rewrites seven quotas after the metadata copy, and every topic and partition after a failover.
func TestReconciliationSkipsUnchangedZNodes(t *testing.T) {
	checkpoints := recordedCheckpoints(t)
	before := kafka.Offset(0)
	var im *image.Image
	compared := 0
	replayLog(t, func(l logged, c *image.Changes) {
		for _, name := range checkpointsBetween(checkpoints, before, l.Offset) {
			compared++
			tree := reencrypt(t, loadTree(t, name))
			w := All(im, writeOptions(7))
			for _, p := range w.Problems {
				t.Errorf("%s: %v", name, p)
			}
			for _, write := range Writes(tree, append(w.Nodes, Extra(tree, im, w.Nodes)...)) {
				t.Errorf("%s: %v %s %s", name, write.Op, write.Path, write.Data)
			}
		}
		before, im = l.Offset, c.New
	})
	if compared != len(checkpoints) {
		t.Errorf("compared %d checkpoints, want %d", compared, len(checkpoints))
	}
}
