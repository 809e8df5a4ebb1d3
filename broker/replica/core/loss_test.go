package core

import (
	"testing"

	"kvorum/internal/kafka"
)

func TestAFetchProvesThatTheLeaderLostRecords(t *testing.T) {
	l := lead(state(3, 5, 3, 2, 1, 2, 3), 40, 40)
	l.Step(fetch(2, 40, 1001))
	l.Step(Appended{End: 60, NowMs: 1002})
	for _, c := range []struct {
		name      string
		id        kafka.BrokerID
		lastEpoch kafka.LeaderEpoch
		offset    kafka.Offset
		want      bool
	}{
		{"records that this process sent", 2, 3, 60, false},
		{"records beyond the log end", 2, 3, 61, true},
		{"a first fetch at the log end of the restart", 3, 3, 40, false},
		{"a first fetch with records that this process never sent", 3, 3, 50, true},
		{"the uncommitted tail of an earlier leader", 3, 2, 70, false},
		{"a broker without a replica", 4, 3, 70, false},
	} {
		if got := l.ProvesLoss(c.id, c.lastEpoch, c.offset, 60); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
	}
}

func TestTheFirstFetchAfterARepairProvesNoLoss(t *testing.T) {
	l := lead(state(3, 5, 3, 2, 1, 2), 40, 40)
	l.Step(Appended{End: 60, NowMs: 1001})
	l.Step(fetch(2, 50, 1002))
	l.AllowSkip(50)
	if copied, more := l.ProvesLoss(3, 3, 50, 60), l.ProvesLoss(3, 3, 51, 60); copied || !more {
		t.Errorf("a fetch at the end of the copy proves a loss: %t; a fetch beyond it: %t", copied, more)
	}
}
