package core

import (
	"testing"

	"kvorum/internal/kafka"
)

func TestTruncatedRecordsAreClassified(t *testing.T) {
	at := Position{End: 100, HighWatermark: 80, LastEpoch: 4}
	ends := func(kafka.LeaderEpoch) kafka.EpochOffset { return kafka.EpochOffset{Epoch: 4, Offset: 100} }
	take := func(a FetchResponse) LogChange {
		f := NewFollower(5)
		ask, _ := f.NextFetch(at)
		d, _ := f.HandleResponse(ask, a, at, ends)
		return d
	}
	for to, want := range map[kafka.Offset]Commitment{0: Committed, 79: Committed, 80: PossiblyCommitted, 99: PossiblyCommitted} {
		for _, a := range []FetchResponse{{Diverging: kafka.EpochOffset{Epoch: 4, Offset: to}}, {OutOfRange: true, LogEnd: to}} {
			if d := take(a); !d.Truncate || d.To != to || d.Discards != want {
				t.Errorf("%+v leads to %+v, want commitment %d", a, d, want)
			}
		}
	}
	if d := take(FetchResponse{Diverging: kafka.EpochOffset{Epoch: 4, Offset: 100}}); !d.Truncate || d.Discards != Uncommitted {
		t.Errorf("a truncation that removes no record sets records aside: %+v", d)
	}
}
