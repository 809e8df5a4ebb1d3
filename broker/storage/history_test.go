package storage

import (
	"slices"
	"strings"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/producer"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// appendSequence appends the one-record batch of producer 7 with a sequence number and returns its offset.
func appendSequence(t *testing.T, l *Log, sequence int32) kafka.Offset {
	t.Helper()
	b := batch.NewBuilder(batch.Compression{})
	b.SetProducer(7, 0, sequence, false)
	b.Add(testNow, nil, make([]byte, 3000))
	a, err := l.AppendLeader(b.AppendTo(nil, 0, 0), 0, AppendOptions{Origin: producer.Client, NowMs: testNow})
	if err != nil {
		t.Fatalf("sequence %d: %v", sequence, err)
	}
	return a.First
}

// appendPipeline appends sequence numbers 0 to 7, each at the offset of the same number.
func appendPipeline(t *testing.T, l *Log) {
	t.Helper()
	for sequence := range int32(8) {
		appendSequence(t, l, sequence)
	}
}

func checkRetriesAreRecognized(t *testing.T, l *Log) {
	t.Helper()
	for sequence := int32(8 - producer.Retained); sequence < 8; sequence++ {
		if at := appendSequence(t, l, sequence); at != kafka.Offset(sequence) {
			t.Errorf("the retry of sequence %d got offset %d", sequence, at)
		}
	}
}

func mustSucceed(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestRetriesAreRecognizedAfterASnapshotIsLoaded(t *testing.T) {
	restart := func(t *testing.T, l *Log, o Options, whileStopped func(history string) error) *Log {
		mustSucceed(t, l.Close(), whileStopped(l.dir.At(logfile.Name(l.LogEnd(), sidecar.ProducerHistory.With("")))))
		o.Clean = true
		return mustOpen(t, o)
	}
	for name, reload := range map[string]func(*testing.T, *Log, Options) *Log{
		"clean restart": func(t *testing.T, l *Log, o Options) *Log {
			appendN(t, l, 3*historyScanEntries, 1, 5000, 0) // too far back for a scan
			return restart(t, l, o, func(string) error { return nil })
		},
		"snapshot of Apache Kafka or an earlier release": func(t *testing.T, l *Log, o Options) *Log {
			mustSucceed(t, l.Roll(testNow))
			appendN(t, l, 10, 1, 5000, 0)
			return restart(t, l, o, l.dir.FS.Remove)
		},
		"torn history file": func(t *testing.T, l *Log, o Options) *Log {
			return restart(t, l, o, func(path string) error { return vfs.Replace(l.dir.FS, path, []byte("torn")) })
		},
		"kill after a segment roll": func(t *testing.T, l *Log, o Options) *Log {
			mustSucceed(t, l.Roll(testNow), l.Flush())
			o.RecoveryPoint = l.RecoveryPoint()
			return mustOpen(t, o)
		},
		"truncation": func(t *testing.T, l *Log, _ Options) *Log {
			mustSucceed(t, l.Roll(testNow))
			appendSequence(t, l, 8)
			mustSucceed(t, l.TruncateTo(8))
			return l
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := testOptions(t, pebblevfs.NewMem(), "/orders-3")
			l := mustOpen(t, o)
			appendPipeline(t, l)
			checkRetriesAreRecognized(t, reload(t, l, o))
		})
	}
}

func TestHistoryFilesAreRemovedWithTheirSnapshots(t *testing.T) {
	o := testOptions(t, pebblevfs.NewMem(), "/orders-3")
	l := mustOpen(t, o)
	appendPipeline(t, l)
	mustSucceed(t, l.Roll(testNow), l.TruncateTo(4))
	check := func(when string) {
		if names := storagetest.ListAll(t, l.dir.FS, o.Dir); storagetest.CountSuffix(names, sidecar.ProducerHistory.With("")) > 0 {
			t.Fatalf("%s: %s", when, strings.Join(names, " "))
		}
	}
	check("after a truncation")
	mustSucceed(t, l.Close(), l.dir.FS.Remove(l.dir.At(logfile.Name(4, logfile.Snapshot))))
	l = mustOpen(t, o)
	check("after another implementation removed the snapshot")
}

// TestReplacementInheritsOnlySharedHistory replaces a log with a copy that has only the producer's last batch, at the same offset.
func TestReplacementInheritsOnlySharedHistory(t *testing.T) {
	for epoch, shared := range map[kafka.LeaderEpoch]bool{0: true, 1: false} {
		old, l := mustOpen(t, testOptions(t, vfs.Default, t.TempDir())), mustOpen(t, testOptions(t, vfs.Default, t.TempDir()))
		appendPipeline(t, old)
		b := batch.NewBuilder(batch.Compression{})
		b.SetProducer(7, 0, 7, false)
		b.Add(testNow, nil, []byte("last"))
		mustSucceed(t, l.TruncateFullyAndStartAt(7))
		_, err := l.AppendFollower(b.AppendTo(nil, 7, epoch), testNow)
		mustSucceed(t, err)
		l.Succeed(old)
		if inherited := slices.Equal(l.producers.All()[0].Batches(), old.producers.All()[0].Batches()); inherited != shared {
			t.Errorf("copy in leader epoch %d: inherited the earlier batches: %t, want %t", epoch, inherited, shared)
		}
	}
}
