package handler

import (
	"kvorum/metadatalog/describe"
	"kvorum/protocol/errcode"
)

// unknownTopic returns the error code for a topic that does not exist.
func unknownTopic(name string) errcode.Code {
	if describe.TopicName(name) != nil {
		return errcode.InvalidTopicException
	}
	return errcode.UnknownTopicOrPartition
}
