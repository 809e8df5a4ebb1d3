package broker

import (
	"slices"
	"testing"

	remotecore "kvorum/broker/remote/core"
	"kvorum/broker/storage"
)

func TestRemoteSegmentsCountsEachOffsetOnce(t *testing.T) {
	const done = remotecore.CopyFinished
	got := remoteSegments([]remotecore.Segment{
		{Start: 0, Last: 9, Size: 1, State: done}, // below the log start offset
		{Start: 10, Last: 19, Size: 2, State: done},
		{Start: 10, Last: 19, Size: 3, State: done}, // a second copy
		{Start: 20, Last: 29, Size: 4, State: remotecore.CopyStarted},
		{Start: 20, Last: 39, Size: 5, State: done},
		{Start: 40, Last: 49, Size: 6, State: done}, // also local
	}, 12, 30)
	if want := []storage.RemoteSegment{{End: 20, Bytes: 2}, {End: 30, Bytes: 5}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
