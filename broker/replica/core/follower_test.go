package core

import (
	"testing"

	"kvorum/broker/deletion"
	"kvorum/internal/kafka"
)

func TestOnlyALeaderThatSendsNotesReportsLosses(t *testing.T) {
	for _, note := range []*deletion.Note{nil, {}} {
		f, at := NewFollower(1), Position{End: 10, HighWatermark: 10}
		request, _ := f.NextFetch(at)
		f.HandleResponse(request, FetchResponse{HighWatermark: 10, LogStart: 5, Diverging: kafka.EpochOffset{Epoch: -1, Offset: -1}, Note: note}, at, nil)
		if got := f.LeaderReportsLosses(); got != (note != nil) {
			t.Errorf("with the note %v, got %t", note, got)
		}
	}
}
