package restore

import (
	"errors"
	"testing"

	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/bucket"
)

func TestNodesCannotUseDifferentPlans(t *testing.T) {
	store, err := bucket.OpenDirectory(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	ctx, objects := t.Context(), backup.Objects{Store: store, Root: "root/"}
	if err := vote(ctx, objects, format.PlanVoteDir, 11, "first"); err != nil {
		t.Fatal(err)
	}
	if err := vote(ctx, objects, format.PlanVoteDir, 1, "second"); !errors.Is(err, errDisagreement) {
		t.Errorf("a vote for another plan: got %v", err)
	}
	if digest, err := voted(ctx, objects, format.PlanVoteDir); digest != "first" || err != nil {
		t.Errorf("got %q and %v, want the first plan", digest, err)
	}
	if err := vote(ctx, objects, format.PlanVoteDir, 1, "first"); err != nil {
		t.Errorf("a vote for the same plan: got %v", err)
	}
}
