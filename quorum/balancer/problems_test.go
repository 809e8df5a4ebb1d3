package balancer

import (
	"strings"
	"testing"

	api "kvorum/protocol/balancer"
)

func TestHoldMessagesCountTheOmittedHolds(t *testing.T) {
	var v View
	for _, want := range []string{"a", "a; a", "a; a; a", "a; a; a; and 1 more reason", "a; a; a; and 2 more reasons"} {
		v.holds = append(v.holds, api.Hold{Message: "a"})
		if got := strings.Join(v.holdMessages(), "; "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
