package replica

import (
	"testing"
	"time"

	"kvorum/broker/storage"
)

func TestCopyingRecordsDoesNotRestartTheirRetention(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newPair(t)
		w.leader.mustProduce("orders", 10)
		arrival := time.Now().UnixMilli()
		time.Sleep(time.Minute)
		w.sync(t)
		for name, l := range map[string]*storage.Log{"leader": w.leader.led("orders").Log(), "follower": w.replica(t).Log()} {
			last, err := l.Read(l.LogEnd()-1, 1, l.LogEnd(), true)
			if err != nil || last.ArrivalMs() != arrival {
				t.Errorf("on the %s, the records have arrived at %d, want %d: %v", name, last.ArrivalMs(), arrival, err)
			}
			last.Release()
		}
	})
}
