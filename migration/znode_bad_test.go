package migration_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"kvorum/migration/znode"
)

// TestBadNodes checks that each malformed znode produces an error that describes the problem.
func TestBadNodes(t *testing.T) {
	topic := func(data []byte) error { _, err := znode.DecodeTopic("t", data); return err }
	state := func(data []byte) error { _, err := znode.DecodePartitionState(data); return err }
	config := func(data []byte) error { _, err := znode.DecodeConfig(data); return err }
	acls := func(data []byte) error { _, err := znode.DecodeACLs(data); return err }
	token := func(data []byte) error { _, err := znode.DecodeToken(data); return err }
	broker := func(data []byte) error { _, err := znode.DecodeBroker(1, data); return err }
	controller := func(data []byte) error { _, err := znode.DecodeController(data); return err }
	epoch := func(data []byte) error { _, err := znode.DecodeControllerEpoch(data); return err }
	migration := func(data []byte) error { _, err := znode.DecodeMigration(data); return err }
	block := func(data []byte) error { _, err := znode.DecodeProducerIDBlock(data); return err }
	feature := func(data []byte) error { _, err := znode.DecodeFeature(data); return err }
	moves := func(data []byte) error { _, err := znode.DecodeReassignments(data); return err }
	cluster := func(data []byte) error { _, err := znode.DecodeClusterID(data); return err }
	const id = `"topic_id":"2ZEjyaWxQhes7aa_NzlQ4Q"`
	for _, c := range []struct {
		name   string
		decode func([]byte) error
		data   string
		want   string
	}{
		{"garbage", topic, "\x00\xff\x17", "not a JSON object"},
		{"invalid UTF-8", cluster, "{\"version\":\"1\",\"id\":\"a\xffb\"}", "invalid UTF-8"},
		{"null", topic, "null", "it is null"},
		{"array", topic, "[]", "not a JSON object"},
		{"empty", topic, "", "the znode is empty"},
		{"too big", topic, strings.Repeat(" ", znode.MaxData+1), "exceeds the limit of"},
		{"deep", topic, strings.Repeat(`{"a":`, 20000), "not a JSON object"},
		{"no version", topic, "{}", `"version" is missing`},
		{"non-numeric version", topic, `{"version":"x"}`, "not a number"},
		{"newer version", topic, `{"version":4}`, "unsupported znode version 4"},
		{"no partitions", topic, `{"version":3}`, `"partitions" is missing`},
		{"non-numeric partition", topic, `{"version":3,"partitions":{"x":[1]}}`, "invalid partition number"},
		{"partition with a leading zero", topic, `{"version":3,"partitions":{"01":[1]}}`, "invalid partition number"},
		{"negative partition", topic, `{"version":3,"partitions":{"-1":[1]}}`, "invalid partition number"},
		{"no replicas", topic, `{"version":3,"partitions":{"0":[]}}`, "no replicas"},
		{"duplicate replica", topic, `{"version":3,"partitions":{"0":[1,1]}}`, "duplicate broker"},
		{"negative broker ID", topic, `{"version":3,"partitions":{"0":[-1]}}`, "invalid broker ID"},
		{"33-bit broker ID", topic, `{"version":3,"partitions":{"0":[4294967296]}}`, "invalid value for"},
		{"added broker is not a replica", topic, `{"version":3,"partitions":{"0":[1]},"adding_replicas":{"0":[2]}}`, "is not in the replica set"},
		{"added to an unknown partition", topic, `{"version":3,"partitions":{"0":[1]},"adding_replicas":{"5":[1]}}`, "no partition 5"},
		{"invalid topic ID", topic, `{"version":3,"partitions":{"0":[1]},"topic_id":"!"}`, "topic_id"},
		{"member name in the wrong case", topic, `{"Version":3,` + id + `}`, `"version" is missing`},

		{"no leader", state, `{"version":1,"controller_epoch":1,"leader_epoch":1,"isr":[1]}`, `"leader" is missing`},
		{"no ISR", state, `{"version":1,"controller_epoch":1,"leader":1,"leader_epoch":1}`, `"isr" is missing`},
		{"leader -2", state, `{"version":1,"controller_epoch":1,"leader":-2,"leader_epoch":1,"isr":[1]}`, "invalid broker ID"},
		{"negative leader epoch", state, `{"version":1,"controller_epoch":1,"leader":1,"leader_epoch":-3,"isr":[1]}`, "leader epoch"},
		{"duplicate broker in the ISR", state, `{"version":1,"controller_epoch":1,"leader":1,"leader_epoch":3,"isr":[1,1]}`, "duplicate broker"},
		{"recovery state 9", state, `{"version":1,"controller_epoch":1,"leader":1,"leader_epoch":3,"isr":[1],"leader_recovery_state":9}`, "recovery state"},
		{"33-bit epoch", state, `{"version":1,"controller_epoch":4294967296}`, "not a 32-bit integer"},

		{"no config", config, `{"version":1}`, `"config" is missing`},
		{"array as a config value", config, `{"version":1,"config":{"a":[]}}`, "invalid value for"},

		{"no ACLs", acls, `{"version":1}`, `"acls" is missing`},
		{"unknown operation", acls, `{"version":1,"acls":[{"principal":"User:a","host":"*","operation":"Fly","permissionType":"Allow"}]}`,
			"unknown operation \"Fly\""},
		{"unknown permission", acls, `{"version":1,"acls":[{"principal":"User:a","host":"*","operation":"Read","permissionType":"Maybe"}]}`,
			"unknown permission \"Maybe\""},
		{"principal without a type", acls, `{"version":1,"acls":[{"principal":"a","host":"*","operation":"Read","permissionType":"Allow"}]}`, "principal"},
		{"no host", acls, `{"version":1,"acls":[{"principal":"User:a","operation":"Read","permissionType":"Allow"}]}`, `"host" is missing`},

		{"token without an owner", token, `{"version":3,"tokenId":"x"}`, `"owner" is missing`},
		{"token with an invalid owner", token, `{"version":3,"tokenId":"x","owner":"%zz"}`, "escape"},
		{"broker at version 6", broker, `{"version":6}`, "version 6"},
		{"broker with an invalid port", broker, `{"version":5,"endpoints":["PLAINTEXT://h:x"]}`, "invalid port"},
		{"broker without a port", broker, `{"version":5,"endpoints":["PLAINTEXT://h"]}`, "expected LISTENER://host:port"},
		{"controller without an ID", controller, `{"version":2}`, `"brokerid" is missing`},
		{"non-numeric epoch", epoch, "1x", "not a 32-bit integer"},
		{"empty epoch", epoch, "", "not a 32-bit integer"},
		{"migration at version 1", migration, `{"version":1}`, "version 1"},
		{"migration without an offset", migration, `{"version":0,"kraft_controller_id":1,"kraft_controller_epoch":1,"kraft_metadata_epoch":1}`,
			`"kraft_metadata_offset" is missing`},
		{"block that ends before it starts", block, `{"version":1,"broker":1,"block_start":"10","block_end":"9"}`, "invalid producer ID block"},
		{"block that ends at the maximum ID", block, `{"version":1,"broker":1,"block_start":"10","block_end":"9223372036854775807"}`, "invalid producer ID block"},
		{"features without a status", feature, `{"version":2,"features":{}}`, `"status" is missing`},
		{"reassignments as a string", moves, `{"version":1,"partitions":"x"}`, "invalid value for"},
		{"cluster without an ID", cluster, `{"version":"1"}`, `"id" is missing`},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := c.decode([]byte(c.data))
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want an error containing %q", err, c.want)
			}
			if err != nil && len(err.Error()) > 300 {
				t.Errorf("the error is %d bytes long, want at most 300", len(err.Error()))
			}
		})
	}
}

func TestBadScram(t *testing.T) {
	for _, text := range []string{"", "salt=YQ==", "salt=YQ==,stored_key=YQ==,server_key=YQ==,iterations=0",
		"salt=YQ==,stored_key=YQ==,server_key=YQ==,iterations=1,x=1", "salt=!,stored_key=YQ==,server_key=YQ==,iterations=1",
		"salt=YQ==,salt=YQ==,stored_key=YQ==,server_key=YQ==,iterations=1"} {
		if _, err := znode.DecodeScram(text); err == nil {
			t.Errorf("%q was accepted, want an error", text)
		} else if len(text) > 0 && strings.Contains(err.Error(), text) {
			t.Errorf("the error contains a secret: %v", err)
		}
	}
}

// TestBadTrees checks that each problem in a tree is reported with its path, and that the rest of the tree is still decoded.
func TestBadTrees(t *testing.T) {
	const ids = `"topic_id":"2ZEjyaWxQhes7aa_NzlQ4Q","partitions":{"0":[1,2]},"version":3}`
	for _, c := range []struct {
		name     string
		path     string
		data     string
		severity znode.Severity
		at, want string
	}{
		{"duplicate topic ID", "/brokers/topics/zz", `{"topic_id":"nCTRNjO9Tq-XECYbI2ZyDg","partitions":{"0":[1]},"version":3}`,
			znode.Blocking, "/brokers/topics/zz", "also used by topic orders"},
		{"topic without an ID", "/brokers/topics/zz", `{"partitions":{"0":[1]},"version":2}`, znode.Blocking, "/brokers/topics/zz", "no ID"},
		{"topic without partitions", "/brokers/topics/zz", `{"topic_id":"nCTRNjO9Tq-XECYbI2ZyDw","partitions":{},"version":3}`,
			znode.Blocking, "/brokers/topics/zz", "no partitions"},
		{"invalid topic name", "/brokers/topics/z z", `{` + ids, znode.Blocking, "/brokers/topics/z z", "invalid topic name"},
		{"malformed topic", "/brokers/topics/orders", "\xff", znode.Blocking, "/brokers/topics/orders", "JSON"},
		{"malformed state", "/brokers/topics/orders/partitions/1/state", "\xff", znode.Blocking, "/brokers/topics/orders/partitions/1/state", "JSON"},
		{"leader is not a replica", "/brokers/topics/orders/partitions/1/state", `{"version":1,"controller_epoch":1,"leader":9,"leader_epoch":1,"isr":[1]}`,
			znode.Blocking, "/brokers/topics/orders/partitions/1/state", "broker 9 is the leader"},
		{"ISR member is not a replica", "/brokers/topics/orders/partitions/1/state", `{"version":1,"controller_epoch":1,"leader":1,"leader_epoch":1,"isr":[1,9]}`,
			znode.Blocking, "/brokers/topics/orders/partitions/1/state", "broker 9 is in the ISR"},
		{"state without a partition", "/brokers/topics/orders/partitions/77", "", znode.Orphan, "/brokers/topics/orders/partitions/77", "no such partition"},
		{"config without a topic", "/config/topics/gone", `{"version":1,"config":{}}`, znode.Orphan, "/config/topics/gone", "topic not found"},
		{"non-numeric broker ID", "/brokers/ids/x", `{}`, znode.Blocking, "/brokers/ids/x", "invalid broker ID"},
		{"config with a non-numeric broker ID", "/config/brokers/x", `{"version":1,"config":{"a":"b"}}`, znode.Blocking, "/config/brokers/x", "invalid broker ID"},
		{"invalid user name", "/config/users/%zz", `{"version":1,"config":{"a":"1"}}`, znode.Blocking, "/config/users/%zz", "escape"},
		{"user name escaped in two ways", "/config/users/bo%62", `{"version":1,"config":{"producer_byte_rate":"1"}}`,
			znode.Blocking, "/config/users/bo%62", "(/config/users/bob)"},
		{"empty znode that hides a user", "/config/users/bo%62", "", znode.Blocking, "/config/users/bo%62", "(/config/users/bob)"},
		{"unescaped user", "/config/users/CN=a", `{"version":1,"config":{"a":"1"}}`, znode.Blocking, "/config/users/CN=a", "(/config/users/CN%3Da)"},
		{"client with a plus sign", "/config/clients/a+b", `{"version":1,"config":{"a":"1"}}`, znode.Blocking, "/config/clients/a+b", "(/config/clients/a%20b)"},
		{"lower-case escape in a user's client", "/config/users/<default>/clients/a%2fb", `{"version":1,"config":{"a":"1"}}`,
			znode.Blocking, "/config/users/<default>/clients/a%2fb", "(/config/users/<default>/clients/a%2Fb)"},
		{"unknown resource type", "/kafka-acl/Moon", "", znode.Blocking, "/kafka-acl/Moon", "unknown resource type"},
		{"unknown pattern type", "/kafka-acl-extended/regex", "", znode.Blocking, "/kafka-acl-extended/regex", "unknown pattern type"},
		{"malformed ACLs", "/kafka-acl/Topic/orders", "x", znode.Blocking, "/kafka-acl/Topic/orders", "JSON"},
		{"token ID mismatch", "/delegation_token/tokens/a",
			`{"version":3,"tokenId":"b","owner":"User%3Ax","renewers":[],"issueTimestamp":1,"maxTimestamp":2,"expiryTimestamp":3}`,
			znode.Blocking, "/delegation_token/tokens/a", "different token ID \"b\""},
		{"malformed reassignment", "/admin/reassign_partitions", "x", znode.Blocking, "/admin/reassign_partitions", "JSON"},
	} {
		t.Run(c.name, func(t *testing.T) {
			tree := loadTree(t, "before")
			tree.Add(c.path, znode.Node{Data: []byte(c.data)})
			s := znode.Decode(tree)
			if len(s.Problems) != 1 {
				t.Fatalf("got problems %v, want exactly one", s.Problems)
			}
			p := s.Problems[0]
			if p.Path != c.at || p.Severity != c.severity || !strings.Contains(p.Error(), c.want) {
				t.Errorf("got %v (%v)", p, p.Severity)
			}
			if (s.Blocking() != nil) != (c.severity == znode.Blocking) {
				t.Errorf("Blocking() = %v", s.Blocking())
			}
			if len(s.Topics) < 5 || len(s.Users) != 3 {
				t.Errorf("decoded only %d topics and %d users", len(s.Topics), len(s.Users))
			}
		})
	}
}

func TestBlockingIsBounded(t *testing.T) {
	s := &znode.Snapshot{}
	for i := range 1000 {
		s.Problems = append(s.Problems, znode.Problem{Path: fmt.Sprint("/", i), Severity: znode.Blocking, Err: errors.New("bad")})
	}
	if text := s.Blocking().Error(); !strings.Contains(text, "and 990 more znodes") || len(text) > 1000 {
		t.Error(text)
	}
}

// TestTopicsInFlight checks that a topic marked for deletion is skipped, and that an uninitialized partition gets the state that Apache Kafka's
// migration assumes.
func TestTopicsInFlight(t *testing.T) {
	tree := loadTree(t, "before")
	tree.Add("/admin/delete_topics/plain", znode.Node{})
	tree.Remove("/brokers/topics/orders/partitions/2/state")
	tree.Add(znode.ReassignmentsPath, znode.Node{Data: []byte(`{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[2,3]}]}`)})
	s := znode.Decode(tree)
	if len(s.Problems) > 0 {
		t.Fatal(s.Problems)
	}
	if len(s.Deletions) != 1 || s.Deletions[0] != "plain" || len(s.Reassignments) != 1 || s.Reassignments[0].Replicas[1] != 3 {
		t.Errorf("got deletions %v, reassignments %v", s.Deletions, s.Reassignments)
	}
	for _, topic := range s.Topics {
		if topic.Name == "plain" {
			t.Error("a topic marked for deletion was decoded")
		}
		if topic.Name == "orders" {
			st := topic.States[2]
			if st.Found || st.Leader != 2 || len(st.ISR) != 3 || st.Epoch != 0 || st.LeaderEpoch != 0 {
				t.Errorf("unexpected default state %+v", st)
			}
		}
	}
}
