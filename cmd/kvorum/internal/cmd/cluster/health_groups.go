package cluster

import (
	"io"
	"regexp"
	"slices"
	"strings"

	"kvorum/admin/health"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/problem"
)

// outageKinds lists the problems that every broker reports separately during an outage of the bucket or of a mirror's source.
var outageKinds = []problem.Kind{problem.RemoteStorageUnavailable, problem.RemoteStorageDenied, problem.BackupFailed, problem.MirrorFetchFailing}

var numbers = regexp.MustCompile(`[0-9]+`)

// findingGroup is a finding together with its repetitions by other brokers.
type findingGroup struct {
	health.Finding
	repeats []health.Finding
}

// groupFindings groups the problems of an outage that differ only in numbers, such as the broker's ID and the source port of its connection.
func groupFindings(findings []health.Finding) (groups []findingGroup) {
	indexes := map[[3]string]int{}
	for _, f := range findings {
		key := [3]string{f.Kind, numbers.ReplaceAllString(f.Problem, "0"), f.Remedy}
		if i, ok := indexes[key]; ok && slices.Contains(outageKinds, problem.Kind(f.Kind)) {
			groups[i].repeats = append(groups[i].repeats, f)
			groups[i].Partitions = slices.Concat(groups[i].Partitions, f.Partitions)
			groups[i].OmittedPartitions += f.OmittedPartitions
			continue
		}
		indexes[key], groups = len(groups), append(groups, findingGroup{Finding: f})
	}
	return groups
}

// showReport prints the origin of a finding that nodes reported themselves. For each repetition, it adds the clauses of the impact that differ, such as
// the time until that broker's disk is full.
func (g *findingGroup) showReport(w io.Writer) {
	if g.OmittedPartitions > 0 {
		output.Fprintf(w, "  %s did not fit in the report\n", output.Count(g.OmittedPartitions, "more partition"))
	}
	nodes, shown := slices.Clone(g.ReportedBy), strings.Split(g.Meaning, "; ")
	for _, f := range g.repeats {
		nodes = append(nodes, f.ReportedBy...)
		if own := slices.DeleteFunc(strings.Split(f.Meaning, "; "), func(clause string) bool { return slices.Contains(shown, clause) }); len(own) > 0 {
			output.Fprintf(w, "  on node %s: %s\n", output.IDs(f.ReportedBy), strings.Join(own, "; "))
		}
	}
	if slices.Sort(nodes); len(nodes) > 0 {
		output.Fprintf(w, "  reported by node %s\n", output.IDs(nodes))
	}
}
