package internal_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"kvorum/internal/problem"
)

// These are the values that package problem must use.
const (
	maxProblems   = 200
	maxTextBytes  = 2_000
	maxPartitions = 20_000
)

func TestMergeCombinesOnlyEqualConditions(t *testing.T) {
	got := problem.Merge([]problem.Problem{
		{Kind: problem.LogLost, Summary: "a", Partitions: []string{"t-0"}},
		{Kind: problem.AwaitingReplicas, Summary: "b", Partitions: []string{"t-0"}, Brokers: []int32{1, 2}},
		{Kind: problem.LogLost, Summary: "a", Partitions: []string{"t-1", "t-0"}},
		{Kind: problem.AwaitingReplicas, Summary: "b", Partitions: []string{"t-1"}, Brokers: []int32{2, 1}},
		{Kind: problem.AwaitingReplicas, Summary: "b", Partitions: []string{"t-2"}, Brokers: []int32{3}},
	})
	want := []problem.Problem{
		{Kind: problem.LogLost, Summary: "a", Partitions: []string{"t-0", "t-1"}},
		{Kind: problem.AwaitingReplicas, Summary: "b", Partitions: []string{"t-0", "t-1"}, Brokers: []int32{1, 2}},
		{Kind: problem.AwaitingReplicas, Summary: "b", Partitions: []string{"t-2"}, Brokers: []int32{3}},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("merged into %+v, want %+v", got, want)
	}
}

func TestReportIsBoundedAndCountsWhatItOmits(t *testing.T) {
	var problems []problem.Problem
	for i := range maxProblems + 50 {
		problems = append(problems, problem.Problem{Kind: problem.StrayLogs, Summary: fmt.Sprint(i), Remedy: strings.Repeat("é", maxTextBytes)})
	}
	const partitions = 2 * maxPartitions
	for i := range partitions {
		problems = append(problems, problem.Problem{Kind: problem.LogLost, Partitions: []string{fmt.Sprintf("%s-%d", strings.Repeat("t", 249), i)}})
	}
	report := problem.Report(problems)
	if first := report[0]; first.Kind != problem.LogLost || len(first.Partitions) == 0 || len(first.Partitions)+first.OmittedPartitions != partitions {
		t.Errorf("the first problem is %s with %d partitions and %d omitted", first.Kind, len(first.Partitions), first.OmittedPartitions)
	}
	if last := report[len(report)-1]; len(report) != maxProblems+1 || last.Kind != problem.Omitted || !last.Warning || !strings.Contains(last.Summary, " 51 ") {
		t.Errorf("got %d problems, the last of which is %+v", len(report), last)
	}
	if document, err := json.Marshal(report); err != nil || len(document) > 8<<20 {
		t.Errorf("the report has %d bytes: %v", len(document), err)
	}
}
