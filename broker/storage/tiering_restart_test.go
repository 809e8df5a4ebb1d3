package storage

import (
	"errors"
	"math"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// remoteStart returns the state from which a replica continues after a segment.
func (x *tiered) remoteStart(base, logStart kafka.Offset) RemoteStart {
	s := x.lend(base)
	return RemoteStart{LogStart: logStart, End: s.End, LeaderEpochs: s.LeaderEpochs, ProducerSnapshot: s.ProducerSnapshot}
}

func TestRestartFromRemote(t *testing.T) {
	forBothShutdowns(t, "restart", func(t *testing.T, clean bool) {
		x := emptyTiered(t)
		x.must(x.tiering.Restart(newTiered(t).remoteStart(20, 0)))
		x.wantHistory()
		appendN(t, x.Log, 5, 1, 100, 4)
		x.stop(clean)
		x.open()
		x.wantStarts(0, 30)
		x.wantHistory()
		x.wantIntact()
	})
}

func TestRestartFromRemoteDoesNotAdoptALaterStart(t *testing.T) {
	x := newTiered(t)
	start := x.remoteStart(20, 15)
	x.must(x.TruncateTo(20), x.tiering.Restart(start))
	x.wantStarts(0, 30)
	x.wantHistory()
}

func TestRestartFromRemoteRejectsInvalidInput(t *testing.T) {
	x := newTiered(t)
	valid := x.remoteStart(20, 0)
	for name, corrupt := range map[string]func(*RemoteStart){
		"negative start":         func(r *RemoteStart) { r.LogStart = -1 },
		"start after the end":    func(r *RemoteStart) { r.LogStart = 31 },
		"huge end":               func(r *RemoteStart) { r.End = math.MaxInt64 },
		"no epochs":              func(r *RemoteStart) { r.LeaderEpochs = nil },
		"epochs after the end":   func(r *RemoteStart) { r.LeaderEpochs = []byte("0\n1\n4 30\n") },
		"epochs out of order":    func(r *RemoteStart) { r.LeaderEpochs = []byte("0\n2\n2 0\n1 10\n") },
		"no snapshot":            func(r *RemoteStart) { r.ProducerSnapshot = nil },
		"truncated snapshot":     func(r *RemoteStart) { r.ProducerSnapshot = r.ProducerSnapshot[:20] },
		"snapshot after the end": func(r *RemoteStart) { r.End = 1 },
	} {
		r := valid
		corrupt(&r)
		if err := x.tiering.Restart(r); !errors.Is(err, ErrInvalidRemoteStart) || x.LogEnd() != 40 || x.SegmentCount() != 4 {
			t.Fatalf("%s: got %v and log end offset %d", name, err, x.LogEnd())
		}
	}
	x.wantHistory()
}

// FuzzRestartFromRemote checks that any input is either rejected or yields a log that accepts records and can be recovered.
func FuzzRestartFromRemote(f *testing.F) {
	for _, s := range goldenSegments(f) {
		f.Add(int64(0), int64(s.End), s.LeaderEpochs, s.ProducerSnapshot)
	}
	f.Fuzz(func(t *testing.T, start, end int64, epochs, snapshot []byte) {
		x := emptyTiered(t)
		err := x.tiering.Restart(RemoteStart{kafka.Offset(start), kafka.Offset(end), epochs, snapshot})
		if errors.Is(err, ErrInvalidRemoteStart) {
			return
		}
		x.must(err)
		b := batch.NewBuilder(batch.Compression{})
		b.Add(testNow, nil, nil)
		_, err = x.AppendFollower(b.AppendTo(nil, kafka.Offset(end), math.MaxInt32), testNow)
		x.must(err)
		x.stop(false)
		x.open()
		x.wantStarts(kafka.Offset(start), kafka.Offset(end))
		x.wantIntact()
	})
}
