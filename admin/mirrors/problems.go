package mirrors

import (
	"slices"

	"kvorum/protocol/mirror"
)

// Problem is a set of partitions of one topic that are in the same unhealthy state, with the same error.
type Problem struct {
	Topic      string       `json:"topic"`
	Partitions []int32      `json:"partitions"`
	State      mirror.State `json:"state"`
	Error      string       `json:"error"`
	Remedy     string       `json:"remedy"`
}

// Problems returns the problems of some of the mirror's topics.
func (m *Mirror) Problems(topics []Topic) []Problem {
	problems := []Problem{}
	for _, t := range topics {
		indexes := map[[2]string]int{}
		for _, p := range t.Partitions {
			if Healthy(p.State) {
				continue
			}
			key := [2]string{string(p.State), p.Error}
			i, known := indexes[key]
			if !known {
				i, indexes[key] = len(problems), len(problems)
				problems = append(problems, Problem{Topic: t.Name, State: p.State, Error: p.Error, Remedy: m.remedy(t.Name, p.State)})
			}
			problems[i].Partitions = append(problems[i].Partitions, int32(p.Partition))
		}
	}
	return problems
}

func (m *Mirror) remedy(topic string, state mirror.State) string {
	deleted := func(f mirror.Finding) bool { return f.Kind == mirror.SourceDeleted && f.Topic == topic }
	if state == mirror.StateRetrying && m.Sync != nil && slices.ContainsFunc(m.Sync.Findings, deleted) {
		return mirror.DeletedRemedy(m.Name, topic)
	}
	return state.Remedy(m.Name, topic)
}
