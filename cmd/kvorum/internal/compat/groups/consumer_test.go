package groups

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// TestCompatGroupWithoutALeader checks that a partition without a leader is still listed, with an unknown log end offset (KAFKA-19435).
func TestCompatGroupWithoutALeader(t *testing.T) {
	g := &shownGroup{DescribedGroupLag: kadm.DescribedGroupLag{Group: "g", Lag: kadm.GroupLag{"orders": {0: {
		Topic: "orders", Commit: kadm.Offset{At: 7}, End: kadm.ListedOffset{Err: kerr.LeaderNotAvailable}, Lag: -1,
	}}}}}
	if rows := new(groupsTool).offsetRows(g); len(rows) != 2 || strings.Join(rows[1], " ") != "g orders 0 7 - - - - -" {
		t.Errorf("%q", rows)
	}
}
