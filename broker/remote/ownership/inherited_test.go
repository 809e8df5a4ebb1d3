package ownership

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/broker/remote/backup/format"
	"kvorum/broker/remote/core"
	"kvorum/broker/remote/object"
)

func TestIsInherited(t *testing.T) {
	restored, recording := core.Segment{Custom: object.CustomPrefix(prod.Prefix)}, object.Options{Prefix: prod.Prefix}
	recording.CustomFields.Prefix = true
	for name, c := range map[string]struct {
		own     object.Options
		segment core.Segment
		want    bool
	}{
		"own":                      {object.Options{Prefix: drill.Prefix}, core.Segment{}, false},
		"own, with its prefix":     {recording, restored, false},
		"restored":                 {object.Options{Prefix: drill.Prefix}, restored, true},
		"restored, mistaken place": {object.Options{Prefix: prod.Prefix}, restored, true},
	} {
		if got := IsInherited(c.own, core.Partition{}, c.segment); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// unmarkedGate returns the gate of a cluster whose metadata does not show a restore.
func (w *world) unmarkedGate(c format.Cluster, finalized bool, inherited func() (found, known bool)) *Gate {
	cfg := w.gate(prod, finalized).cfg
	cfg.Cluster, cfg.Inherited = c, inherited
	return New(cfg)
}

func TestInheritedSegmentsIdentifyADrillOnANewBroker(t *testing.T) {
	w, mistaken, loaded := newWorld(t), format.Cluster{ID: drill.ID, Prefix: prod.Prefix}, false
	g := w.unmarkedGate(mistaken, false, func() (bool, bool) { return loaded, loaded })
	check(t, g.Confirm(t.Context())) // The backup must work while the catalog is offline.
	if loaded = true; g.Confirm(t.Context()) == nil {
		t.Error("the location was confirmed")
	}
	w.expect(g, mistaken, false)
	w.expect(w.unmarkedGate(drill, false, g.cfg.Inherited), drill, true)
	w.expect(w.unmarkedGate(mistaken, false, func() (bool, bool) { return false, true }), mistaken, true) // A new cluster may reuse a prefix.
}

func TestEarlierRestoreTakesOverOnlyWhileItHasInheritedSegments(t *testing.T) {
	for _, c := range []struct{ found, known bool }{{false, false}, {false, true}, {true, true}} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			g := w.unmarkedGate(drill, true, func() (bool, bool) { return c.found, c.known })
			g.cfg.RestoredNode = true
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			g.Run(ctx)
			if _, marked, err := successorOf(t.Context(), g.objects(prod)); err != nil || marked != c.found || len(g.Problems()) > 0 {
				t.Errorf("%+v: got marked=%t, %v, and the problems %+v", c, marked, err, g.Problems())
			}
		})
	}
}

func TestNewBrokerOfAnEarlierRestoreRespectsATakeover(t *testing.T) {
	w := newWorld(t)
	w.restore(second, prod)
	check(t, w.gate(drill, true).Delete(t.Context(), segment(prod.Prefix)))
	if late := w.unmarkedGate(second, true, func() (bool, bool) { return true, true }); late.Delete(t.Context(), segment(prod.Prefix)) == nil {
		t.Error("the broker deleted a segment that another cluster has taken over")
	}
}
