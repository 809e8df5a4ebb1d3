package controller

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// TestRestoreTopic checks that a deleted topic is restored unchanged except for higher epochs, and that invalid requests are rejected.
func TestRestoreTopic(t *testing.T) {
	c := newCluster(t, image.MV43IV0, someBrokers(3)...)
	c.mustCreate(newTopic("a", 2, 3), newTopic("other", 1, 1))
	original := c.im.TopicByName("a")
	request := func(change func(*protocol.RestoredTopic)) *protocol.DocumentRequest {
		restored := protocol.RestoredTopic{Name: "a", TopicID: original.ID, Configs: map[string]string{"retention.ms": "77"}}
		for _, p := range original.Partitions() {
			restored.Partitions = append(restored.Partitions, protocol.RestoredPartition{
				Replicas: p.Replicas, ISR: p.Replicas[1:2], Directories: make([]kafka.DirectoryID, len(p.Replicas)), LeaderEpoch: 5, PartitionEpoch: 9,
			})
		}
		change(&restored)
		text, err := json.Marshal(restored)
		if err != nil {
			t.Fatal(err)
		}
		return protocol.NewDocumentRequest(protocol.KeyRestoreTopic, restored.Name, text)
	}
	wantRejected := func(what, wantMessage string, change func(*protocol.RestoredTopic)) {
		t.Helper()
		d, res := RestoreTopic(c.in, request(change))
		if len(d.Records) > 0 || res.ErrorCode == int16(errcode.None) || res.ErrorMessage == nil || !strings.Contains(*res.ErrorMessage, wantMessage) {
			t.Errorf("%s: got %d records and %+v, want a rejection", what, len(d.Records), res)
		}
	}
	wantRejected("topic exists", "Topic 'a' already exists", func(*protocol.RestoredTopic) {})
	wantRejected("topic exists under another name", "with this ID already exists", func(r *protocol.RestoredTopic) { r.Name = "b" })
	c.fold(message(&record.RemoveTopicRecord{TopicID: original.ID}))
	wantRejected("name in use", "Topic 'other' already exists", func(r *protocol.RestoredTopic) { r.Name = "other" })
	wantRejected("no replica holds the records", "no replica that holds its records", func(r *protocol.RestoredTopic) { r.Partitions[1].ISR = nil })
	wantRejected("brokers would ignore the reset", "runs Apache Kafka", func(r *protocol.RestoredTopic) { r.Partitions[0].ResetOffset = 1 })
	wantRejected("unregistered broker", "not registered", func(r *protocol.RestoredTopic) { r.Partitions[0].Replicas = []kafka.BrokerID{99, 1, 2} })
	wantRejected("ISR member is not a replica", "is not a replica", func(r *protocol.RestoredTopic) { r.Partitions[0].ISR = []kafka.BrokerID{99} })
	wantRejected("added broker is not a replica", "is not a replica", func(r *protocol.RestoredTopic) { r.Partitions[0].Adding = []kafka.BrokerID{99} })
	wantRejected("no target replica", "removes all replicas", func(r *protocol.RestoredTopic) { r.Partitions[0].Removing = r.Partitions[0].Replicas })

	d, res := RestoreTopic(c.in, request(func(*protocol.RestoredTopic) {}))
	if res.ErrorCode != 0 || !d.Atomic {
		t.Fatalf("%+v", res)
	}
	c.fold(d.Records...)
	now := c.im.TopicByName("a")
	if now == nil || now.ID != original.ID || now.PartitionCount() != 2 {
		t.Fatalf("unexpected restored topic %+v", now)
	}
	for id, p := range now.Partitions() {
		if p.LeaderEpoch != 6 || p.PartitionEpoch != 10 || p.Leader != p.Replicas[1] || !slices.Equal(p.ISR, p.Replicas[1:2]) {
			t.Errorf("partition %d: unexpected state %+v", id, p)
		}
	}
	retention := func() string {
		v, _ := c.im.ConfigValue(image.Resource{Type: image.ResourceTopic, Name: "a"}, "retention.ms")
		return v
	}
	if v := retention(); v != "77" {
		t.Errorf("got retention.ms %q, want 77", v)
	}

	c.fold(message(&record.RemoveTopicRecord{TopicID: original.ID}))
	c.mustCreate(newTopic("a", 3, 3))
	other := c.im.TopicByName("a")
	wantRejected("another topic has the name", "Topic 'a' already exists", func(*protocol.RestoredTopic) {})
	wantRejected("wrong ID of the topic to replace", "no longer the topic", func(r *protocol.RestoredTopic) { r.Replace = kafka.TopicID{1} })
	for denied, message := range map[int8]string{opCreate: "requires CREATE", opDelete: "requires DELETE", opAlter: "requires ALTER"} {
		c.in.Caller.Allowed = func(operation, _ int8, _ string) bool { return operation != denied }
		wantRejected("missing permission", message, func(r *protocol.RestoredTopic) { r.Replace, r.Partitions[1].ResetOffset = other.ID, 1 })
	}
	c.in.Caller.Allowed = func(_, resource int8, name string) bool { return resource == resourceTopic && name == "a" }
	d, res = RestoreTopic(c.in, request(func(r *protocol.RestoredTopic) { r.Replace = other.ID }))
	if res.ErrorCode != 0 {
		t.Fatalf("%+v", res)
	}
	c.fold(d.Records...)
	if now := c.im.TopicByName("a"); now == nil || now.ID != original.ID || c.im.Topic(other.ID) != nil || retention() != "77" {
		t.Errorf("after replacing another topic: unexpected topic %+v", now)
	}
}

// TestRestoredISR checks that inactive brokers are excluded from the restored ISR, unless all brokers are inactive.
func TestRestoredISR(t *testing.T) {
	all := []kafka.BrokerID{1, 2, 3}
	for _, c := range []struct {
		brokers []*record.RegisterBrokerRecord
		isr     []kafka.BrokerID
		leader  kafka.BrokerID
	}{
		{[]*record.RegisterBrokerRecord{aBroker(1), aBroker(2, fenced), aBroker(3)}, []kafka.BrokerID{1, 3}, 1},
		{[]*record.RegisterBrokerRecord{aBroker(1, fenced), aBroker(2, fenced), aBroker(3, fenced)}, all, kafka.NoLeader},
	} {
		text, err := json.Marshal(protocol.RestoredTopic{Name: "a", TopicID: kafka.TopicID{7}, Partitions: []protocol.RestoredPartition{
			{Replicas: all, ISR: all, Directories: make([]kafka.DirectoryID, len(all))},
		}})
		if err != nil {
			t.Fatal(err)
		}
		d, res := RestoreTopic(newCluster(t, image.MV43IV0, c.brokers...).in, protocol.NewDocumentRequest(protocol.KeyRestoreTopic, "a", text))
		if res.ErrorCode != 0 {
			t.Fatalf("%+v", res)
		}
		if p := d.Records[len(d.Records)-1].Record.(*record.PartitionRecord); !slices.Equal(p.ISR, c.isr) || p.Leader != c.leader {
			t.Errorf("got %+v, want ISR %v and leader %d", p, c.isr, c.leader)
		}
	}
}

// TestAdoptedPartitionsAwaitLogComparison checks that the client's choice of a leader applies only if the controller cannot compare the logs.
func TestAdoptedPartitionsAwaitLogComparison(t *testing.T) {
	for mode, compared := range map[RecoveryMode]bool{RecoveryWhereSupported: true, RecoveryDisabled: false} {
		c := newCluster(t, image.MV43IV0, someBrokers(2)...)
		c.in.Settings.UncleanRecovery = mode
		var replicas []kafka.BrokerID
		for b := range c.im.Brokers() {
			replicas = append(replicas, b.ID)
			c.fold(message(&record.RegisterBrokerRecord{
				BrokerID: b.ID, BrokerEpoch: b.Epoch, Features: []record.FeatureRange{{Name: image.FeatureLogRecovery, MaxSupportedVersion: 1}},
			}))
		}
		text, err := json.Marshal(protocol.RestoredTopic{Name: "a", TopicID: kafka.TopicID{7}, CompareLogs: true, Partitions: []protocol.RestoredPartition{
			{Replicas: replicas, ISR: replicas[1:], Directories: make([]kafka.DirectoryID, 2)},
			{Replicas: replicas[1:], ISR: replicas[1:], Directories: make([]kafka.DirectoryID, 1)},
		}})
		if err != nil {
			t.Fatal(err)
		}
		d, _ := RestoreTopic(c.in, protocol.NewDocumentRequest(protocol.KeyRestoreTopic, "a", text))
		c.fold(d.Records...)
		replicated, single := c.im.Partition(kafka.TopicID{7}, 0), c.im.Partition(kafka.TopicID{7}, 1)
		if (replicated.Leader == kafka.NoLeader) != compared || (len(d.Recover) == 1) != compared || single.Leader != replicas[1] {
			t.Errorf("mode %d: got partitions %+v and %+v, and elections %v", mode, replicated, single, d.Recover)
		}
	}
}
