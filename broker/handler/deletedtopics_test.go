package handler

import (
	"encoding/json"
	"testing"

	"kvorum/broker/storage/logdirs"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

const alterCluster = "ALTER CLUSTER " + kafka.ClusterResource

// fixtureWithLog returns a fixture with an authorizer, and with a log of partition 0 of topic "a" that is not in the metadata.
func fixtureWithLog(t *testing.T) (*fixture, *rights) {
	r := nodesOnly()
	w := newFixture(t, func(c *Config) { c.Authorizer = r })
	l, err := w.dirs.Create(kafka.TopicPartition{Topic: "a"}, kafka.TopicID{9, 9}, w.replicas.TopicConfig("a"), kafka.UUID{7})
	if err == nil {
		err = l.CreateDir()
	}
	if err != nil {
		t.Fatal(err)
	}
	return w, r
}

func TestHoldRequiresThePermissionsOfARestore(t *testing.T) {
	w, r := fixtureWithLog(t)
	if err := w.dirs.DeleteAndRetain(1000, logdirs.RetainedLog{Topic: "a", TopicID: kafka.TopicID{9, 9}, Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	document, _ := json.Marshal(protocol.DeletedTopicsQuery{Do: protocol.HoldDeleted, TopicID: kafka.TopicID{9, 9}})
	for _, c := range []struct {
		rights []string
		want   errcode.Code
	}{
		{[]string{"DESCRIBE_CONFIGS TOPIC a", "CREATE TOPIC a"}, errcode.ClusterAuthorizationFailed},
		{[]string{alterCluster, "DESCRIBE_CONFIGS TOPIC a"}, errcode.TopicAuthorizationFailed},
		{[]string{alterCluster, "CREATE TOPIC a"}, errcode.TopicAuthorizationFailed},
		{[]string{alterCluster, "DESCRIBE_CONFIGS TOPIC a", "CREATE TOPIC a"}, errcode.None},
		{[]string{alterCluster, "DESCRIBE_CONFIGS TOPIC a", "CREATE TOPIC renamed"}, errcode.None},
		{[]string{alterCluster, "DESCRIBE_CONFIGS TOPIC a", "CREATE CLUSTER " + kafka.ClusterResource}, errcode.None},
	} {
		r.set(c.rights...)
		res := send[*protocol.DocumentResponse](w, 0, protocol.NewDocumentRequest(protocol.KeyDeletedTopics, "", document))
		if got := errcode.Code(res.ErrorCode); got != c.want {
			t.Errorf("%v: got %v, want %v", c.rights, got, c.want)
		}
	}
}

func TestACLsOfAReusedNameDoNotCoverAStray(t *testing.T) {
	w, r := fixtureWithLog(t)
	if err := w.dirs.Stray(kafka.TopicPartition{Topic: "a"}); err != nil {
		t.Fatal(err)
	}
	w.publish(topic("a"), partition("a", 0, other))
	id := w.dirs.Strays.Inspect()[0].ID
	for _, c := range []struct {
		action  protocol.SetAsideAction
		subject string
		right   string
	}{{protocol.ReadSetAside, "", "READ TOPIC a"}, {protocol.DeleteSetAside, id, "DELETE TOPIC a"}} {
		document, _ := json.Marshal(protocol.SetAsideQuery{Action: c.action, ID: id})
		for _, rights := range [][]string{{c.right}, {c.right, alterCluster}} {
			r.set(rights...)
			res := send[*protocol.DocumentResponse](w, 0, protocol.NewDocumentRequest(protocol.KeySetAsideRecords, c.subject, document))
			if allowed := res.ErrorCode == 0; allowed != (len(rights) == 2) {
				t.Errorf("%s with %v: got error code %d", c.action, rights, res.ErrorCode)
			}
		}
	}
}

func TestPurgeRecordsTheOffsetOfAnImageWithoutTheTopic(t *testing.T) {
	w := newFixture(t)
	w.publish(topic("a"), partition("a", 0, other))
	w.publish(&record.RemoveTopicRecord{TopicID: topicID("a")})
	document, _ := json.Marshal(protocol.DeletedTopicsQuery{Do: protocol.PurgeDeleted, TopicID: topicID("a")})
	send[*protocol.DocumentResponse](w, 0, protocol.NewDocumentRequest(protocol.KeyDeletedTopics, "a", document))
	want := logdirs.PurgedTopic{TopicID: topicID("a"), MetadataOffset: w.image.Load().At().Offset, Erases: true}
	if got := w.dirs.Retained.Purges(); len(got) != 1 || got[0] != want {
		t.Errorf("got purges %v, want %v", got, want)
	}
}
