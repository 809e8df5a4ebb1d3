package declared

import (
	"maps"
	"slices"
	"strconv"

	"kvorum/config"
	"kvorum/internal/kafka"
)

// TopicChange is what changes about a topic.
type TopicChange struct {
	Action Action `json:"action"`
	Name   string `json:"topic"`
	// Partitions and Replicas are nil where they stay. Of a new topic they are 0 for the cluster's
	// defaults.
	Partitions *NumberChange `json:"partitions,omitempty"`
	Replicas   *NumberChange `json:"replicas,omitempty"`
	// Placement are the brokers that each partition shall have, where it has others.
	Placement [][]int32 `json:"placement,omitempty"`
	// Configs are in the order of their keys.
	Configs []ConfigChange `json:"configs,omitempty"`
	// DataLoss explains each way in which the change deletes records. It is empty if the change deletes none.
	DataLoss []string `json:"data_loss,omitempty"`
	// At is where the topic is declared.
	At Place `json:"-"`
}

// NumberChange is a number before and after.
type NumberChange struct {
	From int `json:"from"`
	To   int `json:"to"`
}

// ConfigChange is a config before and after; nil is the default.
type ConfigChange struct {
	Key  string  `json:"key"`
	From *string `json:"from"`
	To   *string `json:"to"`
}

// compareTopic reports whether a topic has to change, and how.
func compareTopic(want Topic, have TopicState, there bool, wrong *Mistakes) (TopicChange, bool) {
	c := TopicChange{Action: Change, Name: want.Name, At: want.At}
	switch {
	case want.Delete:
		c.Action = Delete
		return c, there
	case !there && kafka.InternalTopic(want.Name):
		*wrong = append(*wrong, Mistake{want.At, "topic " + want.Name + " is not there yet, " +
			"and brokers make it themselves when they need it: leave it out until then"})
		return c, false
	case !there:
		c.Action = Create
		c.Partitions, c.Replicas = &NumberChange{To: want.Partitions}, &NumberChange{To: want.Replicas}
		c.Configs, c.Placement = compareConfigs(want.Configs, nil), want.Placement
		return c, true
	}
	if have.Internal {
		keepsState(want, have, wrong)
	}
	if now := len(have.Replicas); want.Partitions > now {
		c.Partitions = &NumberChange{now, want.Partitions}
	} else if want.Partitions > 0 && want.Partitions < now {
		*wrong = append(*wrong, Mistake{want.At, "topic " + want.Name + " has " + count(now, "partition") + " and cannot get fewer (" +
			count(want.Partitions, "partition") + "): Kafka only adds them"})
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

// keepsState refuses what would lose the state that brokers keep in a topic. A group is in the
// partition that the number of them gives, and what is not compacted away would be deleted by its age.
func keepsState(want Topic, have TopicState, wrong *Mistakes) {
	refuse := func(what string) {
		*wrong = append(*wrong, Mistake{want.At, "brokers keep a state in topic " + want.Name + ", and would lose it with " + what})
	}
	if now := len(have.Replicas); want.Partitions > now {
		refuse(count(want.Partitions, "partition") + ": it has " + strconv.Itoa(now))
	}
	if to, said := want.Configs[cleanupPolicy]; said && (to == nil || *to != "compact") {
		refuse("another " + cleanupPolicy + " than compact")
	}
}

// throttled are configs that moves of replicas set and take away again.
var throttled = []string{"leader.replication.throttled.replicas", "follower.replication.throttled.replicas"}

// withDefaults are the configs that are wanted where those that are set and not named shall go back
// to their defaults.
func withDefaults(want map[string]*string, have map[string]string) map[string]*string {
	all := map[string]*string{}
	for key := range have {
		if !slices.Contains(throttled, key) {
			all[key] = nil
		}
	}
	maps.Copy(all, want)
	return all
}

// compareConfigs finds the keys whose values differ.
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

// sameConfig compares values as Kafka reads them: compact, delete is compact,delete.
func sameConfig(key string, a, b *string) bool {
	if a == nil || b == nil || *a == *b {
		return a == b || a != nil && b != nil
	}
	k, known := config.Lookup(config.ScopeTopic, key)
	if !known {
		return false
	}
	x, err := k.Parse(*a)
	if err != nil {
		return false
	}
	y, err := k.Parse(*b)
	return err == nil && x.String() == y.String()
}
