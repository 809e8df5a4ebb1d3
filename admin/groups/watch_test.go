package groups

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestGroupChanges(t *testing.T) {
	member := func(id string, epoch int32, has ...string) Member {
		return Member{ID: id, Epoch: epoch, Assigned: has}
	}
	for _, c := range []struct {
		what        string
		before, now *Group
		want        string
	}{
		{"first poll", nil, &Group{State: "Stable", Members: []Member{member("a", 1, "t-0")}},
			`joined a; member a 1 took t-0`},
		{"nothing", &Group{Members: []Member{member("a", 1, "t-0")}}, &Group{Members: []Member{member("a", 1, "t-0")}}, ``},
		{"a member joins and gets a partition", &Group{Members: []Member{member("a", 1, "t-0", "t-1")}},
			&Group{State: "Reconciling", Members: []Member{member("a", 2, "t-0"), member("b", 2, "t-1")}},
			`joined b; member a 2 gave up t-1; member b 2 took t-1`},
		{"a member leaves", &Group{Members: []Member{member("a", 1, "t-0"), member("b", 1, "t-1")}},
			&Group{Members: []Member{member("a", 1, "t-0")}}, `left b gave up t-1`},
		{"a classic group is rebalancing", &Group{Members: []Member{member("a", 0, "t-0")}},
			&Group{State: "PreparingRebalance", Members: []Member{member("a", 0), member("b", 0)}}, `joined b`},
	} {
		var got []string
		for _, e := range groupChanges(c.before, c.now) {
			text := e.Kind + " " + e.Member
			if e.Epoch > 0 {
				text += " " + string('0'+rune(e.Epoch))
			}
			if e.Revoked != nil {
				text += " gave up " + strings.Join(e.Revoked, " ")
			}
			if e.Taken != nil {
				text += " took " + strings.Join(e.Taken, " ")
			}
			got = append(got, text)
		}
		if all := strings.Join(got, "; "); all != c.want {
			t.Errorf("%s: got %q, want %q", c.what, all, c.want)
		}
		if c.now.State == "PreparingRebalance" && c.now.Members[0].Assigned == nil {
			t.Errorf("%s: a member's assignment was dropped during the rebalance", c.what)
		}
	}
}

// TestWatchReportsRebalancesOnce checks that each rebalance is reported once, and that only the latest one from before the watch is reported.
func TestWatchReportsRebalancesOnce(t *testing.T) {
	w := &groupWatch{}
	all := []Rebalance{{TimeMs: 1, Reason: "one"}, {TimeMs: 2, Reason: "two"}}
	expect := func(want string) {
		t.Helper()
		text, err := json.Marshal(w.reasons(all))
		if err != nil || strings.Count(string(text), "reason") != 2*len(strings.Fields(want)) {
			t.Errorf("got %s, %v, want %s", text, err, want)
		}
	}
	expect("two")
	expect("")
	all = append(all, Rebalance{TimeMs: 3, Reason: "three"}, Rebalance{TimeMs: 4, Reason: "four"})
	expect("three four")
}
