package core

import (
	"testing"

	"kvorum/internal/kafka"
)

func TestMustFlushToJoin(t *testing.T) {
	const hourMs, noResponse = 3_600_000, kafka.NoOffset
	f := NewFollower(3)
	for _, step := range []struct {
		name                              string
		nowMs                             int64
		highWatermark, end, recoveryPoint kafka.Offset
		want                              bool
	}{
		{"the first fetch of an epoch", 0, noResponse, 50, 40, true},
		{"the same fetch after a flush", 0, noResponse, 50, 50, false},
		{"behind the leader", 1, 70, 60, 50, false},
		{"caught up", 2, 70, 70, 50, true},
		{"flushed", 3, noResponse, 70, 70, false},
		{"caught up with the records that arrived during the flush", 4, 80, 80, 70, false},
		{"flushed while cut off from the leader", hourMs, noResponse, 80, 80, false},
		{"caught up with the records of that hour", hourMs + 1, 900, 900, 80, true},
	} {
		if step.highWatermark != noResponse {
			respond(t, f, FetchResponse{HighWatermark: step.highWatermark, ReceivedMs: step.nowMs})
		}
		if got := f.MustFlushToJoin(FetchRequest{Offset: step.end}, step.recoveryPoint, step.nowMs); got != step.want {
			t.Errorf("%s: got %t", step.name, got)
		}
	}
}
