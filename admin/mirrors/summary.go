package mirrors

import (
	"fmt"
	"slices"

	"kvorum/protocol/mirror"
)

// Summary aggregates the partitions of a topic or a mirror.
type Summary struct {
	// State is the state of the partition that needs the most attention. A mirror whose synchronization fails is at best in mirror.StateRetrying.
	State      mirror.State `json:"state"`
	Partitions int          `json:"partitions"`
	// States counts the partitions in each state.
	States map[mirror.State]int `json:"states"`
	// LagRecords is the sum, and LagMs is the maximum, over the partitions that are being mirrored. Each is -1 if it is unknown for any of them, or if no
	// partition is being mirrored any longer.
	LagRecords int64 `json:"lag_records"`
	LagMs      int64 `json:"lag_ms"`
}

// byUrgency lists the states from the least urgent to the most urgent.
var byUrgency = []mirror.State{
	StatePromoted, mirror.StateMirroring, mirror.StateVerifying, mirror.StatePaused, StateSealed, mirror.StateSealing,
	StateUnknown, mirror.StateRetrying, mirror.StateGap, mirror.StateInvalidBatch, mirror.StateSourceRecreated, mirror.StateDiverged,
}

// urgency ranks a state. A state of a later release ranks as StateUnknown.
func urgency(s mirror.State) int {
	if i := slices.Index(byUrgency, s); i >= 0 {
		return i
	}
	return slices.Index(byUrgency, StateUnknown)
}

// Healthy reports whether a state is neither stopped, failing nor unknown.
func Healthy(s mirror.State) bool { return urgency(s) < urgency(StateUnknown) }

func (s *Summary) raise(state mirror.State) {
	if s.State == "" || urgency(state) > urgency(s.State) {
		s.State = state
	}
}

func summaryOf(topics ...Topic) Summary {
	s := Summary{States: map[mirror.State]int{}}
	mirroring := false
	for _, t := range topics {
		for _, p := range t.Partitions {
			s.Partitions++
			s.States[p.State]++
			s.raise(p.State)
			if t.Phase != mirror.Mirroring {
				continue
			}
			mirroring = true
			if s.LagRecords >= 0 {
				s.LagRecords += p.LagRecords
			}
			if s.LagMs >= 0 {
				s.LagMs = max(s.LagMs, p.LagMs)
			}
			if p.LagRecords < 0 {
				s.LagRecords = -1
			}
			if p.LagMs < 0 {
				s.LagMs = -1
			}
		}
	}
	if !mirroring {
		s.LagRecords, s.LagMs = -1, -1
	}
	return s
}

func (m *Mirror) summarize() {
	for i, t := range m.TopicStatuses {
		m.TopicStatuses[i].Summary = summaryOf(t)
	}
	m.Summary = summaryOf(m.TopicStatuses...)
	switch {
	case m.Ended:
		m.Summary.raise(StatePromoted)
	case m.Paused:
		m.Summary.raise(mirror.StatePaused)
	case m.Sync == nil:
		m.Summary.raise(StateUnknown)
	case m.Sync.Error != "":
		m.Summary.raise(mirror.StateRetrying)
	default:
		m.Summary.raise(mirror.StateMirroring)
	}
}

// Remedy returns what an operator can do about a partition of a topic in the given state, as a sentence without a final period. It is empty for a
// healthy state.
func Remedy(name, topic string, state mirror.State) string {
	resume := fmt.Sprintf("kvorum mirror resume %s --topics %s", name, topic)
	switch state {
	case mirror.StateDiverged:
		return fmt.Sprintf("run `%s --truncate` to set aside the records that the source does not have, or fail the topic over to retain them", resume)
	case mirror.StateGap:
		return fmt.Sprintf("run `%s --accept-gap` to continue without the records that the source has deleted", resume)
	case mirror.StateSourceRecreated:
		return fmt.Sprintf("run `kvorum mirror failover %s --topics %s` to retain the old records, and delete the topic here to mirror the new topic", name, topic)
	case mirror.StateInvalidBatch:
		return fmt.Sprintf("repair the batch or delete the records up to it at the source, and then run `%s`", resume)
	case mirror.StateRetrying:
		return fmt.Sprintf("the leader retries automatically; check the source, or replace the credentials with `kvorum mirror update %s`", name)
	}
	if Healthy(state) {
		return ""
	}
	return "check with `kvorum cluster health` that the partition has a leader that responds"
}
