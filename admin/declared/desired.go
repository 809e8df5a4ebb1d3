// Package declared implements topics as code. It reads the desired state of a cluster from YAML files and computes a plan of the changes needed to
// reach it. [kvorum/admin/reconcile] reads the cluster's current state and applies the plan.
//
//kvorum:pure
package declared

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Desired is the cluster state that the files declare. Anything that the files do not mention is left unchanged.
type Desired struct {
	Topics     []Topic
	Users      []User
	ACLs       []Entry
	Quotas     []Quota
	Guardrails []Guardrail
	Owns       Owned
	// Throttle (bytes per second) and AtOnce (concurrent partitions) limit reassignments. 0 means unspecified. If several documents set a limit, the
	// lowest applies.
	Throttle int64
	AtOnce   int
	// Notes lists the input that was skipped, with the reason.
	Notes []Mistake
	// Unmanaged and Gaps limit pruning when parts of the input were skipped.
	Unmanaged Unmanaged
	Gaps      []Gap
}

// Place is a position in a file.
type Place struct {
	File string
	Line int // 1-based
}

// Topic is a topic that must exist or, if Delete is set, must not exist.
type Topic struct {
	Name string
	// Partitions and Replicas (the replication factor) are 0 if unspecified. A new topic then gets the cluster's defaults.
	Partitions, Replicas int
	// Configs are the configs to set. A nil value resets a config to its default. Configs that are not listed are left unchanged.
	Configs map[string]*string
	// Placement lists the replicas of each partition, preferred leader first. If it is empty, the cluster assigns the replicas.
	Placement [][]int32
	Delete    bool
	At        Place
}

// Mistake is an error or a note about a position in a file.
type Mistake struct {
	Place
	Text string
}

// Error returns the text prefixed with file and line, in the compiler format that editors recognize.
func (m Mistake) Error() string {
	if m.Line == 0 {
		return m.File + ": " + m.Text
	}
	return fmt.Sprintf("%s:%d: %s", m.File, m.Line, m.Text)
}

// FileErrors is a list of errors, without duplicates and sorted by file and line.
type FileErrors []Mistake

// maxErrorsShown limits the output to about as many errors as a user fixes before retrying.
const maxErrorsShown = 20

// Error returns one line per error, up to maxErrorsShown.
func (m FileErrors) Error() string {
	var lines []string
	for _, e := range m[:min(len(m), maxErrorsShown)] {
		lines = append(lines, e.Error())
	}
	if more := len(m) - len(lines); more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(lines, "\n")
}

// err returns the sorted and deduplicated errors, or nil if there are none.
func (m FileErrors) err() error {
	if len(m) == 0 {
		return nil
	}
	sorted := slices.Clone(m)
	slices.SortStableFunc(sorted, func(a, b Mistake) int { return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line)) })
	return slices.Compact(sorted)
}
