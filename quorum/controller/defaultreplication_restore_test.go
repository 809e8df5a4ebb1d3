package controller

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/replication"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// retained returns the request that would restore a topic after its deletion.
func (u unconfigured) retained(name string) *protocol.RestoredTopic {
	topic := u.in.Image.TopicByName(name)
	t := &protocol.RestoredTopic{Name: name, TopicID: topic.ID, Configs: configValues(u.in.Image, image.Resource{Type: image.ResourceTopic, Name: name})}
	for _, p := range topic.Partitions() {
		t.Partitions = append(t.Partitions, protocol.RestoredPartition{Replicas: p.Replicas, ISR: p.ISR, Directories: make([]kafka.DirectoryID, len(p.Replicas))})
	}
	return t
}

func (u unconfigured) remove(names ...string) {
	d, _ := DeleteTopics(u.in, &kmsg.DeleteTopicsRequest{TopicNames: names})
	u.apply(d)
}

func (u unconfigured) restore(t *protocol.RestoredTopic) {
	u.t.Helper()
	text, err := json.Marshal(t)
	if err != nil {
		u.t.Fatal(err)
	}
	d, resp := RestoreTopic(u.in, protocol.NewDocumentRequest(protocol.KeyRestoreTopic, t.Name, text))
	wantError(u.t, "restore "+t.Name, resp.ErrorCode, resp.ErrorMessage, errcode.None, "")
	u.apply(d)
}

func TestRestoredTopicIsRaised(t *testing.T) {
	u := newUnconfigured(t, 1)
	u.create("t", -1)
	u.create("explicit", 1)
	first, explicit := u.retained("t"), u.retained("explicit")
	u.remove("t", "explicit")
	u.create("t", -1)
	second := u.retained("t")
	first.Replace = second.TopicID
	u.restore(first)
	u.restore(explicit)
	u.start(2, 3)
	u.settle()
	u.want("t", 3, 2)
	u.want("explicit", 1, 1)
	second.Replace = first.TopicID
	u.restore(second)
	u.settle()
	u.want("t", 3, 2)
	u.wantNoRaises()
}

func TestOnlyTheLatestDeletionsKeepTheirRaise(t *testing.T) {
	u := newUnconfigured(t, 1)
	u.create("oldest", -1)
	u.create("older", -1)
	oldest, older := u.retained("oldest"), u.retained("older")
	u.remove("oldest")
	u.remove("older")
	var names []string
	var req kmsg.CreateTopicsRequest
	for i := range replication.MaxSuspended - 1 {
		names = append(names, fmt.Sprint("t", i))
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{Topic: names[i], NumPartitions: 1, ReplicationFactor: -1})
	}
	d, _ := CreateTopics(u.in, &req)
	u.apply(d)
	u.remove(names...)
	u.restore(oldest)
	u.restore(older)
	if got := slices.Collect(replication.AwaitingRaise(u.in.Image)); !slices.Equal(got, []kafka.TopicID{older.TopicID}) {
		t.Errorf("the topics %v await a raise, want only %v", got, older.TopicID)
	}
}

func TestRestoredTopicGetsTheCurrentDefaultMinISR(t *testing.T) {
	u := newUnconfigured(t, 1, 2, 3)
	names := []string{"same", "smaller", "later"}
	topics := map[string]*protocol.RestoredTopic{}
	for _, name := range names {
		u.create(name, -1)
		topics[name] = u.retained(name)
	}
	u.remove(names...)
	for i := range topics["smaller"].Partitions {
		p := &topics["smaller"].Partitions[i]
		p.Replicas, p.ISR, p.Directories = p.Replicas[:2], p.Replicas[:2], p.Directories[:2]
	}
	u.restore(topics["same"])
	u.want("same", 3, 2)
	u.restore(topics["smaller"])
	u.want("smaller", 2, 1)
	u.setMinISR("", "3")
	u.restore(topics["later"])
	u.want("later", 3, 3)
}
