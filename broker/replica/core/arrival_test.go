package core

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOnlyAnOldArrivalIsSent(t *testing.T) {
	const now = 1_000_000
	for arrival, want := range map[int64]int64{0: 0, now: 0, now + 60_000: 0, now - 60_000: now - 60_000} {
		var tags kmsg.Tags
		if SetArrival(&tags, arrival, now); ArrivalIn(&tags) != want {
			t.Errorf("an arrival at %d is received as %d, want %d", arrival, ArrivalIn(&tags), want)
		}
	}
}
