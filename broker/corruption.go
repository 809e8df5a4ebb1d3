package broker

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/broker/storage"
)

var corruptionMetrics = []metric[int64]{
	gauge("kvorum_log_damaged_position",
		"Byte position of a corrupt batch in its segment file, for each partition with detected corruption. -1 if the corruption is not in a segment.",
		func(at int64) int64 { return at }, "topic", "partition", "segment", "offset"),
}

// corruption exports the partitions with corrupt files. It does so even if per-partition metrics are disabled.
func (c collector) corruption(out chan<- prometheus.Metric, all []storage.Corruption) {
	for _, d := range all {
		at := d.Position
		if d.Segment < 0 {
			at = -1
		}
		collect(out, corruptionMetrics, at, d.Partition.Topic, strconv.Itoa(int(d.Partition.Partition)),
			strconv.FormatInt(int64(d.Segment), 10), strconv.FormatInt(int64(d.From), 10))
	}
}
