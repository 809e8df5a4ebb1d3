package storage

import (
	"bytes"
	"reflect"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// followLargeBatches appends and commits batches of 1 MiB from three producers up to an offset.
func followLargeBatches(t *testing.T, l *Log, end kafka.Offset, epoch kafka.LeaderEpoch) {
	for at := l.LogEnd(); at < end; at++ {
		b := batch.NewBuilder(batch.None.Default())
		b.SetProducer(kafka.ProducerID(at%3), int16(epoch), int32(at/3), false)
		b.Add(testNow, nil, bytes.Repeat([]byte("x"), 1<<20))
		_, err := l.AppendFollower(b.AppendTo(nil, at, epoch), testNow)
		must(t, err)
		l.SetHighWatermark(at)
	}
}

func TestTruncationOfALargeSegmentFoldsNoDamage(t *testing.T) {
	const producerIDAt = 50
	intact := mustOpen(t, testOptions(t, pebblevfs.NewMem(), "/orders-3"))
	followLargeBatches(t, intact, 21, 0)
	for _, c := range []struct {
		name      string
		stop      string
		damaged   kafka.Offset
		wantKnown bool
	}{
		{"a recent batch", "", 18, false},
		{"an old batch, which is not read", "", 2, true},
		{"an old batch after a recovery", "kill", 2, true},
		{"an old batch after a clean restart", "clean", 2, false},
	} {
		l := mustOpen(t, testOptions(t, pebblevfs.NewMem(), "/orders-3"))
		followLargeBatches(t, l, 22, 0)
		if c.stop != "" {
			l = mustOpen(t, stopAs(t, l, c.stop))
			l.SetHighWatermark(21)
		}
		where, err := l.Locate(c.damaged)
		must(t, err)
		storagetest.Overwrite(t, l.dir.FS, where.File, where.Position+producerIDAt, 9)
		must(t, l.TruncateTo(21))
		if known := l.producers.Check() == nil; known != c.wantKnown || known && !reflect.DeepEqual(l.producers.All(), intact.producers.All()) {
			t.Errorf("%s: the state is known: %t, and has %d producers", c.name, known, len(l.producers.All()))
		}
	}
}

func TestCopyOfTruncatedProducerStateIsNotUsed(t *testing.T) {
	l, intact := mustOpen(t, testOptions(t, pebblevfs.NewMem(), "/a")), mustOpen(t, testOptions(t, pebblevfs.NewMem(), "/b"))
	followLargeBatches(t, l, 10, 0)
	must(t, l.TruncateTo(2))
	followLargeBatches(t, l, 10, 1)
	must(t, l.TruncateTo(9))
	followLargeBatches(t, intact, 2, 0)
	followLargeBatches(t, intact, 9, 1)
	if got, want := l.producers.All(), intact.producers.All(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
