package logdirs

import (
	"bytes"
	"fmt"
	"strings"
	"syscall"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/deletion"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/sidecar"
	"kvorum/internal/kafka"
	"kvorum/protocol/batch"
)

// These tests combine a damaged file with a second fault.

func segmentPath(base kafka.Offset) string { return ledgerDir + "/" + logfile.Name(base, logfile.Log) }

// killsDuring runs f, and returns a ledger for a kill before each of its changes to a file.
func (x *ledger) killsDuring(f func()) (all []*ledger) {
	x.inject = func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			image := pebblevfs.NewMem()
			_, err := pebblevfs.Clone(x.mem, image, "/a", "/a")
			mustSucceed(x.t, err)
			all = append(all, &ledger{t: x.t, mem: image, starts: x.starts})
		}
		return nil
	}
	f()
	x.inject = nil
	return all
}

func TestKillDuringTheRebuildOfAnInheritedLog(t *testing.T) {
	x := newLedger(t)
	want := x.observe()
	x.stop()
	x.visit()
	x.remove("index")
	for i, killed := range x.killsDuring(x.open) {
		killed.open()
		killed.want(fmt.Sprint("after kill ", i), want)
	}
}

func TestKillDuringTheRepairOfAnOlderSegment(t *testing.T) {
	x := newLedger(t)
	x.compact()
	x.stop()
	intact := x.read(segmentPath(12))
	x.damage(segmentPath(12), "older")
	x.open()
	for i, killed := range x.killsDuring(func() { x.repair(12, intact) }) {
		if killed.open(); killed.l.Corruptions().First() == nil && !bytes.Equal(killed.read(segmentPath(12)), intact) {
			t.Fatalf("the older segment is trusted after kill %d", i)
		}
	}
}

func TestZeroedManifestIsNoUpgrade(t *testing.T) {
	x := newLedger(t)
	want := x.observe()
	x.stop()
	x.damage(ledgerDir+"/"+sidecar.Manifest.Name, "zeroed")
	x.remove(logfile.TxnIndex)
	x.open()
	x.want("after the damage", want)
}

func TestManifestOfAnotherTopicIsIgnored(t *testing.T) {
	x, other := newLedger(t), kafka.TopicID([]byte("an unrelated ID."))
	x.stop()
	overwriteFile(t, x.mem, ledgerDir+"/"+checkpoint.PartitionMetadata, string(checkpoint.AppendTopicID(nil, other)))
	if got := mustGet(t, mustOpenDirs(t, dirsOptions(t, x.mem, "/a")), part("t", 0)).TopicID(); got != other {
		t.Errorf("got topic ID %s, want %s", got, other)
	}
}

func TestInheritedTransactionIndexIsAudited(t *testing.T) {
	for name, use := range map[string]func(*ledger){
		"compaction": (*ledger).compact,
		"upload":     func(x *ledger) { x.observe() },
		"scrub after a rebuild of the other indexes": func(x *ledger) {
			x.stop()
			x.remove(logfile.Index)
			x.open()
			mustSucceed(x.t, x.scrub())
		},
	} {
		intact, x := newLedger(t), newLedger(t)
		x.stop()
		x.visit()
		x.remove("12" + logfile.TxnIndex)
		x.open()
		use(intact)
		use(x)
		x.want(name, intact.observe())
	}
}

func TestBadSectorInADerivedFile(t *testing.T) {
	for _, suffix := range []string{
		sidecar.Manifest.Name, logfile.Index, logfile.TimeIndex, logfile.TxnIndex, logfile.Snapshot, sidecar.ProducerHistory.With(""), "checkpoint",
	} {
		x, rewritten := newLedger(t), map[string]bool{}
		want := x.observe()
		x.stop()
		x.inject = func(op errorfs.Op) error {
			path := strings.TrimSuffix(op.Path, logfile.Temporary)
			rewritten[path] = rewritten[path] || op.Kind == errorfs.OpFileWrite || op.Kind == errorfs.OpFileWriteAt
			if (op.Kind == errorfs.OpFileRead || op.Kind == errorfs.OpFileReadAt) && strings.HasSuffix(path, suffix) && !rewritten[path] {
				rewritten[path] = suffix == logfile.Index || suffix == logfile.TimeIndex // This file system reads a file to truncate it.
				return syscall.EIO
			}
			return nil
		}
		x.open()
		x.want(suffix, want)
	}
}

func TestMissingBatchCondemnsOnlyItsOffsets(t *testing.T) {
	x := newLedger(t)
	mustSucceed(t, x.d.Cleaner.setCleaned(x.d.partitions[part("t", 0)], 0))
	x.stop()
	var rest []byte
	for v := range batch.AllValidated(x.read(segmentPath(12))) {
		if v.BaseOffset() != 15 {
			rest = append(rest, v...)
		}
	}
	overwriteFile(t, x.mem, segmentPath(12), string(rest))
	x.remove("index")
	x.open()
	if found := x.l.Corruptions().All(); len(found) != 1 || found[0].From != 15 || found[0].To != 16 {
		t.Errorf("got %v, want only offset 15", found)
	}
}

func TestShorteningLeavesNoTransactionOpen(t *testing.T) {
	x := newLedger(t)
	mustSucceed(t, x.l.Roll(testNow))
	x.end(7, true, 5)
	appendN(t, x.l, 3, 1, 600_000, 5)
	appendN(t, x.l, 1, 1, 10, 5)
	x.l.SetHighWatermark(x.l.LogEnd())
	mustSucceed(t, x.l.Roll(testNow), x.l.Deletions().AdvanceDurably(40))
	_, err := x.l.DeleteOldSegments(testNow)
	excess, ok := x.l.FindExcess(testNow)
	if err != nil || !ok {
		t.Fatal("found nothing to shorten", err)
	}
	excess, err = x.l.PrepareShorten(excess, deletion.Permit{NowMs: testNow})
	mustSucceed(t, err, x.l.Flush())
	_, err = x.l.Shorten(t.Context(), excess, testNow)
	mustSucceed(t, err)
	x.stop()
	x.remove("41" + logfile.Snapshot)
	if x.open(); len(x.l.Producers().Open()) > 0 {
		t.Errorf("got open transactions %v", x.l.Producers().Open())
	}
}

func TestRecoveryDerivesNothingFromACorruptBatch(t *testing.T) {
	for base, lost := range map[kafka.Offset][]string{24: nil, 12: {checkpoint.RecoveryPoint, checkpoint.HighWatermark}} {
		x := newLedger(t)
		intact := x.read(segmentPath(base))
		describe := func() string {
			x.l.SetHighWatermark(x.l.LogEnd())
			aborted, err := x.l.AbortedTransactions(0, 36)
			return fmt.Sprint(x.l.LogEnd(), x.l.LastStable(), aborted, err)
		}
		want := describe()
		x.kill()
		x.remove(lost...)
		storagetest.Overwrite(t, x.mem, segmentPath(base), 50, 9) // the producer ID
		x.open()
		if x.repair(base, intact); describe() != want {
			t.Errorf("segment %d: got %s, want %s", base, describe(), want)
		}
	}
}

func TestRebuildsAreCounted(t *testing.T) {
	x := newLedger(t)
	want := func(n int64) {
		t.Helper()
		if mustSucceed(t, x.scrub()); x.d.Rebuilds() != n {
			t.Errorf("got %d rebuilds, want %d", x.d.Rebuilds(), n)
		}
	}
	want(0)
	x.stop()
	x.remove("12" + logfile.Index)
	x.open()
	want(1)
	x.damage("/a/"+checkpoint.RecoveryPoint, "zeroed")
	want(2)
}

func TestLookupDoesNotSkipASegmentThatContradictsTheManifest(t *testing.T) {
	x := newLedger(t)
	x.compact()
	x.stop()
	x.damage(segmentPath(12), "older")
	x.open()
	if got, err := x.l.OffsetForTimestamp(2 * testNow); err == nil {
		t.Errorf("got %+v, want an error until the repair", got)
	}
}
