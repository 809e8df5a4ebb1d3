//go:build processes

package responses

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/internal/kafka"
)

// TestAccess calls every API as a user with many permissions, as a user with none, on a listener without authentication, and on a SASL listener
// before authentication.
func TestAccess(t *testing.T) {
	const passwords = `org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="secret" user_alice="secret" ` +
		`user_mallory="secret";`
	scenario{
		properties: map[string]string{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:admin",
			"allow.everyone.if.no.acl.found": "true", // the node's own connections are unauthenticated
			"sasl.enabled.mechanisms":        "PLAIN", "listener.name.login.plain.sasl.jaas.config": passwords,
			"offsets.topic.num.partitions": "1", "auto.create.topics.enable": "true",
		},
		directories: 1, logins: true, run: (*recorder).access, version: peer.V44, golden: "testdata/apache-4.4.0-access.txt", differences: accessDifferences,
	}.compare(t)
}

// accessDifferences lists the known differences for TestAccess.
var accessDifferences = map[string]string{
	"DescribeQuorum as mallory":                    "kvorum also sets the error on the partition",
	"DescribeQuorum without a login":               "kvorum also sets the error on the partition",
	"DescribeUserSCRAMCredentials as mallory":      "Apache Kafka closes the connection instead of returning an error",
	"DescribeUserSCRAMCredentials without a login": "Apache Kafka closes the connection instead of returning an error",
}

// addSASLListener adds a SASL listener to a node that has not started yet, and returns the listener's address.
func addSASLListener(t *testing.T, node *cluster.Single, protocol string) string {
	t.Helper()
	address := loopback.Address(t)
	listeners := fmt.Sprintf("PLAINTEXT://%s,CONTROLLER://%s,LOGIN://%s", node.Bootstrap, node.ControllerListener, address)
	path := node.Server.(interface{ PropertiesFile() string }).PropertiesFile()
	file, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	if err == nil {
		_, err = fmt.Fprintf(file, "\nlisteners=%s\nadvertised.listeners=%s\n"+
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:%s\n", listeners, listeners, protocol)
		file.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return address
}

// access runs the authorization scenario. The user alice has all permissions on topic "mine", group "g" and topics with the prefix "new-", and may
// alter the cluster. Topic "secret" and group "h" exist, and topic "none" does not. ACLs for another principal cover all of these resources.
func (a *recorder) access() {
	a.as("admin")
	created, err := a.send(7, createSmall("mine", "secret"))
	if err != nil {
		a.Fatal(err)
	}
	for _, t := range created.(*kmsg.CreateTopicsResponse).Topics {
		if t.ErrorCode != 0 {
			a.Fatalf("%+v", t)
		}
		a.hide = append(a.hide, kafka.UUID(t.TopicID).String(), "<id of "+t.Topic+">")
		a.ids()[t.Topic] = t.TopicID
	}
	a.until("the group coordinator", 4, coordinators(0, "g"), func(r kmsg.Response) bool {
		return r.(*kmsg.FindCoordinatorResponse).Coordinators[0].ErrorCode == 0
	})
	a.until("producer IDs", 4, func() kmsg.Request {
		return &kmsg.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1}
	}, func(r kmsg.Response) bool { return r.(*kmsg.InitProducerIDResponse).ErrorCode == 0 })
	a.until("an offset commit in group h", 8, commitTo("h", "secret"), func(r kmsg.Response) bool {
		return r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode == 0
	})
	for _, entry := range []string{
		"User:ANONYMOUS 4 3 kafka-cluster 9", // the node's own principal
		"User:alice 4 3 kafka-cluster 7", "User:alice 4 3 kafka-cluster 11", "User:alice 4 3 kafka-cluster 12",
		"User:alice 2 3 mine 2", "User:alice 2 4 new- 2", "User:alice 3 3 g 2", "User:alice 5 3 x 2",
		"User:somebody 2 3 * 3", "User:somebody 3 3 * 3", "User:somebody 5 3 * 3",
	} {
		a.allow(entry)
	}
	a.as("mallory")
	a.until("the ACLs to take effect", 12, metadataOf("none"), func(r kmsg.Response) bool {
		return r.(*kmsg.MetadataResponse).Topics[0].ErrorCode == 29
	})
	for _, user := range []string{"alice", "mallory", ""} {
		a.as(user)
		for _, q := range a.apiCalls() {
			name := kmsg.NameForKey(q.request().Key()) + q.what + " as " + user
			if user == "" {
				name = strings.TrimSuffix(name, " as ") + " without a login"
			}
			a.step(name, q.versions, q.request)
		}
	}
	a.preAuthRequests()
	a.as("alice")
	a.until("a topic auto-created by alice", 12, func() kmsg.Request {
		req := metadataOf("new-used")().(*kmsg.MetadataRequest)
		req.AllowAutoTopicCreation = true
		return req
	}, func(r kmsg.Response) bool { return r.(*kmsg.MetadataResponse).Topics[0].ErrorCode == 0 })
}

// allow creates an ALLOW ACL. The entry lists the principal, resource type, pattern type, resource name and operation, separated by spaces.
func (a *recorder) allow(entry string) {
	a.Helper()
	c := kmsg.NewCreateACLsRequestCreation()
	c.Host, c.PermissionType = "*", 3
	if _, err := fmt.Sscan(entry, &c.Principal, (*int8)(&c.ResourceType), (*int8)(&c.ResourcePatternType), &c.ResourceName,
		(*int8)(&c.Operation)); err != nil {
		a.Fatal(err)
	}
	r := a.request(3, func() kmsg.Request { return &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{c}} })
	if r := r.(*kmsg.CreateACLsResponse).Results[0]; r.ErrorCode != 0 {
		a.Fatalf("%s: %+v", entry, r)
	}
}
