// Package declared is topics as code: what files say that a cluster shall have, and the plan of
// what has to change for it. Package admin reads the cluster's state and carries the plan out.
package declared

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kvorum/internal/sorting"
)

// Desired is what files want of a cluster. What they do not name stays as it is.
type Desired struct {
	Topics []Topic
	Users  []User
	ACLs   []Entry
	Quotas []Quota
	Owns   Owned
	// Throttle, in bytes a second, and AtOnce, in partitions, are for replicas that move. 0 is not
	// said; of several the least counts.
	Throttle int64
	AtOnce   int
	// Notes name what was passed over, and why.
	Notes []Mistake
	// Unmanaged and Gaps limit pruning when parts of the input were skipped.
	Unmanaged Unmanaged
	Gaps      []Gap
}

// Place is where something stands in a file.
type Place struct {
	File string
	Line int // from 1
}

// Topic is one that shall be there, or with Delete not.
type Topic struct {
	Name string
	// Partitions and Replicas are 0 where they are not said: a new topic gets the cluster's defaults.
	Partitions, Replicas int
	// Configs are set; those that are nil go back to their defaults. Others stay.
	Configs map[string]*string
	// Placement are the brokers of each partition, the preferred leader first; none leaves it to
	// the cluster.
	Placement [][]int32
	Delete    bool
	At        Place
}

// Mistake is what is wrong with a place in a file, or worth to be known of it.
type Mistake struct {
	Place
	Text string
}

// Error begins with file and line, as compilers do, so that editors find the place.
func (m Mistake) Error() string {
	if m.Line == 0 {
		return m.File + ": " + m.Text
	}
	return fmt.Sprintf("%s:%d: %s", m.File, m.Line, m.Text)
}

// Mistakes are all that were found, each once, in their order in the files.
type Mistakes []Mistake

// mistakesShown is as many as somebody corrects before the next try.
const mistakesShown = 20

// Error has a line for each, as far as they help.
func (m Mistakes) Error() string {
	var lines []string
	for _, one := range m[:min(len(m), mistakesShown)] {
		lines = append(lines, one.Error())
	}
	if more := len(m) - len(lines); more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(lines, "\n")
}

// err is nil where there are none.
func (m Mistakes) err() error {
	if len(m) == 0 {
		return nil
	}
	sorted := slices.Clone(m)
	sorting.Stably(sorted, func(a, b Mistake) int { return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line)) })
	return slices.Compact(sorted)
}
