package handler

import (
	"kvorum/metadatalog/describe"
	"kvorum/protocol/errors"
)

// unknownTopic returns the error code for a topic that does not exist.
func unknownTopic(name string) errors.Code {
	if describe.TopicName(name) != nil {
		return errors.InvalidTopicException
	}
	return errors.UnknownTopicOrPartition
}
