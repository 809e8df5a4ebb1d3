package controller

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

func TestRemoteMetadataTopicIsProtected(t *testing.T) {
	c := newCluster(t, image.MV43IV0, someBrokers(1)...)
	c.mustCreate(newTopic(kafka.RemoteMetadataTopic, 1, 1))
	c.mustCreate(newTopic("a", 1, 1))
	check := func(when string, want errcode.Code) {
		t.Helper()
		_, deleted := DeleteTopics(c.in, &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{kafka.RemoteMetadataTopic}})
		_, grown := CreatePartitions(c.in, &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: kafka.RemoteMetadataTopic, Count: 2}}})
		if got := [2]errcode.Code{errcode.Code(deleted.Topics[0].ErrorCode), errcode.Code(grown.Topics[0].ErrorCode)}; got != [2]errcode.Code{want, want} {
			t.Errorf("%s: DeleteTopics and CreatePartitions returned %v, want %v", when, got, want)
		}
	}
	check("without a tiered topic", errcode.None)
	c.fold(message(&record.ConfigRecord{ResourceType: int8(image.ResourceTopic), ResourceName: "a", Name: "remote.storage.enable", Value: ptr("true")}))
	check("with a tiered topic", errcode.PolicyViolation)
	c.fold(message(&record.ConfigRecord{ResourceType: int8(image.ResourceBroker), Name: acceptIncompleteKey, Value: ptr("true")}))
	check("with the override", errcode.None)
}
