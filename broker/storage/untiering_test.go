package storage

import (
	"strconv"
	"testing"

	"kvorum/broker/storage/tier"
	"kvorum/internal/kafka"
)

// TestRetentionAfterTieringConfigsWereRemoved reopens a tiered log whose topic was disabled, and whose configs were then removed, while it was offline.
func TestRetentionAfterTieringConfigsWereRemoved(t *testing.T) {
	const hour = 3_600_000
	size := newTail(t).Size()
	for name, c := range map[string]struct {
		topic []string
		// modifiedMs and nowMs are relative to the timestamps of the records.
		modifiedMs, nowMs int64
		oldImage, deleted bool
		start, localStart kafka.Offset
	}{
		"within retention.ms":    {topic: []string{"retention.ms", "3600000"}, nowMs: hour, localStart: 20},
		"past retention.ms":      {topic: []string{"retention.ms", "3600000"}, nowMs: 2 * hour, start: 40, localStart: 40},
		"backdated records":      {topic: []string{"retention.ms", "3600000"}, modifiedMs: hour, nowMs: 2 * hour, localStart: 20},
		"within retention.bytes": {topic: []string{"retention.bytes", strconv.FormatInt(size+1, 10)}, localStart: 20},
		"at retention.bytes":     {topic: []string{"retention.bytes", strconv.FormatInt(size, 10)}, start: 20, localStart: 20},
		"past retention.bytes":   {topic: []string{"retention.bytes", "1"}, start: 30, localStart: 30},
		"compacted topic":        {topic: []string{"retention.bytes", "1", "cleanup.policy", "compact"}, localStart: 20},
		"old image":              {topic: []string{"retention.bytes", "1"}, oldImage: true, localStart: 20},
		"deleted topic":          {topic: []string{"retention.bytes", "1"}, deleted: true, localStart: 20},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTail(t)
			x.stop(true)
			x.o.Config, ownerOf(&x.o).confirms = onTieringBroker(c.topic...), func() bool { return !c.oldImage }
			if x.open(); !c.deleted {
				x.ConfirmTopic()
			}
			(*x.segments.Load())[0].arrival.ms.Store(testNow + c.modifiedMs)
			x.SetHighWatermark(40)
			x.wantStarts(0, 20)
			for range 2 {
				x.retainAt(testNow + c.nowMs)
			}
			x.wantStarts(c.start, c.localStart)
			if want := c.start == 0 && !c.oldImage && !c.deleted; x.tiering.State() == tier.Stranded != want || x.tiering.State() != tier.Local != (c.start == 0) {
				t.Errorf("got the state %d", x.tiering.State())
			}
		})
	}
}
