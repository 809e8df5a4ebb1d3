package logdirs

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/storage"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// TestCorruptTailAcrossRestarts checks that a log with a corrupt batch near its end opens after a clean shutdown. It must keep its log end offset and
// its readable records, and accept new records that also survive a crash.
func TestCorruptTailAcrossRestarts(t *testing.T) {
	for name, change := range map[string]struct {
		within int64
		bytes  []byte
	}{
		"length beyond the file": {8, []byte{0x77, 0x35, 0x94, 0x00}},
		"negative length":        {8, []byte{0xff, 0xff, 0xff, 0xff}},
		"old magic byte":         {16, []byte{1}},
		"unknown magic byte":     {16, []byte{9}},
	} {
		t.Run(name, func(t *testing.T) {
			mem := pebblevfs.NewMem()
			d := mustOpenDirs(t, dirsOptions(t, mem, "/a"))
			l := mustCreate(t, d, part("t", 0))
			size := int64(len(appendN(t, l, 1, 1, 100, 0)))
			appendN(t, l, 5, 1, 100, 0)
			if err := d.Close(1); err != nil {
				t.Fatal(err)
			}
			storagetest.Overwrite(t, mem, "/a/t-0/00000000000000000000.log", 3*size+change.within, change.bytes...)
			end := kafka.Offset(6)
			for _, stop := range []func() error{
				func() error { return d.unlock() }, // Simulate a kill before any checkpoint is written.
				func() error { return d.Close(1) },
				func() error { return d.unlock() },
				func() error { return d.Close(1) },
			} {
				d = mustOpenDirs(t, dirsOptions(t, mem, "/a"))
				l, err := d.Get(part("t", 0))
				if err != nil || l.LogEnd() != end {
					t.Fatalf("log end offset: got %d, %v; want %d", l.LogEnd(), err, end)
				}
				if where := l.Corruptions().First(); end == 6 && (where == nil || where.From != 3) {
					t.Errorf("got corruption %+v, want it at offset 3", where)
				}
				s, err := l.Read(0, 1<<20, end, true)
				if err != nil || s.Len() < int(3*size) {
					t.Errorf("read before the corruption: got %d bytes, %v; want %d", s.Len(), err, 3*size)
				}
				s.Release()
				if _, err := l.Read(3, 1<<20, end, true); errcode.CodeOf(err) != errcode.CorruptMessage {
					t.Errorf("read of the corrupt batch: unexpected result %v", err)
				}
				data := storagetest.Records(1, 100, testNow)
				a, err := l.AppendLeader(data, 0, storage.AppendOptions{NowMs: testNow})
				if err != nil || a.First != end {
					t.Fatalf("append: got offset %d, %v; want %d", a.First, err, end)
				}
				wantReadable(t, l, a, len(data))
				end++
				if err := errors.Join(l.Flush(), stop()); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func TestOldDamageInTheActiveSegmentIsNotATornWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions, batches = 3, 20
		mem := pebblevfs.NewCrashableMem()
		d := mustOpenDirs(t, dirsOptions(t, mem, "/a"))
		stop := runDirs(d)
		for p := range partitions {
			appendN(t, mustCreate(t, d, part("t", p)), batches, 1, 1000, 0)
		}
		time.Sleep(10 * time.Minute)
		stop()
		crashed := mem.CrashClone(pebblevfs.CrashCloneCfg{})
		mustSucceed(t, d.Close(1))
		for p := range partitions {
			storagetest.Overwrite(t, crashed, "/a/"+part("t", p).String()+"/00000000000000000000.log", 4096, make([]byte, 4096)...)
		}
		d = mustOpenDirs(t, dirsOptions(t, crashed, "/a"))
		for p := range partitions {
			if l := mustGet(t, d, part("t", p)); l.LogEnd() != batches || l.Corruptions().First() == nil {
				t.Errorf("partition %d: got log end offset %d and corruption %v, want %d and a range to repair", p, l.LogEnd(), l.Corruptions().First(), batches)
			}
		}
		mustSucceed(t, d.Close(1))
	})
}
