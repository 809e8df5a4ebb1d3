package streams

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// part builds a subtopology from its source topics, repartition source topics with optional partition counts ("r=3 s"), repartition sink topics and
// changelog topics.
func part(id, sources, repartitions, sinks, changelogs string, joins ...joined) subtopology {
	return subtopology{
		SubtopologyID: id, SourceTopics: strings.Fields(sources), RepartitionSourceTopics: infos(repartitions),
		RepartitionSinkTopics: strings.Fields(sinks), StateChangelogTopics: infos(changelogs), CopartitionGroups: joins,
	}
}

type joined = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup

func infos(text string) (list []kmsg.TopicInfo) {
	for _, word := range strings.Fields(text) {
		t := kmsg.TopicInfo{}
		t.Topic, _, _ = strings.Cut(word, "=")
		fmt.Sscanf(word, t.Topic+"=%d", &t.NumPartitions)
		list = append(list, t)
	}
	return list
}

func join(sources, repartitions []int16) joined {
	return joined{SourceTopics: sources, RepartitionSourceTopics: repartitions}
}

// formatLayout formats a layout on one line: the task count of each subtopology, the topics to create, and any problem.
func formatLayout(l *Layout, err error) string {
	if err != nil {
		return "rejected: " + err.Error()
	}
	var words []string
	for _, p := range l.Parts {
		words = append(words, fmt.Sprintf("%s:%d", p.SubtopologyID, p.Tasks))
	}
	for _, c := range l.Create {
		words = append(words, fmt.Sprintf("+%s=%d", c.Topic, c.NumPartitions))
	}
	if l.Problem != nil {
		words = append(words, fmt.Sprintf("(%d) %s", l.Problem.Code, l.Problem.Detail))
	}
	return strings.Join(words, " ")
}

// These cases cover the rules of RepartitionTopics, CopartitionedTopicsEnforcer, ChangelogTopics and InternalTopicManager.
func TestLayOut(t *testing.T) {
	pair := join([]int16{0, 1}, nil)
	for _, c := range []struct {
		what   string
		topics map[string]int32
		parts  []subtopology
		want   string
	}{
		{"largest input sets the task count", map[string]int32{"a": 2, "b": 5}, []subtopology{part("0", "a b", "", "", "")}, "0:5"},
		{"missing changelog is created", map[string]int32{"a": 2}, []subtopology{part("0", "a", "", "", "log")},
			"0:2 +log=2 (3) Internal topics are missing: log"},
		{"changelog exists", map[string]int32{"a": 2, "log": 2}, []subtopology{part("0", "a", "", "", "log")}, "0:2"},
		{"changelog has the wrong partition count", map[string]int32{"a": 2, "log": 3}, []subtopology{part("0", "a", "", "", "log")},
			"(2) Existing topic log has different number of partitions: expected 2, found 3"},
		{"source topics are missing", nil, []subtopology{part("0", "b a d c", "", "", "")},
			"(1) Source topics a, b, c and 1 additional topics are missing."},
		{"repartition topic inherits the upstream partition count", map[string]int32{"a": 3, "b": 4}, []subtopology{
			part("0", "a b", "", "r", ""), part("1", "", "r", "s", ""), part("2", "", "s", "", "log"),
		}, "0:4 1:4 2:4 +log=4 +r=4 +s=4 (3) Internal topics are missing: log, r, s"},
		{"repartition topic has an explicit partition count", map[string]int32{"a": 3}, []subtopology{part("0", "a", "", "r", ""), part("1", "", "r=7", "", "")},
			"0:3 1:7 +r=7 (3) Internal topics are missing: r"},
		{"repartition loop", map[string]int32{"a": 3}, []subtopology{part("0", "", "r", "r", "")},
			"rejected: STREAMS_INVALID_TOPOLOGY: Failed to compute number of partitions for all repartition topics. There may be loops in the " +
				"topology that cannot be resolved."},
		{"repartition topic without a writer", map[string]int32{"a": 3}, []subtopology{part("0", "a", "r", "", "")},
			"rejected: STREAMS_INVALID_TOPOLOGY: Failed to compute number of partitions for all repartition topics, because a repartition source " +
				"topic is never used as a sink topic."},
		{"subtopology without inputs", nil, []subtopology{part("0", "", "", "", "")},
			"rejected: STREAMS_INVALID_TOPOLOGY: No source topics found for subtopology 0"},
		{"join with equal partition counts", map[string]int32{"a": 3, "b": 3}, []subtopology{part("0", "a b", "", "", "", pair)}, "0:3"},
		{"join with different partition counts", map[string]int32{"a": 3, "b": 4}, []subtopology{part("0", "a b", "", "", "", pair)},
			"(2) Following topics do not have the same number of partitions: [{a=3, b=4}]"},
		{"repartition topic adapts to a join", map[string]int32{"a": 3, "b": 5}, []subtopology{
			part("0", "b", "", "r", ""), part("1", "a", "r", "", "", join([]int16{0}, []int16{0})),
		}, "0:5 1:3 +r=3 (3) Internal topics are missing: r"},
		{"explicit partition count conflicts with a join", map[string]int32{"a": 3, "b": 5}, []subtopology{
			part("0", "b", "", "r", ""), part("1", "a", "r=4", "", "", join([]int16{0}, []int16{0})),
		}, "(2) Number of partitions [4] of repartition topic [r] doesn't match number of partitions [3] of the source topic."},
		{"joined repartition topics use the highest count", map[string]int32{"a": 3, "b": 5}, []subtopology{
			part("0", "a", "", "r", ""), part("1", "b", "", "s", ""), part("2", "", "r s", "", "", join(nil, []int16{0, 1})),
		}, "0:3 1:5 2:5 +r=5 +s=5 (3) Internal topics are missing: r, s"},
		{"joined repartition topics use the explicit count", map[string]int32{"a": 3, "b": 5}, []subtopology{
			part("0", "a", "", "r", ""), part("1", "b", "", "s", ""), part("2", "", "r=2 s", "", "", join(nil, []int16{0, 1})),
		}, "0:3 1:5 2:2 +r=2 +s=2 (3) Internal topics are missing: r, s"},
	} {
		got := formatLayout(LayOut(&Topology{Subtopologies: c.parts}, func(topic string) int32 { return c.topics[topic] }))
		if got != c.want {
			t.Errorf("%s:\n%s\n%s", c.what, got, c.want)
		}
	}
}

func TestCreatable(t *testing.T) {
	topic := creatable(kmsg.TopicInfo{Topic: "log", NumPartitions: 3, Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}})
	if topic.ReplicationFactor != -1 || len(topic.Configs) != 1 || *topic.Configs[0].Value != "compact" {
		t.Errorf("%+v", topic)
	}
}

func TestCheckTopology(t *testing.T) {
	for _, c := range []struct {
		what  string
		epoch int32
		parts []subtopology
	}{
		{"negative epoch", -1, nil},
		{"duplicate subtopology ID", 0, []subtopology{part("0", "a", "", "", ""), part("0", "b", "", "", "")}},
		{"changelog with a partition count", 0, []subtopology{part("0", "a", "", "", "log=2")}},
		{"negative partition count", 0, []subtopology{part("0", "a", "r=-2", "", "")}},
		{"copartition index out of range", 0, []subtopology{part("0", "a", "", "", "", join([]int16{1}, nil))}},
		{"negative copartition index", 0, []subtopology{part("0", "a", "r", "", "", join(nil, []int16{-1}))}},
	} {
		if checkTopology(&Topology{Epoch: c.epoch, Subtopologies: c.parts}) == nil {
			t.Errorf("%s: topology was accepted", c.what)
		}
	}
}
