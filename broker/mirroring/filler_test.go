package mirroring_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/mirrors"
	"kvorum/broker/mirroring/core"
	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

func TestSourceWhoseLastOffsetsHaveNoBatch(t *testing.T) {
	t.Parallel()
	source, s, records := startOldSource(t, topic, nil), startSite(t, 1, 0), sparse(0, 0, 1, 2)
	source.override(map[int32]override{0: func(from int64, p *kmsg.FetchResponseTopicPartition) {
		records(from, p)
		p.HighWatermark = 9
	}})
	s.alter(mirror.Change{Action: mirror.Create, Settings: &mirror.Settings{Source: []string{source.listener.Addr().String()}, Topics: topic}})
	s.await(0, mirror.StateMirroring, 9)

	// The leader compares its log with the source again, and finds no batch at its last offset.
	s.alter(mirror.Change{Action: mirror.Pause})
	s.await(0, mirror.StatePaused, 9)
	s.alter(mirror.Change{Action: mirror.Resume})
	s.await(0, mirror.StateMirroring, 9)

	s.alter(mirror.Change{Action: mirror.Promote})
	s.await(0, mirrors.StatePromoted, kafka.NoOffset)
	s.must(s.client().ProduceSync(s.ctx, kgo.KeyStringRecord("key", "next")).FirstErr())
	s.expect("0=value", "1=value", "2=value", "9=next")
}

func TestFillerNeedsEvidenceAndNeverFollowsAnother(t *testing.T) {
	l, p := openLog(t), core.NewPartition(1, mirror.Partition{})
	respond(t, p, l, 0, 0)
	for _, c := range []struct {
		name                          string
		exhaustive                    bool
		highWatermark, newer, wantEnd kafka.Offset
	}{
		{"a limit may have emptied the responses", false, 5, kafka.NoOffset, 1},
		{"remote reads time out", true, 5, 2, 1},
		{"the last batches were removed", true, 5, kafka.NoOffset, 5},
		{"the batches after the filler were removed too", true, 8, kafka.NoOffset, 5},
	} {
		for range 5 {
			a, err := p.HandleFetch(l, p.Next(l), core.Response{HighWatermark: c.highWatermark, DivergingEnd: kafka.NoOffset, Exhaustive: c.exhaustive})
			if err == nil {
				_, err = l.AppendFollower(a.Records, 1)
			}
			if err != nil {
				t.Fatal(err)
			}
			p.HandleNewer(l, c.newer, 2)
		}
		if l.LogEnd() != c.wantEnd || p.AwaitsRecord() != (c.highWatermark == 8) {
			t.Errorf("%s: the log ends at offset %d, want %d; it awaits a record: %t", c.name, l.LogEnd(), c.wantEnd, p.AwaitsRecord())
		}
	}
	if respond(t, p, l, 0, 8); p.AwaitsRecord() {
		t.Error("the partition still awaits a record")
	}
}

func TestGapAfterTruncationHasOneFiller(t *testing.T) {
	l := openLog(t)
	p := core.NewPartition(2, mirror.Partition{AcceptGapAt: new(kafka.Offset(0)), Truncate: &mirror.Truncation{LeaderEpoch: 2}})
	p.Next(l)
	p.OutOfRange()
	p.HandleOffsets(l, 50, 51)
	respond(t, p, l, 50, 50)
	if v, err := l.Batch(0); err != nil || !v.Filler() || v.BaseOffset() != 0 || v.EndOffset() != 50 {
		t.Errorf("the first batch is %x (%v), want a filler for the offsets 0 to 49", v, err)
	}
}
