package core

import (
	"slices"
	"testing"

	"kvorum/internal/kafka"
)

// A log whose first 50 records were removed by compaction before the replica was created.
func TestFirstEpochAfterLogStart(t *testing.T) {
	l := leaderWith(t)
	l.Log.Epochs, l.Log.Segments, l.Policy.RetentionBytes = epochs(3, 50), local(0, 100, 400), 1
	if at, missing := l.Catalog.FirstMissing(l.Log); missing {
		t.Errorf("offset %d is reported as missing", at)
	}
	// Another replica's segment has the first record, but not the offsets before it.
	add(t, l.Catalog, remote(1, 30, 99, 2, 30, 3, 40), CopyFinished)
	s, ok := l.NextCopy(1000)
	if !ok || s.Start != 0 || s.Last != 99 {
		t.Fatalf("got the copy %+v, %t", s, ok)
	}
	s.ID = SegmentID{2}
	add(t, l.Catalog, s, CopyFinished)
	l.Log.Segments = local(100, 400)
	if e, ok := l.Catalog.Find(l.Log, 0); !ok || e.Segment.ID != s.ID || e.End != 100 {
		t.Errorf("got the extent %+v, %t", e, ok)
	}
	if start := l.NextStart(1000); start != 100 {
		t.Errorf("got log start offset %d, want 100", start)
	}
}

func TestFollowerAlignsItsEpochs(t *testing.T) {
	uploaded := epochs(0, 0, 1, 220, 2, 280)
	copies := []Segment{first, second, remote(3, 200, 249, 0, 200, 1, 220), remote(4, 250, 349, 1, 250, 2, 280)}
	for name, c := range map[string]struct {
		own, uploaded, want []kafka.EpochStart
		copies              []Segment
		noSource            bool
	}{
		"an epoch is missing":     {own: epochs(0, 0, 2, 310, 5, 380), uploaded: uploaded, copies: copies, want: epochs(0, 0, 1, 220, 2, 280, 5, 380)},
		"the epochs are equal":    {own: uploaded, copies: copies, noSource: true},
		"another history":         {own: epochs(0, 0, 3, 230), copies: copies, noSource: true},
		"the source has diverged": {own: epochs(0, 0, 2, 310, 5, 340), copies: copies, noSource: true},
		"a real hole":             {own: uploaded, uploaded: uploaded, copies: []Segment{first, second, copies[3]}},
		"an index that is wrong":  {own: epochs(0, 0, 2, 310), uploaded: epochs(0, 0, 1, 220), copies: copies},
		"an index that is short":  {own: epochs(0, 0, 2, 310), uploaded: epochs(0, 150, 1, 220, 2, 280), copies: copies},
	} {
		t.Run(name, func(t *testing.T) {
			l := leaderWith(t, c.copies...)
			l.Log.Epochs = c.own
			source, found := l.Catalog.AlignmentSource(l.Log)
			if found == c.noSource || found && source.ID != copies[3].ID {
				t.Fatalf("got the source %+v, %t", source, found)
			}
			if got, ok := l.Catalog.Aligned(l.Log, source, c.uploaded); ok != (c.want != nil) || ok && !slices.Equal(got, c.want) {
				t.Errorf("got the epochs %v, %t; want %v", got, ok, c.want)
			}
		})
	}
}

func TestLostEpochsAreRestoredOnlyFromTheSameHistory(t *testing.T) {
	ours, diverged := remote(1, 0, 99, 0, 0, 2, 50), remote(2, 0, 99, 0, 0, 1, 50)
	for name, c := range map[string]struct {
		own, want []kafka.EpochStart
		copies    []Segment
	}{
		"intact":             {epochs(0, 0, 2, 50), nil, []Segment{ours}},
		"a shared epoch":     {epochs(2, 100), epochs(0, 0, 2, 50), []Segment{ours, diverged}},
		"a shared record":    {epochs(3, 100), epochs(0, 0, 2, 50, 3, 100), []Segment{remote(3, 0, 150, 0, 0, 2, 50, 3, 100), diverged}},
		"a gap in the epoch": {epochs(2, 110), epochs(0, 0, 2, 50), []Segment{ours, diverged}},
		"a branch in the gap": {epochs(2, 110), epochs(0, 0, 2, 50),
			[]Segment{remote(3, 0, 120, 0, 0, 2, 50, 3, 105), remote(4, 0, 150, 0, 0, 2, 50), remote(5, 0, 160, 0, 0, 2, 50, 3, 105)}},
		"only a branch":         {epochs(2, 110), epochs(0, 0, 2, 50), []Segment{remote(3, 0, 120, 0, 0, 2, 50, 3, 105)}},
		"one history":           {epochs(3, 100), epochs(0, 0, 2, 50, 3, 100), []Segment{ours}},
		"two histories":         {epochs(3, 100), nil, []Segment{ours, diverged}},
		"after local retention": {epochs(3, 80), epochs(0, 0, 3, 80), []Segment{remote(3, 0, 79, 0, 0), remote(4, 80, 99, 3, 80)}},
		"unknown local records": {epochs(2, 200), nil, []Segment{remote(3, 0, 99, 0, 0), remote(4, 100, 199, 0, 100)}},
		"a later history":       {epochs(1, 100), nil, []Segment{ours}},
	} {
		l := leaderWith(t, c.copies...)
		l.Log.Epochs, l.Log.Segments = c.own, local(100, 400)
		source, found := l.Catalog.LostEpochsSource(l.Log)
		if got, ok := l.Catalog.Aligned(l.Log, source, source.Epochs); found != (c.want != nil) || ok != found || !slices.Equal(got, c.want) {
			t.Errorf("%s: got the source %+v and the epochs %v, want %v", name, source, got, c.want)
		}
	}
}

func TestLostEpochsAreNotRestoredIfAnotherHistoryWasDeleted(t *testing.T) {
	l := leaderWith(t, remote(1, 50, 149, 1, 50))
	l.Log.Epochs, l.Log.Segments = epochs(3, 100), local(100, 400)
	l.Catalog.epochIndex(0).deletedEnd = 100
	if source, found := l.Catalog.LostEpochsSource(l.Log); found {
		t.Errorf("got the source %+v", source)
	}
}

// A replica whose first epoch begins after its log start offset is elected before it learns that the former leader has deleted segments.
func TestDeletedPrefixIsSkippedWithoutItsEpochs(t *testing.T) {
	for name, c := range map[string]struct {
		epochs         []kafka.EpochStart
		deleted        []Segment
		neverDiscarded bool
		want           kafka.Offset
	}{
		"the first epoch was deleted":    {epochs(3, 50), []Segment{remote(1, 0, 99, 2, 0, 3, 50)}, true, 100},
		"tiering may have been disabled": {epochs(3, 50), []Segment{remote(1, 0, 99, 2, 0, 3, 50)}, false, 0},
		"the segment is merely absent":   {epochs(3, 50), nil, true, 0},
		"another history was deleted":    {epochs(3, 50), []Segment{remote(1, 0, 99, 2, 0)}, true, 0},
		"the first record is readable":   {epochs(3, 100), []Segment{remote(1, 200, 249, 3, 200)}, true, 0},
	} {
		l := leaderWith(t, remote(2, 100, 199, 3, 100))
		l.Log.Epochs, l.Epoch, l.Policy.NeverDiscarded = c.epochs, 4, c.neverDiscarded
		for _, s := range c.deleted {
			add(t, l.Catalog, s, CopyFinished, DeleteStarted, DeleteFinished)
		}
		if e := l.Select(400); e.Start != c.want || len(e.Expired) > 0 {
			t.Errorf("%s: got %+v, want the log start offset %d and no expired segment", name, e, c.want)
		}
	}
}
