package internal_test

import (
	"testing"

	"kvorum/internal/problem"
)

func TestDescriptionNamesTheRunbook(t *testing.T) {
	p := problem.Problem{Kind: problem.DiskStalled, Summary: "the disk is stalled", Remedy: "check it"}
	if got, want := p.Describe(), "the disk is stalled; check it (runbook: docs/operate/repair.md#stalled-disk)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
