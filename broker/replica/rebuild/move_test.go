package rebuild

import (
	"testing"

	"kvorum/internal/kafka"
)

func TestMoveMakesUpForAPauseBeforeItPausesAgain(t *testing.T) {
	var m Move
	for i, chunk := range []struct {
		lag      kafka.Offset
		mayPause bool
	}{{100, true}, {90, true}, {120, false}, {90, false}, {80, true}, {0, false}, {85, false}} {
		if got := m.gains(chunk.lag); got != chunk.mayPause {
			t.Errorf("chunk %d with a lag of %d: got %t", i, chunk.lag, got)
		}
	}
}
