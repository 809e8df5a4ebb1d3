package mirrors

import (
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
	StateIncomplete, mirror.StateSuspect, StateUnknown, mirror.StateRetrying,
	mirror.StateGap, mirror.StateInvalidBatch, mirror.StateSourceRecreated, mirror.StateDiverged,
}

// urgency ranks a state. A state of a later release ranks as StateUnknown.
func urgency(s mirror.State) int {
	if i := slices.Index(byUrgency, s); i >= 0 {
		return i
	}
	return slices.Index(byUrgency, StateUnknown)
}

// Healthy reports whether a state is neither stopped, failing, incomplete nor unknown. Sealing is not healthy either. It normally takes milliseconds, and
// until it ends, the topic is neither mirrored nor writable.
func Healthy(s mirror.State) bool { return urgency(s) < urgency(mirror.StateSealing) }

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
	case slices.ContainsFunc(m.Sync.Findings, func(f mirror.Finding) bool { return f.Kind.Incomplete() }):
		m.Summary.raise(StateIncomplete)
	default:
		m.Summary.raise(mirror.StateMirroring)
	}
}

// Stale reports whether LagRecords is only a lower bound, because some leaders do not see the source's current end offset.
func (s Summary) Stale() bool {
	for state := range s.States {
		if Stale(state) {
			return true
		}
	}
	return false
}

// Stale reports whether a partition in this state has only the source's end offset as it was last seen.
func Stale(s mirror.State) bool {
	return s == mirror.StatePaused || s == mirror.StateRetrying || s.Stopped()
}
