package problem

import "testing"

func TestDescriptionNamesTheRunbook(t *testing.T) {
	p := Problem{Kind: DiskStalled, Summary: "the disk is stalled", Remedy: "check it"}
	if got, want := p.Describe(), "the disk is stalled; check it (runbook: docs/operate/repair.md#stalled-disk)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
