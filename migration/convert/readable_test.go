package convert

import (
	"math"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/migration/znode"
)

// reconcile writes the image of the records to tree, as a new active controller does.
func reconcile(t *testing.T, tree *znode.Tree, o WriteOptions, records ...record.Record) []znode.Problem {
	t.Helper()
	d := image.NewDelta(image.Empty())
	for _, r := range records {
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	im := d.Apply(image.Position{Offset: 9, Epoch: 1})
	o.Random = func() (out [saltBytes + 16]byte) { return out }
	wanted := All(im, o)
	for _, w := range Writes(tree, append(wanted.Nodes, Extra(tree, im, wanted.Nodes)...)) {
		if !tree.Apply(w) {
			t.Fatalf("%v %s was rejected", w.Op, w.Path)
		}
	}
	return wanted.Problems
}

func configOf(kind image.ResourceType, resource, name, value string) record.Record {
	return &record.ConfigRecord{ResourceType: int8(kind), ResourceName: resource, Name: name, Value: &value}
}

func TestUnreadableZNodesAreRepaired(t *testing.T) {
	tree := znode.NewTree()
	for _, path := range []string{"/config", "/config/clients", "/config/ips", "/config/ips/%3A%3A1"} {
		tree.Add(path, znode.Node{})
	}
	tree.Add("/config/clients/c", znode.Node{Data: znode.EncodeConfig(map[string]string{"producer_byte_rate": "9.223372036854776E18"})})
	id := kafka.TopicID{15: 1}
	problems := reconcile(t, tree, WriteOptions{},
		&record.TopicRecord{Name: "t", TopicID: id},
		&record.PartitionRecord{TopicID: id, Replicas: []kafka.BrokerID{1, 2}, Leader: kafka.NoLeader, EligibleLeaderReplicas: []kafka.BrokerID{2}},
		configOf(image.ResourceTopic, "t", "leader.replication.throttled.replicas", "00:1, 1:1,"),
		configOf(image.ResourceTopic, "t", "remote.log.copy.disable", "true"),
		&record.ClientQuotaRecord{Entity: []record.QuotaEntity{part("client-id", "c")}, Key: "producer_byte_rate", Value: math.MaxInt64},
		&record.ClientQuotaRecord{Entity: []record.QuotaEntity{part("ip", "::1")}, Key: "connection_creation_rate", Value: 5},
		&record.ClientQuotaRecord{Entity: []record.QuotaEntity{part("ip", "::1%lo")}, Key: "connection_creation_rate", Value: 5},
		&record.AccessControlEntryRecord{ID: id, ResourceType: 5, ResourceName: "x", PatternType: 3, Principal: "User:a", Operation: 15, PermissionType: 3})
	if len(problems) != 3 {
		t.Errorf("want problems for a config, an address and an ACL, got %v", problems)
	}
	for path, want := range map[string]string{
		"/config/clients/c": `"9223372036854775807"`, "/config/topics/t": `{"leader.replication.throttled.replicas":"00:1,1:1"}`,
		znode.StatePath("t", 0): `"isr":[2]`,
	} {
		if n, _ := tree.Get(path); !strings.Contains(string(n.Data), want) {
			t.Errorf("%s is %s, want %s", path, n.Data, want)
		}
	}
	if got := tree.Children(znode.IPConfigsPath); !slices.Equal(got, []string{"::1"}) {
		t.Errorf("znodes of IP addresses: %q", got)
	}
}

func TestPasswordsStayReadableForTheBrokers(t *testing.T) {
	const key = "listener.name.x.ssl.key.password"
	tree := znode.NewTree()
	for _, step := range []struct {
		name               string
		o                  WriteOptions
		password, wantKind string
	}{
		{"default cipher", WriteOptions{Secret: testSecret}, "a", cipherCBC},
		{"configured cipher", WriteOptions{Secret: testSecret, Cipher: cipherGCM}, "a", cipherGCM},
		{"cipher of the znode", WriteOptions{Secret: testSecret}, "b", cipherGCM},
		{"no secret", WriteOptions{}, "b", cipherGCM},
	} {
		problems := reconcile(t, tree, step.o, configOf(image.ResourceBroker, "1", key, step.password), configOf(image.ResourceBroker, "1", "step", step.name))
		n, _ := tree.Get("/config/brokers/1")
		have, _ := znode.DecodeConfig(n.Data)
		got, err := DecodePassword(testSecret, have[key])
		if got != step.password || cipherOf(have[key]) != step.wantKind || have["step"] != step.name || (len(problems) > 0) != (step.o.Secret == "") {
			t.Errorf("%s: password %q (%v) in %s, problems %v", step.name, got, err, n.Data, problems)
		}
	}
}
