//go:build processes

package corruption

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"kvorum/internal/testkit/testtier"
)

// fault is one damage of a file of the log directory.
type fault struct {
	kind   kind
	damage damage
}

func (f fault) String() string { return f.kind.name + "=" + string(f.damage) }

// pairTopics have a log start offset and legal gaps, which only a manifest records.
var pairTopics = []string{trimmed, compacted}

// casesOf returns the cases of pairTopics that damage one of the files with the given patterns.
func casesOf(patterns ...string) []partitionCase {
	return slices.DeleteFunc(partitionCases(pairTopics...), func(c partitionCase) bool { return !slices.Contains(patterns, c.kind.pattern) })
}

// segmentsWithManifest combines each damage of a segment with one damage of its manifest.
func segmentsWithManifest(d damage) []partitionCase {
	cases := casesOf("*.log")
	for i := range cases {
		cases[i].manifest = d
	}
	return cases
}

// TestEveryPairOfFiles damages every pair out of a segment, its manifest, the journal and a release mark. KVORUM_CASES selects clusters by name.
func TestEveryPairOfFiles(t *testing.T) {
	testtier.Soak(t)
	selected := regexp.MustCompile(os.Getenv("KVORUM_CASES"))
	run := func(cases []partitionCase, shared ...fault) {
		for _, s := range []state{running, stopped, killed} {
			name := string(s)
			if cases[0].manifest != "" {
				name += "," + fault{manifestKind, cases[0].manifest}.String()
			}
			for _, f := range shared {
				name += "," + f.String()
			}
			if selected.MatchString(name) {
				t.Run(name, func(t *testing.T) { damagePartitions(t, s, consumer, cases, shared...) })
			}
		}
	}
	for _, d := range manifestKind.damages() {
		run(segmentsWithManifest(d))
	}
	mark := fault{releaseMarkKind, deletion}
	run(casesOf("*.log", manifestKind.pattern), mark)
	for _, d := range journalKind.damages() {
		run(casesOf("*.log", manifestKind.pattern), fault{journalKind, d})
		run(casesOf("*.index"), fault{journalKind, d}, mark) // The cases supply the partitions, and an index is only derived.
	}
}

func TestSampleOfPairsOfFiles(t *testing.T) {
	t.Parallel()
	t.Run("segments", func(t *testing.T) { damagePartitions(t, stopped, consumer, segmentsWithManifest(deletion)) })
	t.Run("journal", func(t *testing.T) {
		damagePartitions(t, killed, consumer, casesOf(manifestKind.pattern), fault{journalKind, flippedBit})
	})
}
