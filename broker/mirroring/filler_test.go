package mirroring_test

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/mirrors"
	"kvorum/broker/mirroring"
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
	s.produce(s.client(), "next")
	s.expect("0=value", "1=value", "2=value", "9=next")
}

// respondEmpty passes several responses without records to a partition, and appends the results.
func respondEmpty(p *core.Partition, l mirroring.LocalLog, highWatermark kafka.Offset, exhaustive bool) error {
	for range 5 {
		a, err := p.HandleFetch(l, p.Next(l), core.Response{HighWatermark: highWatermark, DivergingEnd: kafka.NoOffset, Exhaustive: exhaustive})
		if err != nil {
			return err
		}
		if _, err := l.AppendFollower(a.Records, 1); err != nil {
			return err
		}
	}
	return nil
}

func TestFillerNeedsEvidenceAndNeverFollowsAnother(t *testing.T) {
	l, p := openLog(t), core.NewPartition(1, mirror.Partition{})
	respond(t, p, l, 0, 0)
	if err := respondEmpty(p, l, 5, false); err != nil || l.LogEnd() != 1 {
		t.Errorf("after responses that a limit may have emptied, the log ends at offset %d (%v), want 1", l.LogEnd(), err)
	}
	if err := respondEmpty(p, l, 5, true); err != nil || l.LogEnd() != 5 {
		t.Errorf("the log ends at offset %d (%v), want 5", l.LogEnd(), err)
	}
	if err := respondEmpty(p, l, 8, true); !errors.Is(err, core.ErrAdjacentFiller) || l.LogEnd() != 5 {
		t.Errorf("the log ends at offset %d (%v), want 5 and an explanation", l.LogEnd(), err)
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
