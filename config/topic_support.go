package config

import (
	"maps"
	"slices"
)

// TopicSupport describes the configs of a topic that a kvorum broker cannot apply. kvorum's controllers reject such configs,
// but a broker can receive them from Apache Kafka's controllers or from a migrated cluster.
type TopicSupport struct {
	// Tiered is true if the topic uses tiered storage. A broker on which tiered storage is disabled must neither open nor follow its
	// partitions: it would take the first local offset for the log start offset, and another broker would then delete the remote segments.
	Tiered bool
	// InvalidCleanup lists the configs that control deletion and have a value that kvorum cannot parse. Their defaults could
	// delete records that the topic retains, so the broker suspends retention and compaction.
	InvalidCleanup []string
	// Ignored lists the other configs that have an unknown name or an invalid value. The broker uses its defaults instead.
	Ignored []string
}

// cleanupKeys decide which records retention and compaction delete.
var cleanupKeys = []string{"cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms", "min.compaction.lag.ms"}

// harmlessKeys need no warning when the broker cannot apply them. Releases before 4.0 accepted segment sizes below the current minimum.
var harmlessKeys = []string{"segment.bytes", "segment.index.bytes"}

// CheckTopicSupport examines the configs that are set on a topic.
func CheckTopicSupport(configs map[string]string) TopicSupport {
	var s TopicSupport
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		var value Value
		valid := false
		if k := topicIndex[name]; k != nil {
			v, err := k.Parse(configs[name])
			value, valid = v, err == nil
		}
		switch {
		case name == "remote.storage.enable":
			s.Tiered = value.Bool || !valid
		case valid, removedTopicKeys[name] != "", slices.Contains(harmlessKeys, name):
		case slices.Contains(cleanupKeys, name):
			s.InvalidCleanup = append(s.InvalidCleanup, name)
		default:
			s.Ignored = append(s.Ignored, name)
		}
	}
	return s
}
