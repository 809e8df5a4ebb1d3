package config

import (
	"strings"
	"testing"
)

// TestReferenceStatuses checks that the reference shows one of three statuses for each Effect, and moves the finer distinctions
// into the description.
func TestReferenceStatuses(t *testing.T) {
	for _, c := range []struct {
		effect              Effect
		status, description string
	}{
		{OnController, "supported", "Doc."},
		{OnBroker, "supported", "Doc. Applies to brokers."},
		{Ignored, "ignored", "Doc."},
		{RejectedOnBroker, "rejected", "Doc. Rejected on brokers unless it has the default value; a controller-only node ignores it."},
		{Rejected, "rejected", "Doc. Rejected unless it has the default value."},
	} {
		var row strings.Builder
		writeRow(&row, &Key{Name: "a.b", Type: Int, Default: is("1"), Scopes: ScopeNode, Effect: c.effect, Doc: "Doc."}, true)
		if want := "| `a.b` | int | `1` |  | " + c.status + " |  | " + c.description + " |\n"; row.String() != want {
			t.Errorf("effect %d:\n got %q\nwant %q", c.effect, row.String(), want)
		}
		if !strings.Contains(referenceHead, "\n| "+c.status+" | ") {
			t.Errorf("the reference does not define the status %q", c.status)
		}
	}
}
