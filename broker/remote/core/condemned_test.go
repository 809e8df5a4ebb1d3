package core

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
)

func TestCondemnedSegmentIsNoCopyAfterTieringIsEnabledAgain(t *testing.T) {
	l := leaderWith(t, first, second)
	l.Mode, l.Log.Segments, l.Replicated = Discarding, local(0, 100, 200, 400), true
	selected := l.Select(0)
	if len(selected.Expired) != 0 || len(selected.Condemned) != 2 {
		t.Fatalf("the first selection must only condemn: %+v", selected)
	}
	if err := l.Catalog.Apply(Record{Type: SegmentUpdated, Segment: Segment{ID: first.ID.Notice(), State: DeleteFinished}}); err != nil {
		t.Fatal(err)
	}
	if e := l.Recheck(selected, 0); len(e.Expired) != 0 {
		t.Errorf("a selection from before the notice deletes %+v", e.Expired)
	}
	if e := l.Select(0); len(e.Expired) != 1 || e.Expired[0].ID != first.ID {
		t.Errorf("the next selection deletes %+v, want the condemned segment", e.Expired)
	}

	restarted, err := ReadSnapshot(&kbin.Reader{Src: l.Catalog.AppendSnapshot(nil)})
	if err != nil {
		t.Fatal(err)
	}
	l.Mode, l.Catalog = Tiered, restarted
	if releases := l.Catalog.Releases(l.Log, 200, 10); len(releases) > 0 {
		t.Errorf("local segments are released for a condemned copy: %+v", releases)
	}
	if _, readable := l.Catalog.Find(l.Log, 0); !readable {
		t.Error("the condemned segment is not readable")
	}
	if next, copies := l.NextCopy(1000); !copies || next.Start != 0 {
		t.Errorf("the leader does not upload the records again: %+v", next)
	}
}
