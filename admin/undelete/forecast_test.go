package undelete

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/topicpart"
	"kvorum/admin/topics"
)

// TestForecastNeedsOneRetainedReplicaOfEveryPartition covers clusters whose brokers differ in implementation, configs and disk space.
func TestForecastNeedsOneRetainedReplicaOfEveryPartition(t *testing.T) {
	const gib = 1 << 30
	kvorum := func(windowMs, minFreePercent string, freePercent ...int64) restorePolicy {
		p := restorePolicy{configs: map[string]string{restoreWindowKey: windowMs, restoreMinFreeKey: minFreePercent}}
		for _, free := range freePercent {
			p.dirs = append(p.dirs, kmsg.DescribeLogDirsResponseDir{TotalBytes: 100 * gib, UsableBytes: free * gib})
		}
		return p
	}
	const day, hour, apache, disabled, full, twoDisks, diskUnknown, exhausted, silent = 1, 2, 3, 4, 5, 6, 7, 8, 9
	brokers := map[int32]restorePolicy{
		day: kvorum("86400000", "20", 50), hour: kvorum("3600000", "20", 50), apache: {configs: map[string]string{"broker.id": "3"}},
		disabled: kvorum("0", "20", 50), full: kvorum("86400000", "20", 15), diskUnknown: kvorum("86400000", "20"), exhausted: kvorum("86400000", "0", 0),
	}
	two := kvorum("86400000", "20", 15, 50)
	two.dirOf = map[topicpart.Key]int{{Topic: "t", Partition: 0}: 1, {Topic: "t", Partition: 1}: 0}
	brokers[twoDisks] = two
	for _, c := range []struct {
		isrs [][]int32
		want string
	}{
		{[][]int32{{apache, full, day, silent}}, "can be restored for 24h0m0s"},
		{[][]int32{{day}, {hour}}, "can be restored for 1h0m0s"},
		{[][]int32{{day}, {apache}}, "cannot be restored after deletion: broker 3 does not retain deleted topics"},
		{[][]int32{{disabled}}, "cannot be restored after deletion: broker 4 has kvorum.topic.restore.window.ms=0"},
		{[][]int32{{silent}, {full}}, "cannot be restored after deletion: the disk of broker 5 has 15% free"},
		{[][]int32{{twoDisks}}, "can be restored"},
		{[][]int32{{twoDisks}, {twoDisks}}, "cannot be restored"},
		{[][]int32{{apache, silent}}, "may not be restorable after deletion: broker 9 did not respond"},
		{[][]int32{{diskUnknown}}, "may not be restorable after deletion: broker 7 did not report its disk space"},
		{[][]int32{{exhausted}}, "may not be restorable after deletion: the disk of broker 8 is nearly full"},
		{[][]int32{{day}, {}}, "may not be restorable after deletion: partition 1 has no in-sync replica"},
	} {
		topic := topics.Topic{Name: "t"}
		for i, isr := range c.isrs {
			topic.Partitions = append(topic.Partitions, topics.Partition{ID: int32(i), ISR: isr})
		}
		if got := forecastTopic(topic, brokers).String(); !strings.HasPrefix(got, c.want) {
			t.Errorf("ISRs %v: %q, want %q", c.isrs, got, c.want)
		}
	}
}
