package protocol

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/owntag"
)

// maxSuspectLogs limits the size of a heartbeat. If a broker has more suspect logs, all of its logs count as suspect.
const maxSuspectLogs = 1000

type suspectLog [20]byte

func suspectLogOf(topic kafka.TopicID, partition kafka.PartitionID) suspectLog {
	return suspectLog(binary.BigEndian.AppendUint32(topic[:], uint32(partition)))
}

// SuspectLogs is the set of a broker's logs that may lack committed records, although the metadata does not show that. The broker's heartbeat does not confirm
// the removal of other replicas of these partitions. The zero value is the empty set.
type SuspectLogs struct {
	All    bool
	listed map[suspectLog]bool
}

// Add adds the log of a partition.
func (s *SuspectLogs) Add(topic kafka.TopicID, partition kafka.PartitionID) {
	s.add(suspectLogOf(topic, partition))
}

func (s *SuspectLogs) add(l suspectLog) {
	switch {
	case s.All || len(s.listed) == maxSuspectLogs:
		*s = SuspectLogs{All: true}
	case s.listed == nil:
		s.listed = map[suspectLog]bool{l: true}
	default:
		s.listed[l] = true
	}
}

// Contains reports whether the log of a partition is suspect.
func (s SuspectLogs) Contains(topic kafka.TopicID, partition kafka.PartitionID) bool {
	return s.All || s.listed[suspectLogOf(topic, partition)]
}

// SetSuspectLogs stores the set in a heartbeat.
func SetSuspectLogs(req *kmsg.BrokerHeartbeatRequest, s SuspectLogs) {
	var value []byte
	for l := range s.listed {
		value = append(value, l[:]...)
	}
	if s.All || len(value) > 0 {
		req.UnknownTags.Set(owntag.SuspectLogs, value)
	}
}

// SuspectLogsIn returns the set in a heartbeat. A malformed value means all logs.
func SuspectLogsIn(req *kmsg.BrokerHeartbeatRequest) (s SuspectLogs) {
	const size = len(suspectLog{})
	value, tagged := Tagged(&req.UnknownTags, owntag.SuspectLogs)
	if len(value) == 0 || len(value)%size != 0 || len(value) > maxSuspectLogs*size {
		return SuspectLogs{All: tagged}
	}
	for l := range slices.Chunk(value, size) {
		s.add(suspectLog(l))
	}
	return s
}
