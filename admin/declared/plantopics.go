package declared

import (
	"maps"
	"slices"
	"strconv"

	"kvorum/config"
	"kvorum/internal/kafka"
)

// TopicChange is a change to a topic.
type TopicChange struct {
	Action Action `json:"action"`
	Name   string `json:"topic"`
	// Partitions and Replicas are nil if unchanged. For a new topic, 0 means the cluster's default.
	Partitions *NumberChange `json:"partitions,omitempty"`
	Replicas   *NumberChange `json:"replicas,omitempty"`
	// Placement is the desired replica assignment. It is set only if it differs from the current assignment.
	Placement [][]int32 `json:"placement,omitempty"`
	// Configs are sorted by name.
	Configs []ConfigChange `json:"configs,omitempty"`
	// DataLoss explains each way in which the change deletes records. It is empty if the change deletes none.
	DataLoss []string `json:"data_loss,omitempty"`
	// At is where the topic is declared.
	At Place `json:"-"`
}

// NumberChange is the old and new value of a number.
type NumberChange struct {
	From int `json:"from"`
	To   int `json:"to"`
}

// ConfigChange is the old and new value of a config. nil means the default.
type ConfigChange struct {
	Key  string  `json:"key"`
	From *string `json:"from"`
	To   *string `json:"to"`
}

// compareTopic reports whether a topic has to change, and how.
func compareTopic(want Topic, have TopicState, exists bool, errs *FileErrors) (TopicChange, bool) {
	c := TopicChange{Action: Change, Name: want.Name, At: want.At}
	switch {
	case want.Delete:
		c.Action = Delete
		return c, exists
	case !exists && (kafka.InternalTopic(want.Name) || want.Name == kafka.RemoteMetadataTopic):
		*errs = append(*errs, Mistake{want.At, "topic " + want.Name + " is an internal topic that does not exist yet: omit it until the brokers have created it"})
		return c, false
	case !exists:
		c.Action = Create
		c.Partitions, c.Replicas = &NumberChange{To: want.Partitions}, &NumberChange{To: want.Replicas}
		c.Configs, c.Placement = compareConfigs(want.Configs, nil), want.Placement
		return c, true
	}
	if have.Internal {
		checkInternalTopic(want, have, errs)
	}
	if now := len(have.Replicas); want.Partitions > now {
		c.Partitions = &NumberChange{now, want.Partitions}
	} else if want.Partitions > 0 && want.Partitions < now {
		*errs = append(*errs, Mistake{want.At, "topic " + want.Name + " has " + count(now, "partition") + " and cannot shrink (" +
			count(want.Partitions, "partition") + " declared): Kafka can only add partitions"})
	}
	if len(want.Placement) > 0 && !slices.EqualFunc(want.Placement, have.Replicas, slices.Equal) {
		c.Placement = want.Placement
	}
	for _, replicas := range have.Replicas {
		if len(want.Placement) == 0 && want.Replicas > 0 && len(replicas) != want.Replicas {
			c.Replicas = &NumberChange{len(replicas), want.Replicas}
			break
		}
	}
	c.Configs = compareConfigs(want.Configs, have.Configs)
	return c, c.Partitions != nil || c.Replicas != nil || c.Placement != nil || len(c.Configs) > 0
}

// checkInternalTopic rejects changes that would lose the state that brokers store in an internal topic. The partition count determines which
// partition holds a group, and any policy other than compaction would delete live state by age.
func checkInternalTopic(want Topic, have TopicState, errs *FileErrors) {
	reject := func(what string) {
		*errs = append(*errs, Mistake{want.At, "internal topic " + want.Name + " would lose broker state with " + what})
	}
	if now := len(have.Replicas); want.Partitions > now {
		reject(count(want.Partitions, "partition") + ": it has " + strconv.Itoa(now))
	}
	require := func(key, value string) {
		if to, specified := want.Configs[key]; specified && (to == nil || *to != value) {
			reject("a " + key + " other than " + value)
		}
	}
	if want.Name != kafka.RemoteMetadataTopic {
		require(cleanupPolicy, "compact")
		return
	}
	// The catalog of remote segments has no keys to compact by, and must retain every record.
	require(cleanupPolicy, "delete")
	require("retention.ms", "-1")
	require("retention.bytes", "-1")
}

// throttleConfigs are the configs that a reassignment sets and later removes.
var throttleConfigs = []string{"leader.replication.throttled.replicas", "follower.replication.throttled.replicas"}

// withDefaults returns want, extended to reset every existing override that want does not list, except throttleConfigs.
func withDefaults(want map[string]*string, have map[string]string) map[string]*string {
	all := map[string]*string{}
	for key := range have {
		if !slices.Contains(throttleConfigs, key) {
			all[key] = nil
		}
	}
	maps.Copy(all, want)
	return all
}

// compareConfigs returns the configs whose values differ.
func compareConfigs(want map[string]*string, have map[string]string) []ConfigChange {
	var changes []ConfigChange
	for _, key := range slices.Sorted(maps.Keys(want)) {
		c := ConfigChange{Key: key, To: want[key]}
		if now, set := have[key]; set {
			c.From = &now
		}
		if !sameConfig(key, c.From, c.To) {
			changes = append(changes, c)
		}
	}
	return changes
}

// sameConfig compares values after parsing them as Kafka does, so "compact, delete" equals "compact,delete".
func sameConfig(key string, a, b *string) bool {
	if a == nil || b == nil {
		return a == b
	}
	return config.SameValue(config.ScopeTopic, key, *a, *b)
}
