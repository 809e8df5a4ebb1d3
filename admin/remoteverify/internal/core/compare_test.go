package core

import (
	"slices"
	"testing"

	"kvorum/admin/remoteverify/report"
	remote "kvorum/broker/remote/core"
	"kvorum/internal/kafka"
)

func TestCompare(t *testing.T) {
	p := remote.Partition{TopicPartition: kafka.TopicPartition{Topic: "orders"}, TopicID: kafka.TopicID{1}}
	gone := remote.Partition{TopicPartition: kafka.TopicPartition{Topic: "old"}, TopicID: kafka.TopicID{2}}
	missing := &report.Finding{Kind: report.Missing, Key: "a.log"}
	segment := func(p remote.Partition, start, last kafka.Offset, state remote.State, defect *report.Finding) Segment {
		return Segment{Partition: p, Segment: remote.Segment{Start: start, Last: last, State: state}, Location: "a", Defect: defect}
	}
	for name, c := range map[string]struct {
		segments []Segment
		needed   RemoteRange
		nowMs    int64
		want     []report.Kind
	}{
		"intact":                   {[]Segment{segment(p, 5, 19, remote.CopyFinished, nil), segment(p, 0, 9, remote.CopyFinished, nil)}, RemoteRange{0, 20}, 0, nil},
		"holes at both ends":       {[]Segment{segment(p, 5, 9, remote.CopyFinished, nil)}, RemoteRange{0, 20}, 0, []report.Kind{report.Hole, report.Hole}},
		"missing":                  {[]Segment{segment(p, 0, 9, remote.CopyFinished, missing)}, RemoteRange{0, 10}, 0, []report.Kind{report.Missing}},
		"deleted during the check": {[]Segment{segment(p, 0, 9, remote.DeleteFinished, missing)}, RemoteRange{0, 10}, 0, nil},
		"below the log start":      {[]Segment{segment(p, 0, 9, remote.CopyFinished, missing)}, RemoteRange{10, 10}, 0, nil},
		"copy in progress":         {[]Segment{segment(p, 0, 9, remote.CopyStarted, nil)}, RemoteRange{}, 1, nil},
		"abandoned copy": {
			[]Segment{segment(p, 0, 9, remote.CopyStarted, nil)}, RemoteRange{0, 10}, 2 * AbandonedAfterMs, []report.Kind{report.Hole, report.Abandoned},
		},
		"orphan":        {nil, RemoteRange{}, 0, []report.Kind{report.Orphan}},
		"deleted topic": {[]Segment{segment(gone, 0, 9, remote.CopyFinished, missing)}, RemoteRange{}, 0, nil},
	} {
		r := Compare(Observation{
			Objects: []Object{{Partition: p, Key: "a.indexes", Location: "a"}}, Segments: c.segments, Ranges: map[remote.Partition]RemoteRange{p: c.needed},
			Existing: map[kafka.TopicID]bool{p.TopicID: true}, StartedMs: c.nowMs,
		})
		var got []report.Kind
		for _, f := range r.Findings {
			got = append(got, f.Kind)
		}
		if !slices.Equal(got, c.want) || (len(r.DeletedTopics) == 1) != (name == "deleted topic") {
			t.Errorf("%s: got %+v, want findings %v", name, r, c.want)
		}
	}
}
