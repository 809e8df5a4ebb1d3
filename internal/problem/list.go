package problem

import (
	"fmt"
	"slices"
	"strings"
)

// The limits of a node's report. They keep a response below about 8 MiB however many partitions are affected.
const (
	maxProblems   = 200
	maxPartitions = 20_000 // in all problems together
	maxBrokers    = 1_000
	maxTextBytes  = 2_000
)

// Omitted stands for the problems that did not fit in a report.
const Omitted Kind = "omitted"

// Same reports whether two problems describe the same condition, apart from the partitions that it affects.
func (p *Problem) Same(other *Problem) bool { return p.key() == other.key() }

type key struct {
	kind                             Kind
	severity                         Severity
	summary, impact, remedy, brokers string
}

func (p *Problem) key() key {
	return key{p.Kind, p.Severity(), p.Summary, p.Impact, p.Remedy, fmt.Sprint(slices.Sorted(slices.Values(p.Brokers)))}
}

// Merge combines problems that are the Same into one that lists each of their partitions once. It keeps the order of
// first appearance and does not modify its argument.
func Merge(problems []Problem) []Problem {
	type listing struct {
		index     int
		partition string
	}
	merged, indexes, listed := []Problem{}, map[key]int{}, map[listing]bool{}
	for _, p := range problems {
		i, ok := indexes[p.key()]
		if !ok {
			i, indexes[p.key()] = len(merged), len(merged)
			merged = append(merged, p)
			merged[i].Partitions = nil
		}
		merged[i].OmittedPartitions = max(merged[i].OmittedPartitions, p.OmittedPartitions)
		for _, partition := range p.Partitions {
			if !listed[listing{i, partition}] {
				listed[listing{i, partition}] = true
				merged[i].Partitions = append(merged[i].Partitions, partition)
			}
		}
	}
	return merged
}

// Report merges problems and limits them to what a response may carry. Warnings come last, so that they are omitted
// first, and whatever is omitted is counted.
func Report(problems []Problem) []Problem {
	merged, report := Merge(problems), []Problem{}
	for _, warning := range []bool{false, true} {
		for _, p := range merged {
			if p.Fails() != warning {
				p.Warning = warning
				report = append(report, p)
			}
		}
	}
	if len(report) > maxProblems {
		omitted := Problem{
			Kind:    Omitted,
			Summary: fmt.Sprintf("a node has %d more problems than its report can list", len(report)-maxProblems),
			Impact:  "this list is incomplete", Remedy: "resolve the listed problems and check again, or read the node's log",
		}
		if report[maxProblems].Warning {
			omitted.Case, omitted.Warning = OnlyWarnings, true
		}
		report = append(report[:maxProblems], omitted)
	}
	for i := range report {
		p := &report[i]
		listed := min(len(p.Partitions), maxPartitions/len(report))
		p.Partitions, p.OmittedPartitions = p.Partitions[:listed], p.OmittedPartitions+len(p.Partitions)-listed
		p.Brokers = p.Brokers[:min(len(p.Brokers), maxBrokers)]
		p.Summary, p.Impact, p.Remedy = truncate(p.Summary), truncate(p.Impact), truncate(p.Remedy)
	}
	return report
}

func truncate(text string) string {
	if len(text) <= maxTextBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxTextBytes], "") + "..."
}
