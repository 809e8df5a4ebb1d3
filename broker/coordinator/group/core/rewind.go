package core

import (
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/internal/kafka"
)

// Rewind returns the records that move every committed offset back to the end of its partition, for a cluster that was restored without its latest
// records. A consumer would otherwise be out of range, or skip the new records that reuse those offsets.
//
// end returns the ID of a partition's topic and the partition's end offset, or false if the partition does not exist. The offsets of such a partition,
// and of an earlier topic with the same name, are deleted.
func (s *State) Rewind(end func(kafka.TopicPartition) (kafka.TopicID, kafka.Offset, bool)) (records []logcore.Record) {
	for key, c := range s.offsets.Scan {
		ref := parseOffsetKey(key)
		switch id, limit, ok := end(kafka.TopicPartition{Topic: ref.topic, Partition: ref.partition}); {
		case !ok || !c.TopicID.IsZero() && c.TopicID != id:
			records = append(records, logcore.Record{Key: ref.key()})
		case c.Offset > limit:
			rewound := *c
			rewound.Offset, rewound.LeaderEpoch = limit, kafka.NoEpoch
			rewound.Evidence = Evidence{}
			records = append(records, logcore.Record{Key: ref.key(), Value: rewound.value()})
		}
	}
	return records
}
