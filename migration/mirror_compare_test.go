package migration_test

import (
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/migration/convert"
	"kvorum/migration/mirror"
	"kvorum/migration/znode"
)

// random returns the salt and the initialization vector of every password.
func random() [272]byte { return [272]byte{1} }

const secret = "the brokers' secret"

// sample returns an image with one item of every kind.
func sample(t *testing.T) *image.Image {
	t.Helper()
	id := kafka.TopicID{15: 1}
	value, password, user := "1", "hunter2", "a user"
	d := image.NewDelta(image.Empty())
	for _, r := range []record.Record{
		&record.TopicRecord{Name: "t", TopicID: id},
		&record.PartitionRecord{TopicID: id, Replicas: []kafka.BrokerID{1, 2}, ISR: []kafka.BrokerID{2, 1}, Leader: 1, PartitionEpoch: 3},
		&record.ConfigRecord{ResourceType: 2, ResourceName: "t", Name: "retention.ms", Value: &value},
		&record.ConfigRecord{ResourceType: 4, ResourceName: "1", Name: "listener.name.x.ssl.key.password", Value: &password},
		&record.ConfigRecord{ResourceType: 32, ResourceName: "g", Name: "consumer.session.timeout.ms", Value: &value},
		&record.ClientQuotaRecord{Entity: []record.QuotaEntity{{EntityType: "user", EntityName: &user}}, Key: "request_percentage", Value: 10},
		&record.UserScramCredentialRecord{Name: user, Mechanism: 1, Salt: []byte("salt"), StoredKey: []byte("stored"),
			ServerKey: []byte("server"), Iterations: 4096},
		&record.AccessControlEntryRecord{ID: kafka.UUID{15: 3}, ResourceType: 2, ResourceName: "t", PatternType: 3, Principal: "User:a",
			Host: "*", Operation: 3, PermissionType: 3},
		&record.DelegationTokenRecord{TokenID: "tok", Owner: "User:a", Requester: "User:a", IssueTimestamp: 1, MaxTimestamp: 2, ExpirationTimestamp: 2},
		&record.ProducerIDsRecord{BrokerID: 1, BrokerEpoch: 1, NextProducerID: 2000},
	} {
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	return d.Apply(image.Position{Offset: 70, Epoch: 4})
}

// mirrored returns the tree that dual write produces for an image.
func mirrored(t *testing.T, im *image.Image) *znode.Tree {
	t.Helper()
	tree := znode.NewTree()
	for _, w := range convert.Writes(tree, convert.All(im, convert.WriteOptions{ControllerEpoch: 4, Secret: secret, Random: random}).Nodes) {
		if !tree.Apply(w) {
			t.Fatalf("%v %s", w.Op, w.Path)
		}
	}
	return tree
}

// TestCompareReportsDifferences checks that equivalent znodes compare equal regardless of formatting, and that each difference is reported by path
// and without secrets.
func TestCompareReportsDifferences(t *testing.T) {
	for _, c := range []struct {
		name, path, data string      // empty data removes the znode
		want             mirror.Kind // "" means no difference
		hashes           bool        // whether the hashes should differ
	}{
		{"nothing", "", "", "", false},
		{"different number format", "/config/users/a%20user",
			`{"config":{"request_percentage":"1e1","SCRAM-SHA-256":"salt=c2FsdA==,stored_key=c3RvcmVk,server_key=c2VydmVy,iterations=4096"},"version":1}`,
			"", false},
		{"different controller epoch and ISR order", "/brokers/topics/t/partitions/0/state",
			`{"version":1,"leader":1,"leader_epoch":0,"controller_epoch":99,"isr":[1,2]}`, "", false},
		{"entity without values", "/config/clients/c", `{"version":1,"config":{}}`, "", false},
		{"different leader", "/brokers/topics/t/partitions/0/state",
			`{"version":1,"leader":2,"leader_epoch":0,"controller_epoch":4,"isr":[1,2]}`, mirror.Different, true},
		{"garbage", "/brokers/topics/t", "garbage", mirror.Different, true},
		{"missing config", "/config/topics/t", "", mirror.Missing, true},
		{"extra topic", "/brokers/topics/more",
			`{"version":3,"topic_id":"AAAAAAAAAAAAAAAAAAAACQ","partitions":{"0":[1]},"adding_replicas":{},"removing_replicas":{}}`, mirror.Extra, true},
		{"extra ACL", "/kafka-acl/Topic/t",
			`{"version":1,"acls":[{"principal":"User:a","permissionType":"Allow","operation":"Read","host":"*"},` +
				`{"principal":"User:b","permissionType":"Deny","operation":"Read","host":"*"}]}`, mirror.Different, true},
		{"missing ACLs", "/kafka-acl/Topic/t", "", mirror.Missing, true},
		{"different credential", "/config/users/a%20user",
			`{"config":{"request_percentage":"10.0","SCRAM-SHA-256":"salt=c2FsdA==,stored_key=c3RvcmVk,server_key=b3RoZXI=,iterations=4096"},"version":1}`,
			mirror.Different, true},
		{"missing token", "/delegation_token/tokens/tok", "", mirror.Missing, true},
		{"stale topic deletion", "/admin/delete_topics/t", "x", mirror.Extra, true},
		{"different producer ID block", znode.ProducerIDBlockPath, `{"version":1,"broker":1,"block_start":"0","block_end":"999"}`, mirror.Different, true},
		{"undecryptable password", "/config/brokers/1", `{"version":1,"config":{"listener.name.x.ssl.key.password":"nonsense"}}`, mirror.Different, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			im := sample(t)
			tree := mirrored(t, im)
			switch n, _ := tree.Get(c.path); {
			case c.data != "":
				tree.Add(c.path, znode.Node{Data: []byte(c.data), Version: n.Version})
			case c.path != "":
				tree.Remove(c.path)
			}
			got := mirror.Compare(tree, im, secret)
			if c.want == "" != got.Equal() || got.Offset != 70 || got.Epoch != 4 || got.Items < 8 || len(got.OnlyInLog) != 1 {
				t.Fatalf("%+v", got)
			}
			if (got.ZooKeeperHash != got.ImageHash) != c.hashes {
				t.Errorf("unexpected hashes %s and %s", got.ZooKeeperHash, got.ImageHash)
			}
			for _, d := range got.Differences {
				if d.Path != c.path || d.Kind != c.want || strings.Contains(d.Image+d.ZooKeeper, "hunter2") ||
					strings.Contains(d.Image+d.ZooKeeper, "stored_key") {
					t.Errorf("%+v", d)
				}
			}
			// Compare reports a difference if and only if dual write would write something.
			nodes := convert.All(im, convert.WriteOptions{ControllerEpoch: 4, Secret: secret, Random: random}).Nodes
			writes := convert.Writes(tree, append(nodes, convert.Extra(tree, im, nodes)...))
			if (len(writes) == 0) != got.Equal() {
				t.Errorf("dual write disagrees with Compare: got writes %+v", writes)
			}
		})
	}
}

// Only the znode version differs; the partition states are equal.
func TestAVersionBelowThePartitionEpochIsADifference(t *testing.T) {
	im := sample(t)
	tree := mirrored(t, im)
	n, _ := tree.Get("/brokers/topics/t/partitions/0/state")
	n.Version = 1
	tree.Add("/brokers/topics/t/partitions/0/state", n)
	got := mirror.Compare(tree, im, secret)
	if len(got.Differences) != 1 || got.Differences[0].Kind != mirror.Behind || got.ZooKeeperHash != got.ImageHash {
		t.Errorf("%+v", got)
	}
}

// Without the secret, neither side's password can be read, and that must not count as equal.
func TestPasswordWithoutTheSecretIsADifference(t *testing.T) {
	im := sample(t)
	stored, missing := mirrored(t, im), mirrored(t, im)
	missing.Remove("/config/brokers/1")
	for _, tree := range []*znode.Tree{stored, missing} {
		if got := mirror.Compare(tree, im, ""); got.Equal() || len(got.Differences) != 1 || got.Differences[0].Kind != mirror.Unchecked {
			t.Errorf("%+v", got)
		}
	}
}

func TestEmptyZNodeThatHidesAUserIsADifference(t *testing.T) {
	im := sample(t)
	tree := mirrored(t, im)
	tree.Add("/config/users/a+user", znode.Node{Data: znode.EncodeConfig(nil)})
	if got := mirror.Compare(tree, im, secret); len(got.Differences) != 1 || got.Differences[0].Kind != mirror.Extra {
		t.Errorf("%+v", got)
	}
}
