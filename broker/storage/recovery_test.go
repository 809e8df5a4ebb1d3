package storage_test

import (
	"reflect"
	"strings"
	"testing"

	"kvorum/broker/storage/recovery"
	"kvorum/internal/kafka"
)

type (
	evidence = recovery.Evidence
	plan     = recovery.Plan
	offsets  = []kafka.Offset
)

// Each case changes the evidence of a log with segments at offsets 100 and 200, and with leader epochs from offset 0.
func TestDecide(t *testing.T) {
	remote := func(start kafka.Offset) plan { return plan{Start: start, StartFile: true, RemotePrefix: true} }
	later := []kafka.EpochStart{{Epoch: 1, Start: 40}}
	for name, c := range map[string]struct {
		change func(*evidence)
		want   plan
	}{
		"ordinary log":                      {func(*evidence) {}, plan{}},
		"deletion state overrides":          {func(e *evidence) { e.LogStart, e.StoredStart = 150, 120 }, plan{Start: 120}},
		"deletion state below the segments": {func(e *evidence) { e.StoredStart = 50 }, plan{}},
		"no segments":                       {func(e *evidence) { e.Segments, e.StoredStart = nil, 50 }, plan{Start: 50}},

		"start file":             {func(e *evidence) { e.StartFile, e.LogStart = 30, 20 }, remote(30)},
		"damaged start file":     {func(e *evidence) { e.StartFile, e.StoredStart = 94, 30 }, remote(30)},
		"interrupted restart":    {func(e *evidence) { e.StartFile, e.StoredStart, e.Epochs = 40, 30, later }, remote(40)},
		"checkpoint of 0":        {func(e *evidence) { e.HasLogStart = true }, remote(0)},
		"overtaken checkpoint":   {func(e *evidence) { e.LogStart = 30 }, plan{Start: 30}},
		"config may be outdated": {func(e *evidence) { e.LogStart, e.Clean = 30, true }, plan{Start: 30, Presumed: true, RemotePrefix: true}},
		"config is confirmed": {func(e *evidence) {
			e.LogStart, e.Clean, e.ConfirmsUntiered = 30, true, func() bool { return true }
		}, plan{Start: 30}},

		"tiered, checkpoint":   {func(e *evidence) { e.TopicTiered, e.LogStart = true, 30 }, remote(30)},
		"tiered, segment list": {func(e *evidence) { e.TopicTiered, e.Listed = true, offsets{100, 200} }, plan{Start: 100}},
		"tiered, epochs":       {func(e *evidence) { e.TopicTiered, e.Epochs = true, later }, remote(40)},
		"tiered, no epochs":    {func(e *evidence) { e.TopicTiered, e.Epochs = true, nil }, plan{Start: 100}},
		"tiered, epochs lost":  {func(e *evidence) { e.TopicTiered, e.Epochs, e.EpochsLost = true, nil, true }, remote(0)},

		"first segment lost": {
			func(e *evidence) { e.Listed, e.StoredStart = offsets{40, 100, 200}, 50 }, plan{Start: 50, Missing: []recovery.Range{{From: 40, To: 100}}},
		},
		"deleted segment lost": {func(e *evidence) { e.Listed, e.StoredStart = offsets{40, 100, 200}, 100 }, plan{Start: 100}},
		"two segments lost": {
			func(e *evidence) { e.Listed = offsets{100, 130, 160, 200} }, plan{Missing: []recovery.Range{{From: 160, To: 200}, {From: 130, To: 160}}},
		},
		"merged segment": {func(e *evidence) {
			e.Listed, e.Reaches = offsets{100, 130, 200}, func(base, at kafka.Offset) bool { return base == 100 && at == 130 }
		}, plan{}},
		"last segment lost": {func(e *evidence) { e.Listed = offsets{100, 200, 300} }, plan{}},
		"flushed segment emptied": {
			func(e *evidence) { e.Listed, e.Segments[0].Empty = offsets{100, 200}, true }, plan{Missing: []recovery.Range{{From: 100, To: 200}}},
		},
		"unflushed segment emptied": {func(e *evidence) {
			e.Listed, e.Segments[0].Empty, e.RollMarkers = offsets{100, 200}, true, offsets{200}
		}, plan{}},
	} {
		e := evidence{
			Segments: []recovery.Segment{{Base: 100}, {Base: 200}}, Epochs: []kafka.EpochStart{{}}, StoredStart: kafka.NoOffset, StartFile: kafka.NoOffset,
			Reaches: func(_, _ kafka.Offset) bool { return false }, ConfirmsUntiered: func() bool { return false },
		}
		c.change(&e)
		if got := recovery.Decide(e); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestLoss(t *testing.T) {
	for want, change := range map[string]func(*recovery.Loaded){
		"":                           func(*recovery.Loaded) {},
		"incomplete from offset 0":   func(l *recovery.Loaded) { l.Gap = 0 },
		"reached at least offset 21": func(l *recovery.Loaded) { l.RecoveryPoint = 21 },
		"reached at least offset 22": func(l *recovery.Loaded) { l.HighWatermark = 22 },
		"20.log is missing":          func(l *recovery.Loaded) { l.Listed = append(l.Listed, 20) },
		"has no segments":            func(l *recovery.Loaded) { l.HasSegmentFile = false },
	} {
		l := recovery.Loaded{
			End: 20, ActiveBase: 10, HasSegmentFile: true, Gap: kafka.NoOffset, RecoveryPoint: 20, HighWatermark: 20, Listed: offsets{0, 10}, HadSegments: true,
		}
		change(&l)
		if got := l.Loss(); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("got the loss %q, want %q", got, want)
		}
	}
}
