package mirroring_test

import (
	"testing"

	"kvorum/broker/mirroring"
	"kvorum/broker/mirroring/core"
	"kvorum/broker/storage"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
	"kvorum/protocol/mirror"
)

func openLog(t *testing.T) mirroring.LocalLog {
	l, err := storage.Open(storage.Options{
		Partition: kafka.TopicPartition{Topic: topic}, TopicID: kafka.TopicID{1}, Dir: t.TempDir(), Files: storage.NewFiles(vfs.Default, 100),
		Config: storage.NewLogConfig(config.Layers{}, nil),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return mirroring.LocalLog{Log: l}
}

// respond passes a response with one batch to a partition, and appends the result as a follower would.
func respond(t *testing.T, p *core.Partition, l mirroring.LocalLog, logStart, at kafka.Offset) {
	records := batch.AppendData(nil, at, 77, 1, [][]byte{[]byte("value")})
	a, err := p.HandleFetch(l, p.Next(l), core.Response{LogStart: logStart, HighWatermark: at + 1, DivergingEnd: kafka.NoOffset, Records: records})
	if err == nil {
		_, err = l.AppendFollower(a.Records, 1)
	}
	if err != nil || l.LogEnd() != at+1 {
		t.Fatalf("the log ends at offset %d (%v), want %d", l.LogEnd(), err, at+1)
	}
}

// A replica that has missed the truncation truncates where the next leader's log begins the new epoch.
func TestEpochBeginsAtTheTruncation(t *testing.T) {
	l := openLog(t)
	respond(t, core.NewPartition(1, mirror.Partition{}), l, 0, 0)
	p := core.NewPartition(2, mirror.Partition{Truncate: &mirror.Truncation{Offset: 1, LeaderEpoch: 2}})
	respond(t, p, l, 0, 0)
	respond(t, p, l, 0, 50) // The source has compacted the offsets in between.
	if _, end := l.Epochs().End(1); end != 1 {
		t.Errorf("the epoch before the truncation ends at offset %d, want 1", end)
	}
}

func TestNextLeaderFindsTheLeadingGap(t *testing.T) {
	l, p := openLog(t), core.NewPartition(1, mirror.Partition{AcceptGapAt: new(kafka.Offset(0))})
	p.Next(l)
	p.OutOfRange()
	p.HandleOffsets(l, 50, 51)
	respond(t, p, l, 50, 50)
	if end, err := core.LeadingGapEnd(l); end != 50 || err != nil {
		t.Errorf("the gap ends at offset %d (%v), want 50", end, err)
	}
}
