package broker

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"kvorum/broker/repair"
	"kvorum/broker/storage"
)

var corruptionMetric = gaugeFamily("kvorum_log_damaged_position",
	"Byte position of a corrupt batch in its segment file, for each partition with detected corruption. -1 if the corruption is not in a segment.",
	"topic", "partition", "segment", "offset")

var rebuildMetric = counterFamily("kvorum_log_file_rebuilds_total", "Rebuilds of corrupt or missing indexes, snapshots and checkpoints.")

var repairMetrics = []metric[repair.Status]{
	gauge("kvorum_log_corrupt_ranges", "Corrupt ranges of offsets that have not been repaired.", func(s repair.Status) int64 { return int64(len(s.Open)) }),
	gauge("kvorum_log_unrecoverable_ranges", "Corrupt ranges with offsets of which no intact copy exists.", func(s repair.Status) (n int64) {
		for _, d := range s.Open {
			if d.State == repair.Unrecoverable {
				n++
			}
		}
		return n
	}),
	counter("kvorum_log_corrupt_segments_total", "Segments in which corruption was found.", func(s repair.Status) int64 { return s.Found }),
	counter("kvorum_log_repairs_total", "Corrupt ranges that were replaced with an intact copy.", func(s repair.Status) int64 { return s.Repaired }),
	counter("kvorum_log_repair_fetched_bytes_total", "Bytes of records that were fetched to repair corrupt ranges.",
		func(s repair.Status) int64 { return s.FetchedBytes }),
	counter("kvorum_log_skipped_offsets_total", "Corrupt offsets that an operator has skipped.", func(s repair.Status) int64 { return s.SkippedOffsets }),
}

// corruption exports the partitions with corrupt files. It does so even if per-partition metrics are disabled.
func (c collector) corruption(out chan<- prometheus.Metric, all []storage.Corruption) {
	for _, d := range all {
		at := d.Position
		if d.Segment < 0 {
			at = -1
		}
		corruptionMetric.emit(out, at, d.Partition.Topic, strconv.Itoa(int(d.Partition.Partition)),
			strconv.FormatInt(int64(d.Segment), 10), strconv.FormatInt(int64(d.From), 10))
	}
}
