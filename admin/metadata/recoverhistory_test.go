package metadata

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/admin/internal/conn"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/historyid"
)

// The second copy is the longer log of controllers that have started empty.
func TestRecoveryDoesNotRankCopiesOfUnrelatedHistories(t *testing.T) {
	first, second := historyid.History{ID: kafka.UUID{1}, Since: 1}, historyid.History{ID: kafka.UUID{2}, Since: 1}
	old := oldController(t, 1, 1, func(l *oldLog) { l.begin().records(1, first.Record(), topic("a")) })
	empty := oldController(t, 2, 1, func(l *oldLog) { l.begin().records(1, second.Record()).records(2, topic("b"), topic("c")) })
	r := &Recovery{Copies: []string{old, empty}, To: filepath.Join(t.TempDir(), "new")}
	if _, err := r.Run(t.Context(), conn.Access{}); err == nil || !strings.Contains(err.Error(), old+" has another history") {
		t.Fatalf("got %v, want a refusal", err)
	}
	r.Take = old
	plan, err := r.Run(t.Context(), conn.Access{})
	if err != nil {
		t.Fatal(err)
	}
	state, err := openMetadata(t, plan.Written[0]).StateAt(EndOfLog)
	if err != nil {
		t.Fatal(err)
	}
	if h := historyid.Of(state.Image); h.ID != plan.Recovery || !slices.Equal(h.Ancestors, []kafka.UUID{first.ID, second.ID}) {
		t.Errorf("the new quorum has the history %+v", h)
	}
}
