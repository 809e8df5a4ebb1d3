package describe

import (
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// TopicName validates a topic name and returns the same error as Apache Kafka (Topic.validate).
func TopicName(name string) *errcode.Error {
	reason := ""
	switch {
	case name == "":
		reason = "the empty string is not allowed"
	case name == "." || name == "..":
		reason = "'" + name + "' is not allowed"
	case len(name) > kafka.MaxTopicName:
		// Java counts UTF-16 code units, but that makes no difference for valid names.
		return errcode.New(errcode.InvalidTopicException,
			"Topic name is invalid: the length of '%s' is longer than the max allowed length %d", name, kafka.MaxTopicName)
	case !legalTopicChars(name):
		reason = "'" + name + "' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"
	default:
		return nil
	}
	return errcode.New(errcode.InvalidTopicException, "Topic name is invalid: %s", reason)
}

func legalTopicChars(name string) bool {
	for i := 0; i < len(name); i++ {
		c := name[i]
		letter := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
		if !letter && !(c >= '0' && c <= '9') && c != '.' && c != '_' && c != '-' {
			return false
		}
	}
	return true
}
