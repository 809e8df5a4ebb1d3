package controller

import (
	"strings"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// acceptIncompleteKey is the cluster config with which the operator accepts the loss of remote segment metadata.
const acceptIncompleteKey = "kvorum.remote.metadata.accept.incomplete"

// protectRemoteMetadata rejects the deletion or repartitioning of __remote_log_metadata while a topic is tiered, because brokers could no longer find the
// remote segments. Apache Kafka allows both. action describes the request.
func protectRemoteMetadata(im *image.Image, topic, action string) *errcode.Error {
	if topic != kafka.RemoteMetadataTopic || !im.HasTieredTopic() {
		return nil
	}
	if value, _ := im.ConfigValue(image.Resource{Type: image.ResourceBroker}, acceptIncompleteKey); strings.EqualFold(strings.TrimSpace(value), "true") {
		return nil
	}
	return errcode.New(errcode.PolicyViolation, "Cannot %s %s while a topic uses tiered storage, because remote segments would become unreadable. "+
		"To override this check, set the cluster config %s=true.", action, topic, acceptIncompleteKey)
}
