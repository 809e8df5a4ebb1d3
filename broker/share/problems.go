package share

import (
	"fmt"
	"maps"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
)

// invalidReportMs is how long a failed load is reported. The load is retried every second for as long as a member fetches.
const invalidReportMs = 30_000

// invalidState is a share-partition whose stored state this leader has rejected.
type invalidState struct {
	name kafka.TopicPartition
	atMs int64
	err  error
}

// recordLoad records whether the stored state of a share-partition is valid.
func (s *Shares) recordLoad(p *partition, invalid error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if invalid == nil {
		delete(s.invalid, p.Key)
		return
	}
	if _, known := s.invalid[p.Key]; !known {
		s.Logger.Error("invalid share-partition state; no records are delivered until the group's offsets are reset",
			"group", p.Group, "partition", p.name, "error", invalid)
	}
	s.invalid[p.Key] = invalidState{p.name, s.nowMs(), invalid}
}

// Problems reports the share-partitions from which a group cannot consume.
func (s *Shares) Problems() (all []problem.Problem) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.invalid, func(_ Key, state invalidState) bool { return s.nowMs()-state.atMs > invalidReportMs })
	for k, state := range s.invalid {
		all = append(all, problem.Problem{
			Kind: problem.CoordinatorLoadFailed, Partitions: []string{state.name.String()},
			Summary: fmt.Sprintf("share group %.100q cannot consume from topic %s: %v", k.Group, state.name.Topic, state.err),
			Impact:  "the group receives no records from these partitions",
			Remedy: fmt.Sprintf("stop the group's consumers, and run `kvorum compat kafka-share-groups --bootstrap-server HOST:PORT --reset-offsets "+
				"--group GROUP --topic %s:%d --to-earliest --execute`, which delivers the partition's records again", state.name.Topic, state.name.Partition),
		})
	}
	return all
}
