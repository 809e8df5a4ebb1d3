package storage_test

import (
	"reflect"
	"strings"
	"testing"

	"kvorum/broker/storage/internal/importer"
	"kvorum/broker/storage/internal/manifest"
	"kvorum/broker/storage/recovery"
	"kvorum/internal/kafka"
)

type (
	evidence = importer.StartEvidence
	offsets  = []kafka.Offset
)

// plan is the result of both decisions.
type plan struct {
	Start   kafka.Offset
	Tiering manifest.Tiering
	Missing []recovery.Range
}

// Each case changes the evidence of a log with segments at offsets 100 and 200, and with leader epochs from offset 0.
func TestStartAndMissingSegmentsOfAnImportedLog(t *testing.T) {
	remote := func(start kafka.Offset) plan { return plan{Start: start, Tiering: manifest.Tiered} }
	later := []kafka.EpochStart{{Epoch: 1, Start: 40}}
	for name, c := range map[string]struct {
		change func(*evidence)
		want   plan
	}{
		"ordinary log":                      {func(*evidence) {}, plan{}},
		"deletion state overrides":          {func(e *evidence) { e.Start, e.StoredStart = 150, 120 }, plan{Start: 120}},
		"deletion state below the segments": {func(e *evidence) { e.StoredStart = 50 }, plan{}},
		"no segments":                       {func(e *evidence) { e.Segments, e.StoredStart = nil, 50 }, plan{Start: 50}},

		"start file":             {func(e *evidence) { e.StartFile, e.Start = 30, 20 }, remote(30)},
		"damaged start file":     {func(e *evidence) { e.StartFile, e.StoredStart = 94, 30 }, remote(30)},
		"interrupted restart":    {func(e *evidence) { e.StartFile, e.StoredStart, e.Epochs = 40, 30, later }, remote(40)},
		"checkpoint of 0":        {func(e *evidence) { e.Checkpointed = true }, remote(0)},
		"overtaken checkpoint":   {func(e *evidence) { e.Start = 30 }, plan{Start: 30}},
		"config may be outdated": {func(e *evidence) { e.Start, e.Clean = 30, true }, plan{Start: 30, Tiering: manifest.Presumed}},
		"config is confirmed": {func(e *evidence) {
			e.Start, e.Clean, e.ConfirmsUntiered = 30, true, func() bool { return true }
		}, plan{Start: 30}},

		"tiered, checkpoint":    {func(e *evidence) { e.TopicTiered, e.Start = true, 30 }, remote(30)},
		"tiered, segment list":  {func(e *evidence) { e.TopicTiered, e.Listed = true, offsets{100, 200} }, plan{Start: 100}},
		"tiered, lost manifest": {func(e *evidence) { e.TopicTiered, e.ManifestLost, e.Listed = true, true, offsets{100, 200} }, remote(0)},
		"tiered, epochs":        {func(e *evidence) { e.TopicTiered, e.Epochs = true, later }, remote(40)},
		"tiered, no epochs":     {func(e *evidence) { e.TopicTiered, e.Epochs = true, nil }, plan{Start: 100}},
		"tiered, epochs lost":   {func(e *evidence) { e.TopicTiered, e.Epochs, e.EpochsLost = true, nil, true }, remote(0)},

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
			Evidence: recovery.Evidence{Segments: []recovery.Segment{{Base: 100}, {Base: 200}}, Reaches: func(_, _ kafka.Offset) bool { return false }},
			Epochs:   []kafka.EpochStart{{}}, StoredStart: kafka.NoOffset, StartFile: kafka.NoOffset, ConfirmsUntiered: func() bool { return false },
		}
		c.change(&e)
		var got plan
		got.Start, got.Tiering = importer.InferStart(e)
		e.Start = max(got.Start, e.StoredStart)
		if got.Missing = e.Missing(); !reflect.DeepEqual(got, c.want) {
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
