package core

import (
	"fmt"
	"slices"
	"testing"

	"kvorum/broker/storage/tier"
	"kvorum/internal/kafka"
)

// epochs builds a list from pairs of epoch and start offset.
func epochs(pairs ...int) (all []kafka.EpochStart) {
	for p := range slices.Chunk(pairs, 2) {
		all = append(all, kafka.EpochStart{Epoch: kafka.LeaderEpoch(p[0]), Start: kafka.Offset(p[1])})
	}
	return all
}

// local returns segments in which every record has one byte. The active segment is empty.
func local(bases ...kafka.Offset) (all []tier.LocalSegment) {
	for i, base := range bases {
		end := bases[min(i+1, len(bases)-1)]
		all = append(all, tier.LocalSegment{Base: base, Size: int64(end - base), MaxTimestampMs: int64(end - 1)})
	}
	return all
}

// remote returns a segment in which every record has one byte, and its offset as the timestamp.
func remote(id byte, start, last kafka.Offset, epochPairs ...int) Segment {
	return Segment{ID: SegmentID{id}, Start: start, Last: last, Size: int32(last - start + 1), MaxTimestampMs: int64(last), Epochs: epochs(epochPairs...)}
}

func add(t testing.TB, c *Catalog, s Segment, states ...State) {
	t.Helper()
	if err := c.Apply(Record{Segment: s}); err != nil {
		t.Fatal(err)
	}
	advance(t, c, s.ID, states...)
}

func advance(t testing.TB, c *Catalog, id SegmentID, states ...State) {
	t.Helper()
	for _, state := range states {
		if err := c.Apply(Record{Type: SegmentUpdated, Segment: Segment{ID: id, State: state}}); err != nil {
			t.Fatal(err)
		}
	}
}

// leaderWith returns the leader of a log with offsets 0 to 399 in epoch 0, of which 200 and later are local.
func leaderWith(t testing.TB, finished ...Segment) Leader {
	l := Leader{
		Log:     LogOf(tier.Layout{LastStable: 400, End: 400, Epochs: epochs(0, 0), Segments: local(200, 300, 400)}),
		Catalog: new(Catalog), CatalogCurrent: true, Confirmed: true, Leads: true,
		Policy: Policy{RetentionMs: -1, RetentionBytes: -1, CopyLagBytes: -1},
	}
	for _, s := range finished {
		add(t, l.Catalog, s, CopyFinished)
	}
	return l
}

var first, second, third = remote(1, 0, 99, 0, 0), remote(2, 100, 199, 0, 100), remote(3, 200, 299, 0, 200)

func TestOnlyApacheKafkasTransitionsAreApplied(t *testing.T) {
	allowed := map[State][]State{
		CopyStarted: {CopyFinished, DeleteStarted}, CopyFinished: {CopyFinished, DeleteStarted}, DeleteStarted: {DeleteStarted, DeleteFinished},
	}
	for from, states := range allowed {
		for to := CopyFinished; to <= DeleteFinished; to++ {
			l := leaderWith(t)
			add(t, l.Catalog, first, []State{CopyFinished, DeleteStarted}[:from]...)
			add(t, l.Catalog, first) // a producer's retry
			err := l.Catalog.Apply(Record{Type: SegmentUpdated, Segment: Segment{ID: first.ID, State: to}})
			want := from
			if slices.Contains(states, to) {
				want = to
			}
			s, known := l.Catalog.Segment(first.ID)
			_, readable := l.Catalog.Find(l.Log, 0)
			if (err == nil) != (want == to) || known != (want != DeleteFinished) || known && s.State != want || readable != (want == CopyFinished) {
				t.Errorf("from %d to %d: error %v, state %d, known %t, readable %t", from, to, err, s.State, known, readable)
			}
		}
	}
}

func TestReadsStopWhereHistoriesDiverge(t *testing.T) {
	l := leaderWith(t, first, second, remote(9, 150, 199, 2, 150))
	l.Log.Epochs = epochs(0, 0, 1, 150)
	if e, ok := l.Catalog.Find(l.Log, 120); !ok || e.Segment.ID != second.ID || e.End != 150 {
		t.Errorf("offset 120 is in %+v (%t), want the second segment up to offset 150", e, ok)
	}
	if e, ok := l.Catalog.Find(l.Log, 150); ok {
		t.Errorf("offset 150 is in %+v, which belongs to another history", e)
	}
	l.Log.Segments = local(100, 140, 400)
	if end := l.Catalog.CopiedEnd(l.Log); end != 100 {
		t.Errorf("the copied range ends at %d, want 100: no follower could start from the diverged segment", end)
	}
}

func TestNextCopy(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*Leader)
		want   string
	}{
		{"oldest segment first", func(*Leader) {}, "200 299 [{0 200}]"},
		{"after the copied range", func(l *Leader) { add(t, l.Catalog, third, CopyFinished) }, "300 399 [{0 300}]"},
		{"unfinished copy is repeated", func(l *Leader) { add(t, l.Catalog, third) }, "200 299 [{0 200}]"},
		{"partly copied segment", func(l *Leader) { add(t, l.Catalog, remote(9, 150, 249, 0, 150), CopyFinished) }, "200 299 [{0 200}]"},
		{"hole is filled", func(l *Leader) { add(t, l.Catalog, remote(9, 300, 399, 0, 300), CopyFinished) }, "200 299 [{0 200}]"},
		{"never the active segment", func(l *Leader) { l.Log.Segments = local(200) }, ""},
		{"empty segment joins the next", func(l *Leader) { l.Log.Segments[0].Size = 0 }, "200 399 [{0 200}]"},
		{"empty segment before an open transaction", func(l *Leader) { l.Log.Segments[0].Size, l.Log.LastStable = 0, 399 }, ""},
		{"only empty segments", func(l *Leader) { l.Log.Segments[0].Size, l.Log.Segments[1].Size = 0, 0 }, ""},
		{"open transaction", func(l *Leader) { l.Log.LastStable = 299 }, ""},
		{"below the log start offset", func(l *Leader) { l.Log.Start, l.Log.Epochs = 310, epochs(0, 310) }, "300 399 [{0 310}]"},
		{"several epochs", func(l *Leader) { l.Log.Epochs = epochs(0, 0, 1, 250, 2, 250, 3, 300) }, "200 299 [{0 200} {2 250}]"},
		{"incomplete catalog", func(l *Leader) { l.CatalogCurrent = false }, ""},
		{"disabled", func(l *Leader) { l.Policy.CopyDisabled = true }, ""},
		{"first epoch after the log start offset", func(l *Leader) { l.Log.Epochs = epochs(0, 250) }, "200 299 [{0 250}]"},
		{"any negative lag", func(l *Leader) { l.Policy.CopyLagMs, l.Policy.CopyLagBytes = 102, -2 }, ""},
		{"younger than the lag", func(l *Leader) { l.Policy.CopyLagMs = 102 }, ""},
		{"as old as the lag", func(l *Leader) { l.Policy.CopyLagMs = 101 }, "200 299 [{0 200}]"},
		{"too little newer data", func(l *Leader) { l.Policy.CopyLagMs, l.Policy.CopyLagBytes = 102, 101 }, ""},
		{"enough newer data", func(l *Leader) { l.Policy.CopyLagMs, l.Policy.CopyLagBytes = 102, 100 }, "200 299 [{0 200}]"},
	} {
		l, got := leaderWith(t, first, second), ""
		c.change(&l)
		if s, ok := l.NextCopy(400); ok {
			got = fmt.Sprint(s.Start, s.Last, s.Epochs)
		}
		if got != c.want {
			t.Errorf("%s: copied %q, want %q", c.name, got, c.want)
		}
	}
}

func TestSegmentWithoutTimestampsIsCopiedWithItsModificationTime(t *testing.T) {
	l := leaderWith(t, first, second)
	l.Log.Segments[0].MaxTimestampMs, l.Log.Segments[0].ArrivalMs = -1, 350
	if s, ok := l.NextCopy(400); !ok || s.MaxTimestampMs != 350 {
		t.Errorf("copied %+v (%t), want the timestamp 350", s, ok)
	}
}

func TestDivergedRangeIsCopiedLatestFirst(t *testing.T) {
	l := leaderWith(t, first, second)
	l.Log.Epochs, l.Log.Segments = epochs(0, 0, 1, 150), local(100, 120, 140, 160, 400)
	var got []kafka.Offset
	for s, ok := l.NextCopy(400); ok && len(got) < 10; s, ok = l.NextCopy(400) {
		s.ID, got = SegmentID{9, byte(len(got))}, append(got, s.Start)
		add(t, l.Catalog, s, CopyFinished)
	}
	if want := []kafka.Offset{140, 120, 100, 160}; !slices.Equal(got, want) {
		t.Errorf("copied the segments at %v, want %v", got, want)
	}
}

func TestMissingOffsetsAreReported(t *testing.T) {
	complete, hole, noEpoch := leaderWith(t, first, second), leaderWith(t, first, third), leaderWith(t)
	noEpoch.Log.Start, noEpoch.Log.Epochs = 200, epochs(0, 350)
	for want, l := range map[kafka.Offset]Leader{kafka.NoOffset: complete, 100: hole, 200: noEpoch} {
		if got, missing := l.Catalog.FirstMissing(l.Log); missing != (want != kafka.NoOffset) || missing && got != want {
			t.Errorf("offset %d is missing: %t, want offset %d", got, missing, want)
		}
	}
}

// diverge gives the log a new leader epoch from offset 50 on, so that the first segment continues in another history. The segment with offsets 50 to 99
// is copied and then passes through the given states.
func diverge(t *testing.T, l *Leader, states ...State) {
	l.Log.Epochs, l.Epoch = epochs(0, 0, 1, 50), 1
	add(t, l.Catalog, remote(4, 50, 99, 1, 50), append([]State{CopyFinished}, states...)...)
}

// discardedWith deletes the first segment of a topic whose tiering may have been disabled.
func discardedWith(t *testing.T, peer Peer) func(*Leader) {
	return func(l *Leader) {
		advance(t, l.Catalog, first.ID, DeleteStarted, DeleteFinished)
		l.Peers = []Peer{peer}
	}
}

func TestNextStart(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*Leader)
		want   kafka.Offset
	}{
		{"unlimited", func(*Leader) {}, 0},
		{"any negative limit", func(l *Leader) { l.Policy.RetentionMs, l.Policy.RetentionBytes = -2, -2 }, 0},
		{"copying disabled", func(l *Leader) { l.Policy.RetentionMs, l.Policy.CopyDisabled = 0, true }, 400},
		{"copying disabled, within retention", func(l *Leader) { l.Policy.RetentionMs, l.Policy.CopyDisabled = 1, true }, 300},
		{"copying disabled, with a hole", func(l *Leader) { l.Policy.RetentionMs, l.Policy.CopyDisabled, l.Catalog = 0, true, new(Catalog) }, 0},
		{"by time", func(l *Leader) { l.Policy.RetentionMs = 201 }, 100},
		{"only copied records", func(l *Leader) { l.Policy.RetentionMs = 0 }, 300},
		{"by size", func(l *Leader) { l.Policy.RetentionBytes = 300 }, 100},
		{"KAFKA-20732: a copied segment counts once", func(l *Leader) { l.Policy.RetentionBytes = 301 }, 0},
		{"KAFKA-20732: incomplete catalog", func(l *Leader) { l.Policy.RetentionMs, l.CatalogCurrent = 0, false }, 0},
		{"unconfirmed leader", func(l *Leader) { l.Policy.RetentionMs, l.Confirmed = 0, false }, 0},
		{"KAFKA-15351: an empty catalog proves nothing", func(l *Leader) { l.Catalog = new(Catalog) }, 0},
		{"deleted by an earlier leader", func(l *Leader) { advance(t, l.Catalog, first.ID, DeleteStarted, DeleteFinished) }, 100},
		{"a deletion does not skip readable records", func(l *Leader) {
			advance(t, l.Catalog, first.ID, DeleteStarted)
			advance(t, l.Catalog, third.ID, DeleteStarted)
		}, 100},
		{"deleted records that were uploaded again", func(l *Leader) {
			l.Policy.NeverDiscarded = true
			advance(t, l.Catalog, second.ID, DeleteStarted)
		}, 200},
		{"discarded copies of records that a replica retains", discardedWith(t, Peer{Responded: true, LocalStart: 50, End: 400}), 50},
		{"discarded copies, and a replica that is down", discardedWith(t, Peer{}), 0},
		{"discarded copies of records that no replica has", discardedWith(t, Peer{Responded: true, LocalStart: 200, End: 400}), 100},
		{"a hole after tiering was disabled", func(l *Leader) { advance(t, l.Catalog, second.ID, DeleteStarted) }, 0},
		{"a hole without a deletion", func(l *Leader) { l.Policy.NeverDiscarded, l.Catalog = true, leaderWith(t, first, third).Catalog }, 0},
		{"the deletion of a replaced segment is no evidence", func(l *Leader) {
			l.Catalog = leaderWith(t, second, remote(8, 100, 149, 0, 100), remote(9, 150, 249, 0, 150)).Catalog
			advance(t, l.Catalog, second.ID, DeleteStarted)
		}, 0},
		{"a diverged segment does not hide a deletion", func(l *Leader) { diverge(t, l, DeleteStarted) }, 100},
		{"a diverged segment is not skipped without a deletion", func(l *Leader) { diverge(t, l) }, 0},
	} {
		l := leaderWith(t, first, second, third)
		c.change(&l)
		if got := l.NextStart(400); got != c.want {
			t.Errorf("%s: the log starts at %d, want %d", c.name, got, c.want)
		}
	}
}

func TestDeletable(t *testing.T) {
	discard := func(l *Leader, localStart kafka.Offset, replicated bool) {
		l.Mode, l.Log.Segments, l.Replicated = Discarding, local(localStart, 400), replicated
	}
	startedBy := func(broker kafka.BrokerID, atMs int64) Segment {
		s := remote(9, 0, 49, 0, 0)
		s.Broker, s.EventMs = broker, atMs
		return s
	}
	for _, c := range []struct {
		name   string
		change func(*Leader)
		want   []byte
	}{
		{"nothing within the log", func(*Leader) {}, nil},
		{"below the log start offset", func(l *Leader) { l.Log.Start = 199 }, []byte{1}},
		{"below an unproven log start offset", func(l *Leader) { l.Log.Start, l.Log.ProvenStart = 200, 100 }, []byte{1}},
		{"later records below a proven log start offset", func(l *Leader) {
			l.Log.Start, l.Epoch = 50, 1
			add(t, l.Catalog, remote(9, 0, 9, 1, 0), CopyFinished)
		}, nil},
		{"tiering disabled with deletion", func(l *Leader) { discard(l, 0, true) }, []byte{1, 2}},
		{"tiering disabled, and a follower lacks records", func(l *Leader) { discard(l, 0, false) }, nil},
		{"tiering disabled, and the leader lacks records", func(l *Leader) { discard(l, 100, true) }, nil},
		{"old unfinished copy of a replica", func(l *Leader) {
			l.Log.Start, l.KvorumReplicas = 50, []kafka.BrokerID{7}
			add(t, l.Catalog, startedBy(7, 0))
		}, nil},
		{"tiering disabled on an unconfirmed leader", func(l *Leader) { l.Mode, l.Confirmed = Discarding, false }, nil},
		{"tiering disabled without deletion", func(l *Leader) { l.Mode, l.Log.Start = Untiered, 100 }, []byte{1}},
		{"incomplete catalog", func(l *Leader) { l.Log.Start, l.CatalogCurrent = 199, false }, nil},
		{"unconfirmed leader", func(l *Leader) { l.Log.Start, l.Confirmed = 199, false }, nil},
		{"lost lineage", func(l *Leader) { l.Log.Epochs, l.Epoch = epochs(4, 200), 4 }, nil},
		{"interrupted deletion", func(l *Leader) { advance(t, l.Catalog, second.ID, DeleteStarted) }, []byte{2}},
		{"unfinished copy within retention", func(l *Leader) { add(t, l.Catalog, remote(9, 100, 199, 0, 100)) }, nil},
		{"unfinished copy below the start", func(l *Leader) { l.Log.Start = 50; add(t, l.Catalog, remote(9, 0, 49, 0, 0)) }, []byte{9}},
		{"old unfinished copy of another broker", func(l *Leader) { l.Log.Start = 50; add(t, l.Catalog, startedBy(7, 0)) }, []byte{9}},
		{"recent unfinished copy of another broker", func(l *Leader) { l.Log.Start = 50; add(t, l.Catalog, startedBy(7, 1)) }, nil},
		{"recent unfinished copy of the leader", func(l *Leader) { l.Log.Start, l.Broker = 50, 7; add(t, l.Catalog, startedBy(7, 1)) }, []byte{9}},
		{"running upload", func(l *Leader) { l.Log.Start, l.Copying = 50, SegmentID{9}; add(t, l.Catalog, remote(9, 0, 49, 0, 0)) }, nil},
		{"segment of a later leader", func(l *Leader) { l.Log.Start = 50; add(t, l.Catalog, remote(9, 0, 9, 1, 0), CopyFinished) }, nil},
		{"another history within retention", func(l *Leader) { l.Log.Epochs, l.Epoch = epochs(0, 0, 1, 50), 1 }, nil},
		{"another history before the first epoch", func(l *Leader) { l.Log.Start, l.Log.Epochs, l.Epoch = 50, epochs(1, 50), 1 }, nil},
		{"empty replica elected", func(l *Leader) { l.Log, l.Epoch = LogOf(tier.Layout{Epochs: epochs(1, 0), Segments: local(0)}), 1 }, nil},
		{"expired part of another history", func(l *Leader) { l.Log.Epochs, l.Epoch, l.Policy.RetentionMs = epochs(1, 0), 1, abandonedAfterMs-150 }, []byte{1}},
	} {
		l := leaderWith(t, first, second)
		if c.change(&l); l.Log.ProvenStart == 0 {
			l.Log.ProvenStart = l.Log.Start
		}
		var got []byte
		for _, s := range l.Deletable(abandonedAfterMs) {
			got = append(got, s.ID[0])
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: deleted segments %v, want %v", c.name, got, c.want)
		}
	}
}

func TestUntieredLogIsNeitherCopiedNorExpired(t *testing.T) {
	for _, mode := range []Mode{Discarding, Untiered} {
		l := leaderWith(t, first, second)
		l.Mode, l.Policy.RetentionMs = mode, 1
		if _, copies := l.NextCopy(1000); copies || l.NextStart(1000) != 0 {
			t.Errorf("mode %d: copies is %v and the next start is %d", mode, copies, l.NextStart(1000))
		}
	}
}

func TestUnfinishedCopyIsDeletedOnlyAfterItWasReplaced(t *testing.T) {
	unfinished := remote(9, 200, 299, 0, 200)
	unfinished.Broker = 1
	type uploader struct {
		Broker  kafka.BrokerID
		Leads   bool
		Copying SegmentID
	}
	for _, c := range []struct {
		name     string
		finished []Segment
		by       uploader
		nowMs    int64
		want     bool
	}{
		{"own copy that was replaced", []Segment{third}, uploader{Broker: 1}, 0, true},
		{"own copy that was replaced in part", []Segment{remote(3, 200, 298, 0, 200)}, uploader{Broker: 1}, 0, false},
		{"the only copy", nil, uploader{Broker: 1, Leads: true}, abandonedAfterMs, false},
		{"running upload", []Segment{third}, uploader{Broker: 1, Copying: unfinished.ID}, 0, false},
		{"recent copy of another broker", []Segment{third}, uploader{Broker: 2, Leads: true}, abandonedAfterMs - 1, false},
		{"old copy of another broker", []Segment{third}, uploader{Broker: 2, Leads: true}, abandonedAfterMs, true},
		{"old copy of another broker, on a follower", []Segment{third}, uploader{Broker: 2}, abandonedAfterMs, false},
	} {
		l := leaderWith(t, c.finished...)
		add(t, l.Catalog, unfinished)
		l.Broker, l.Leads, l.Copying = c.by.Broker, c.by.Leads, c.by.Copying
		if got := l.Superseded(c.nowMs); (len(got) == 1 && got[0].ID == unfinished.ID) != c.want || len(got) > 1 {
			t.Errorf("%s: abandoned segments are %v", c.name, got)
		}
	}
}

func TestDivergedSegmentReplacesAnUnfinishedCopy(t *testing.T) {
	l := leaderWith(t, first)
	l.Log.Epochs, l.Epoch = epochs(0, 0, 1, 50), 1
	add(t, l.Catalog, remote(9, 0, 49, 0, 0))
	if got := l.Superseded(0); len(got) != 1 || got[0].ID != (SegmentID{9}) {
		t.Errorf("the superseded segments are %v", got)
	}
}

func TestDefectiveSegmentIsCopiedAgainAndThenDeleted(t *testing.T) {
	l := leaderWith(t, first, second, third, remote(4, 300, 399, 0, 300))
	l.Log.Defective = map[SegmentID]bool{second.ID: true, third.ID: true}
	again, found := l.NextCopy(400)
	if !found || again.Start != 200 || len(l.Superseded(0)) > 0 || len(l.Catalog.Releases(l.Log, 400, 10)) > 0 {
		t.Fatalf("the next copy is %+v (%t), and the superseded segments are %v", again, found, l.Superseded(0))
	}
	again.ID = SegmentID{9}
	add(t, l.Catalog, again, CopyFinished)
	releases := l.Catalog.Releases(l.Log, 400, 10)
	if got := l.Superseded(0); len(got) != 1 || got[0].ID != third.ID || len(releases) != 2 || releases[0].Copies[0].ID != again.ID {
		t.Errorf("the superseded segments are %v, and the releases %v", got, releases)
	}
}

func TestRecheckOnlyNarrowsASelection(t *testing.T) {
	for _, c := range []struct {
		selectedAtMs, vouchedMs int64
		start                   kafka.Offset
	}{{1000, 1000, 300}, {1000, 150, 100}, {150, 1000, 100}, {1000, 0, 0}} {
		l := leaderWith(t, first, second, third)
		l.Policy.RetentionMs = 0
		if e := l.Recheck(l.Select(c.selectedAtMs), c.vouchedMs); e.Start != c.start || len(e.Expired) != int(c.start/100) {
			t.Errorf("%+v: got %+v", c, e)
		}
	}
}

func TestUntieredStart(t *testing.T) {
	for want, peer := range map[kafka.Offset]Peer{
		kafka.NoOffset: {}, 20: {Responded: true, LocalStart: 20, End: 50}, 50: {Responded: true, LocalStart: 20, End: 49},
	} {
		if got, _ := UntieredStart(50, []Peer{{Responded: true, LocalStart: 70, End: 90}, peer}); got != want {
			t.Errorf("%+v: got %d, want %d", peer, got, want)
		}
	}
}

func TestUsageCountsBothTiers(t *testing.T) {
	l := leaderWith(t, first, second, third)
	l.Log.Start = 100
	want := Usage{
		RemoteBytes: 300, RemoteSegments: 3, TotalBytes: 300, CopyLagBytes: 100, CopyLagSegments: 1, OldestUncopiedMs: 399,
		DeleteLagBytes: 100, DeleteLagSegments: 1,
	}
	if got := l.Catalog.Usage(l.Log); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := l.Catalog.LastCopied(l.Log); got != (kafka.EpochOffset{Offset: 300, Epoch: 0}) {
		t.Errorf("the copies end at %+v", got)
	}
}
