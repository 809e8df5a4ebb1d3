package internal_test

import (
	"encoding/json"
	"testing"

	"kvorum/internal/problem"
)

func TestDescriptionNamesTheRunbook(t *testing.T) {
	p := problem.Problem{Kind: problem.DiskStalled, Summary: "the disk is stalled", Remedy: "check it"}
	if got, want := p.Describe(), "the disk is stalled; check it (runbook: docs/operate/repair.md#stalled-disk)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyTheCatalogAssignsSeverities(t *testing.T) {
	for name, c := range map[string]struct {
		problem problem.Problem
		want    problem.Severity
	}{
		"a warning":                           {problem.Problem{Kind: problem.ClockSkew}, problem.Warning},
		"wrong data, sent as a warning":       {problem.Problem{Kind: problem.MirrorSuspect, Warning: true}, problem.Failure},
		"a listed case":                       {problem.Problem{Kind: problem.AuditLogUnavailable, Case: problem.Buffered}, problem.Warning},
		"the case of another kind":            {problem.Problem{Kind: problem.LogCorrupt, Case: problem.Buffered}, problem.Failure},
		"a case that a release does not name": {problem.Problem{Kind: problem.AuditLogUnavailable, Warning: true}, problem.Warning},
		"a failure of a later release":        {problem.Problem{Kind: "later"}, problem.Failure},
		"a warning of a later release":        {problem.Problem{Kind: "later", Warning: true}, problem.Warning},
	} {
		if got := c.problem.Severity(); got != c.want {
			t.Errorf("%s: got severity %d, want %d", name, got, c.want)
		}
	}
}

func TestReportCarriesSeveritiesToClientsWithoutTheCatalog(t *testing.T) {
	got, err := json.Marshal(problem.Report([]problem.Problem{{Kind: problem.ClockSkew}, {Kind: problem.MirrorSuspect, Warning: true}}))
	const want = `[{"kind":"mirror-suspect","summary":"","impact":"","remedy":""},{"kind":"clock-skew","warning":true,"summary":"","impact":"","remedy":""}]`
	if err != nil || string(got) != want {
		t.Errorf("got %s (%v), want %s", got, err, want)
	}
}
