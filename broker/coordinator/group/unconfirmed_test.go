package group

import (
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/protocol/errcode"
)

// TestUnconfirmedCoordinatorProvesLeadership checks a coordinator that was elected from an unconfirmed metadata image. It must serve no group state,
// not even previously committed state, until one of its own records is committed.
func TestUnconfirmedCoordinatorProvesLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memlog.New(t)
		g := newGroups(t, m)
		synctest.Wait()
		if code := g.commit("g", "t", 0, 7); code != errcode.None {
			t.Fatal(code)
		}
		_, before := m.Count()

		m.Hold(true) // the followers replicate from another leader
		l := m.Lead()
		g.ElectUnconfirmed(0, l.Epoch, l)
		synctest.Wait()
		if at, code := g.fetchOffset("g", "t", 0, false); code != errcode.CoordinatorLoadInProgress {
			t.Errorf("fetch before leadership is proven: got offset %d, %v; want COORDINATOR_LOAD_IN_PROGRESS", at, code)
		}
		if code := g.commit("g", "t", 0, 8); code != errcode.CoordinatorLoadInProgress {
			t.Errorf("commit before leadership is proven: got %v, want COORDINATOR_LOAD_IN_PROGRESS", code)
		}
		if _, records := m.Count(); records != before+1 {
			t.Errorf("coordinator wrote %d records to prove its leadership, want 1", records-before)
		}

		m.Hold(false)
		synctest.Wait()
		if at, code := g.fetchOffset("g", "t", 0, false); at != 7 || code != errcode.None {
			t.Errorf("fetch after leadership is proven: got offset %d, %v; want 7", at, code)
		}
		if code := g.commit("g", "t", 0, 8); code != errcode.None {
			t.Error(code)
		}
		if groups := g.ListGroups(t.Context(), kmsg.NewPtrListGroupsRequest()).Groups; len(groups) != 1 {
			t.Errorf("the no-op record created a group: %+v", groups)
		}
	})
}
