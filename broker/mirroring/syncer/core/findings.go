// Package core makes the decisions of a mirror's coordinator: which topics to create, and which configs, group offsets and ACLs to write. Package syncer
// reads both clusters, passes what it has read to this package, and performs the writes.
package core

import (
	"cmp"
	"fmt"
	"slices"

	"kvorum/protocol/mirror"
)

// MaxFindings limits the findings of one synchronization or preflight.
const MaxFindings = 1000

// Findings collects findings. The zero value is empty.
type Findings struct{ all []mirror.Finding }

// Add adds a finding. topic is empty if the finding is not about one topic.
func (f *Findings) Add(kind mirror.FindingKind, topic, format string, args ...any) {
	f.all = append(f.all, mirror.Finding{Kind: kind, Topic: topic, Message: fmt.Sprintf(format, args...)})
}

// Topics returns the topics that have a finding of one of the kinds. The empty name stands for the findings that are not about one topic.
func (f *Findings) Topics(kinds ...mirror.FindingKind) map[string]bool {
	topics := map[string]bool{}
	for _, finding := range f.all {
		if slices.Contains(kinds, finding.Kind) {
			topics[finding.Topic] = true
		}
	}
	return topics
}

// List returns at most MaxFindings findings, sorted by kind and topic. If there are more, it omits findings of the most frequent kinds, and says so.
func (f *Findings) List() []mirror.Finding {
	all := slices.Clone(f.all)
	slices.SortFunc(all, func(a, b mirror.Finding) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Message, b.Message))
	})
	if len(all) <= MaxFindings {
		return all
	}
	counts := map[mirror.FindingKind]int{}
	for _, finding := range all {
		counts[finding.Kind]++
	}
	perKind := (MaxFindings - 1) / len(counts)
	clear(counts)
	all = slices.DeleteFunc(all, func(finding mirror.Finding) bool {
		counts[finding.Kind]++
		return counts[finding.Kind] > perKind
	})
	message := fmt.Sprintf("%d more findings are not listed. Resolve the listed findings to see them.", len(f.all)-len(all))
	return append(all, mirror.Finding{Kind: mirror.LimitExceeded, Message: message})
}
