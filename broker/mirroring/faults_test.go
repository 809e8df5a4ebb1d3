package mirroring_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
	"kvorum/protocol/mirror"
)

// sparse serves a log with one batch at each of the offsets. It never returns OFFSET_OUT_OF_RANGE.
func sparse(start int64, offsets ...int64) override {
	nowMs := time.Now().UnixMilli()
	return func(from int64, p *kmsg.FetchResponseTopicPartition) {
		p.LogStartOffset, p.HighWatermark = start, offsets[len(offsets)-1]+1
		for _, offset := range offsets {
			if offset >= from {
				p.RecordBatches = batch.AppendData(p.RecordBatches, kafka.Offset(offset), 77, nowMs, [][]byte{[]byte("value")})
			}
		}
	}
}

func TestUnusualResponses(t *testing.T) {
	t.Parallel()
	const far = 1 << 33
	source := startOldSource(t, topic, nil, nil, nil, nil)
	source.override(map[int32]override{
		0: sparse(0, 0, far, 2*far), // more offsets than one segment can index
		1: sparse(5, 5, 6),
		2: func(_ int64, p *kmsg.FetchResponseTopicPartition) { p.HighWatermark, p.PreferredReadReplica = 9, 2 },
		3: func(_ int64, p *kmsg.FetchResponseTopicPartition) { p.HighWatermark = -7 },
	})
	s := startSite(t, 1, 4)
	s.mirrorFrom(source.listener.Addr().String(), 4, false)
	s.await(0, mirror.StateMirroring, 2*far+1)
	s.expect("0=value", fmt.Sprint(far, "=value"), fmt.Sprint(2*far, "=value"))
	for i, want := range []struct {
		state mirror.State
		text  string
	}{{mirror.StateGap, "offsets 0 to 4"}, {mirror.StateRetrying, "replica.selector.class"}, {mirror.StateRetrying, "invalid high watermark"}} {
		s.awaitError(i+1, want.state, want.text)
	}
}

// awaitError waits until a partition has a state, and an error that contains a text.
func (s *site) awaitError(id int, state mirror.State, text string) {
	s.t.Helper()
	for !strings.Contains(s.await(id, state, kafka.NoOffset).Error, text) {
		time.Sleep(10 * time.Millisecond)
	}
}

// Retention can empty a diverged log, which still ends beyond the source's log.
func TestEmptyLogIsTruncated(t *testing.T) {
	t.Parallel()
	source, s := startSite(t, 1, 1), startSite(t, 3, 1)
	atSource, here := source.client(), s.client()
	source.produce(atSource, "a")
	s.produce(here, "a", "x", "y")
	var upTo kadm.Offsets
	upTo.AddOffset(topic, 0, 3, -1)
	_, err := kadm.NewClient(here).DeleteRecords(s.ctx, upTo)
	s.must(err)

	s.mirrorFrom(source.Bootstrap, 1, false)
	p := s.await(0, mirror.StateDiverged, 3)
	s.alter(mirror.Change{Action: mirror.Resume, Truncate: []mirror.PartitionOffset{{Topic: topic, Offset: *p.DivergedAt, LeaderEpoch: &p.LeaderEpoch}}})
	s.await(0, mirror.StateMirroring, 1)
	source.produce(atSource, "b", "c", "d")
	s.await(0, mirror.StateMirroring, 4)
	s.expect("1=b", "2=c", "3=d")
}

func TestSmallISRAndLostSource(t *testing.T) {
	t.Parallel()
	source, s := startSite(t, 1, 1), startSite(t, 2, 1)
	atSource := source.client()
	_, err := kadm.NewClient(s.client()).AlterTopicConfigs(s.ctx, []kadm.AlterConfig{{Name: "min.insync.replicas", Value: new("2")}}, topic)
	s.must(err)
	s.mirrorFrom(source.Bootstrap, 1, false)
	s.await(0, mirror.StateMirroring, 0)

	s.Stop(2)
	source.must(atSource.ProduceSync(s.ctx, &kgo.Record{Value: []byte("a"), Timestamp: time.Now().Add(-time.Hour)}).FirstErr())
	s.awaitError(0, mirror.StateRetrying, "min.insync.replicas")
	s.must(s.Start(s.ctx, 2))
	s.await(0, mirror.StateMirroring, 1)

	// A leader that has never reached the source reports the age of its last batch.
	s.must(source.Close())
	s.Stop(1)
	s.must(s.Start(s.ctx, 1))
	for s.await(0, mirror.StateRetrying, 1).LagMs < 0 {
		time.Sleep(10 * time.Millisecond)
	}
}
