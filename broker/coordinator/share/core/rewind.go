package core

import (
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
)

// Rewind returns the records that remove all progress at or after the end of each partition, for a cluster that was restored without its latest records.
// A share group would otherwise skip the new records that reuse those offsets. s must come from New. end returns 0 for a partition that does not exist.
func Rewind(s logcore.State, end func(kafka.TopicID, kafka.PartitionID) kafka.Offset) (records []logcore.Record) {
	s.(*state).parts.Scan(func(key string, old *partitionState) bool {
		part, _ := parseKey(key) // Load has validated the key.
		limit := end(part.Topic, kafka.PartitionID(part.Partition))
		if n := len(old.batches); old.start <= limit && (n == 0 || old.batches[n-1].Last < limit) {
			return true
		}
		d := *old
		d.snapshotEpoch, d.start, d.complete, d.batches = old.snapshotEpoch+1, min(old.start, limit), unset, nil
		for _, b := range old.batches {
			if b.Last = min(b.Last, limit-1); b.valid() {
				d.batches = append(d.batches, b)
			}
		}
		records = append(records, entry(typeSnapshot, key, d.snapshot()))
		return true
	})
	return records
}
