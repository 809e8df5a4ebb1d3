package mirrors

import (
	"slices"

	"kvorum/protocol/mirror"
)

// Problem is a set of partitions of one topic that are in the same unhealthy state.
type Problem struct {
	Topic      string       `json:"topic"`
	Partitions []int32      `json:"partitions"`
	State      mirror.State `json:"state"`
	// Error is the error of the first partition.
	Error  string `json:"error"`
	Remedy string `json:"remedy"`
}

// Problems returns the problems of some topics of the named mirror.
func Problems(name string, topics []Topic) []Problem {
	problems := []Problem{}
	for _, t := range topics {
		first := len(problems)
		for _, p := range t.Partitions {
			if Healthy(p.State) {
				continue
			}
			i := slices.IndexFunc(problems[first:], func(known Problem) bool { return known.State == p.State })
			if i < 0 {
				i = len(problems) - first
				problems = append(problems, Problem{Topic: t.Name, State: p.State, Error: p.Error, Remedy: p.State.Remedy(name, t.Name)})
			}
			problems[first+i].Partitions = append(problems[first+i].Partitions, int32(p.Partition))
		}
	}
	return problems
}
