package config

import (
	"math"
	"slices"
	"strconv"
	"testing"
)

func TestFlushMessagesFollowsTheMostSpecificFlushConfig(t *testing.T) {
	type values = map[string]string
	const never, interval = math.MaxInt64, "log.flush.interval.messages"
	for name, c := range map[string]struct {
		topic, cluster, static values
		want                   int64
	}{
		"no config":                           {want: 1},
		"the topic opts out":                  {topic: values{FlushBeforeAck: "false"}, want: never},
		"the cluster opts out":                {cluster: values{LogFlushBeforeAck: "false"}, want: never},
		"the node opts out":                   {static: values{LogFlushBeforeAck: " FALSE "}, want: never},
		"the topic opts back in":              {topic: values{FlushBeforeAck: "true"}, cluster: values{LogFlushBeforeAck: "false"}, want: 1},
		"the topic opts in over an interval":  {topic: values{FlushBeforeAck: "true"}, cluster: values{interval: "1000"}, want: 1},
		"the topic opts in despite flush.ms":  {topic: values{FlushBeforeAck: "true", "flush.ms": "1000"}, want: 1},
		"the topic opts out of an explicit 1": {topic: values{FlushBeforeAck: "false"}, cluster: values{interval: "1"}, want: never},
		"an opt-out at the same level":        {cluster: values{LogFlushBeforeAck: "false", interval: "1"}, want: never},
		"an opt-out keeps a longer interval":  {topic: values{FlushBeforeAck: "false"}, static: values{interval: "1000"}, want: 1000},
		"flush.messages on the topic wins":    {topic: values{"flush.messages": "1"}, cluster: values{LogFlushBeforeAck: "false"}, want: 1},
		"an explicit interval":                {static: values{interval: "1000"}, want: 1000},
		"flush.ms alone":                      {topic: values{"flush.ms": "1000"}, want: never},
		"log.flush.interval.ms alone":         {static: values{"log.flush.interval.ms": "1000"}, want: never},
		"flush.ms with an explicit 1":         {topic: values{"flush.ms": "1000"}, cluster: values{interval: "1"}, want: 1},
		"an unlimited flush.ms":               {topic: values{"flush.ms": strconv.Itoa(never)}, want: 1},
	} {
		l := Layers{Cluster: c.cluster, Static: c.static}
		if got, _ := l.Topic(c.topic, "flush.messages"); got.Int != c.want {
			t.Errorf("%s: flush.messages is %d, want %d", name, got.Int, c.want)
		}
		entries := l.DescribeTopic(c.topic)
		listed := slices.ContainsFunc(entries, func(e Entry) bool { return e.Name == FlushBeforeAck })
		if set := c.topic[FlushBeforeAck] != "" || c.cluster[LogFlushBeforeAck] != ""; listed != set {
			t.Errorf("%s: %s is listed: %t", name, FlushBeforeAck, listed)
		}
		described := entries[slices.IndexFunc(entries, func(e Entry) bool { return e.Name == "flush.messages" })]
		if *described.Value != strconv.FormatInt(c.want, 10) {
			t.Errorf("%s: flush.messages is described as %s, want %d", name, *described.Value, c.want)
		}
	}
}

func TestContradictingFlushConfigsAreRejected(t *testing.T) {
	for configs, valid := range map[[2]string]bool{{"true", "1"}: true, {"false", "9"}: true, {"true", "9"}: false, {"false", "1"}: false} {
		if err := ValidateTopic(map[string]string{FlushBeforeAck: configs[0], "flush.messages": configs[1]}, Layers{}); (err == nil) != valid {
			t.Errorf("%v: got %v", configs, err)
		}
	}
}
