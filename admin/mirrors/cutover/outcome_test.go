package cutover

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"kvorum/admin/mirrors"
	"kvorum/protocol/mirror"
)

func TestPromotionReportsWhatHappenedAfterTheChecks(t *testing.T) {
	type topic = *mirrors.Topic
	for want, change := range map[string]func(topic){
		"<nil> []":                    func(topic) {},
		"only 0 of 1 topics":          func(t topic) { t.Phase, t.Partitions[0].Stop = mirror.Sealing, nil },
		"in orders-0 from offset 10":  func(t topic) { t.Partitions[0].Stop.SourceEndOffset = 11 },
		"in orders-0 from offset 8":   func(t topic) { *t.Partitions[0].Stop = mirror.StopPoint{EndOffset: 8, SourceEndOffset: -1} },
		"transaction began in orders": func(t topic) { t.Partitions[0].Stop.AbortedCount = 1 },
		"clicks-0 was added":          func(t topic) { t.Name = "clicks" },
		"orders-1 was added": func(t topic) {
			t.Partitions = append(t.Partitions, mirrors.Partition{PartitionStatus: mirror.PartitionStatus{Partition: 1}, Stop: new(mirror.StopPoint)})
		},
		"<nil> [topic orders was failed over": func(t topic) { t.Failover, t.Partitions[0].Stop.AbortedCount = true, 1 },
	} {
		stop := &mirror.StopPoint{EndOffset: 10, SourceEndOffset: 10}
		sealed := mirrors.Topic{Name: "orders", Topic: mirror.Topic{Phase: mirror.Promoted}, Partitions: []mirrors.Partition{{Stop: stop}}}
		change(&sealed)
		r := newResult("dr")
		r.record([]mirrors.Topic{sealed})
		r.compareWith(ready().mirror)
		if got := fmt.Sprintf("%v %v", cmp.Or(r.CheckWritable(), r.CheckLossless()), r.Warnings); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
