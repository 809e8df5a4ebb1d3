package logdirs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/storage"
	"kvorum/broker/storage/checkpoint"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/producer"
	"kvorum/broker/storage/sidecar"
	"kvorum/broker/storage/verify"
	"kvorum/broker/storage/wal"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testtier"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// ledger is a log directory with one partition that has every kind of derived file.
type ledger struct {
	t   *testing.T
	mem *pebblevfs.MemFS
	d   *Dirs
	l   *storage.Log
	// full makes every write fail for lack of space.
	full atomic.Bool
	// wrap replaces mem in the next start, unless it is nil.
	wrap vfs.FS
	// mayLose is true if the test checks the loss of the log itself.
	mayLose bool
	// inject may fail an operation. It may be nil.
	inject func(errorfs.Op) error
	logged bytes.Buffer
	// versions has the distinct contents that each file has had, oldest first.
	versions  map[string][][]byte
	sequences map[kafka.ProducerID]int32
	starts    int64
}

// stoppedClock gives the files of all ledgers the same times.
type stoppedClock struct {
	clock.Clock
	now time.Time
}

func (c stoppedClock) Now() time.Time { return c.now }

const ledgerDir = "/a/t-0"

// newLedger writes three segments with unordered timestamps, six leader epochs, aborted transactions across segments, and an open transaction.
func newLedger(t *testing.T) *ledger {
	x := &ledger{t: t, mem: pebblevfs.NewCrashableMem(), versions: map[string][][]byte{}, sequences: map[kafka.ProducerID]int32{}}
	x.open()
	for epoch := range kafka.LeaderEpoch(6) {
		if epoch == 2 || epoch == 4 {
			mustSucceed(t, x.l.Roll(testNow))
		}
		x.produce(7, epoch)
		x.produce(8, epoch)
		x.end(7, false, epoch)
		x.produce(7, epoch)
		x.produce(8, epoch)
		x.end(8, true, epoch)
		mustSucceed(t, x.l.Deletions().AdvanceDurably(kafka.Offset(min(epoch, 3))))
		mustSucceed(t, x.d.Cleaner.setCleaned(x.d.partitions[part("t", 0)], kafka.Offset(epoch)))
		x.persist()
	}
	return x
}

func (x *ledger) open() {
	x.t.Helper()
	o := dirsOptions(x.t, errorfs.Wrap(cmp.Or(x.wrap, vfs.FS(x.mem)), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if x.full.Load() && (op.Kind == errorfs.OpFileWrite || op.Kind == errorfs.OpFileWriteAt) && strings.HasPrefix(op.Path, ledgerDir) {
			return syscall.ENOSPC
		}
		if x.inject != nil {
			return x.inject(op)
		}
		return nil
	})), "/a")
	c := defaultConfig()
	c.IndexIntervalBytes = 1
	o.Config = func(string) storage.LogConfig { return c }
	x.starts++
	o.Clock = stoppedClock{o.Clock, time.UnixMilli(testNow + 1000*x.starts)}
	o.Logger = slog.New(slog.NewTextHandler(&x.logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
	o.Lost = func(_ kafka.TopicPartition, loss storage.Loss) {
		if !x.mayLose {
			x.t.Errorf("reported a loss: %s", loss.Reason)
		}
	}
	x.d = mustOpenDirs(x.t, o)
	var err error
	x.l, err = x.d.Create(part("t", 0), topicA, c, kafka.DirectoryUnassigned)
	if err != nil {
		x.t.Fatalf("%v\n%s", err, &x.logged)
	}
}

func (x *ledger) append(data []byte, epoch kafka.LeaderEpoch) {
	_, err := x.l.AppendLeader(data, epoch, storage.AppendOptions{Origin: producer.Coordinator, NowMs: testNow})
	mustSucceed(x.t, err)
	x.l.SetHighWatermark(x.l.LogEnd())
}

func (x *ledger) produce(id kafka.ProducerID, epoch kafka.LeaderEpoch) {
	b, at := batch.NewBuilder(batch.Compression{}), int64(x.l.LogEnd())
	b.SetProducer(id, 0, x.sequences[id], true)
	x.sequences[id]++
	b.Add(testNow+at+at*7%11, []byte("key"), []byte("value"))
	x.append(b.AppendTo(nil, 0, 0), epoch)
}

func (x *ledger) end(id kafka.ProducerID, commit bool, epoch kafka.LeaderEpoch) {
	x.append(batch.AppendEndTxn(nil, 0, 0, testNow, batch.EndTxn{ProducerID: id, Commit: commit}), epoch)
}

// persist writes all files and notes their versions. The older version of a snapshot is an earlier snapshot.
func (x *ledger) persist() {
	mustSucceed(x.t, x.l.Flush())
	x.d.refreshCheckpoints(x.d.dirs[0])
	for _, path := range x.files() {
		key := versionKey(path)
		if data := x.read(path); !slices.ContainsFunc(x.versions[key], func(old []byte) bool { return bytes.Equal(old, data) }) {
			x.versions[key] = append(x.versions[key], data)
		}
	}
}

func versionKey(path string) string {
	for _, suffix := range []string{logfile.Snapshot, sidecar.ProducerHistory.With("")} {
		if strings.HasSuffix(path, suffix) {
			return suffix
		}
	}
	return path
}

func (x *ledger) files() (paths []string) {
	for _, dir := range []string{"/a", ledgerDir} {
		for _, name := range storagetest.ListAll(x.t, x.mem, dir) {
			if path := dir + "/" + name; path != ledgerDir && name != ".lock" && name != wal.DirName {
				paths = append(paths, path)
			}
		}
	}
	slices.Sort(paths)
	return paths
}

func (x *ledger) read(path string) []byte {
	data, err := logfile.Read(x.mem, path)
	mustSucceed(x.t, err)
	return data
}

func (x *ledger) remove(suffixes ...string) {
	for _, path := range x.files() {
		if slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(path, suffix) }) {
			mustSucceed(x.t, x.mem.Remove(path))
		}
	}
}

// visit leaves the marks of Apache Kafka on a stopped directory. The manifest and the journal stay.
func (x *ledger) visit() {
	for _, name := range checkpoint.OffsetFiles {
		offsets, err := checkpoint.ReadOffsets(x.mem, "/a/"+name)
		mustSucceed(x.t, err, vfs.Replace(x.mem, "/a/"+name, offsets.Append(nil)))
	}
	mustSucceed(x.t, checkpoint.WriteCleanShutdown(x.mem, "/a", 2))
}

func (x *ledger) stop() { mustSucceed(x.t, x.d.Close(1)) }

func (x *ledger) kill() { mustSucceed(x.t, x.l.Abandon(), x.d.unlock()) }

// observe returns every result that depends on a derived file.
func (x *ledger) observe() string {
	var b strings.Builder
	l := x.l
	l.SetHighWatermark(l.LogEnd())
	fmt.Fprintln(&b, l.LogStart(), l.LastStable(), l.LogEnd(), l.Epochs().Recent(), l.Producers().All(), l.Corruptions().All())
	for at := l.LogStart(); at < l.LogEnd(); at++ {
		s, aborted, err := l.ReadCommitted(at, 1<<20, min(at+3, l.LastStable()), true)
		fmt.Fprintln(&b, at, s.Base, s.Len(), aborted, err)
		s.Release()
		found, err := l.OffsetForTimestamp(testNow + 8 + int64(at))
		fmt.Fprintln(&b, found, err)
	}
	for _, s := range l.Tiering().Layout().Segments {
		lent, err := l.Tiering().LendSegment(s.Base)
		if fmt.Fprintln(&b, s.MaxTimestampMs, err); err == nil {
			fmt.Fprintf(&b, "%x %x %x %x %q\n", lent.OffsetIndex, lent.TimeIndex, lent.TransactionIndex, lent.ProducerSnapshot, lent.LeaderEpochs)
			lent.Release()
		}
	}
	return b.String()
}

func (x *ledger) want(when, want string) {
	x.t.Helper()
	got := strings.Split(x.observe(), "\n")
	for i, line := range strings.Split(want, "\n") {
		if got[i] != line {
			x.t.Fatalf("%s:\n got %s\nwant %s\n%s", when, got[i], line, &x.logged)
		}
	}
}

func (x *ledger) scrub() (err error) {
	for _, s := range x.l.Tiering().Layout().Segments {
		err = errors.Join(err, x.l.CheckDerived(s.Base))
	}
	return errors.Join(err, x.d.CheckFiles())
}

func (x *ledger) findings() []verify.Defect {
	files, err := verify.OpenLogDir(x.mem, "/a")
	mustSucceed(x.t, err)
	report, err := files.Partition(ledgerDir, math.MaxInt64)
	own, ownErr := files.Files()
	mustSucceed(x.t, err, ownErr)
	return append(report.Findings, own...)
}

// wantHealed checks that one scrub leaves nothing to rebuild.
func (x *ledger) wantHealed(want string) {
	x.t.Helper()
	mustSucceed(x.t, x.scrub())
	x.logged.Reset()
	x.stop()
	found := x.findings()
	x.open()
	x.want("after the scrub", want)
	if err := x.scrub(); err != nil || len(found) > 0 || x.logged.Len() > 0 {
		x.t.Fatalf("after the scrub: %v, findings %v, log %s", err, found, &x.logged)
	}
}

// used returns the length of a file without the zeros at the end of a manifest or a journal.
func used(data []byte) int {
	if end := bytes.LastIndex(data, []byte("\n\x00")); end > 0 && len(data)%4096 == 0 {
		return end + 1
	}
	return len(data)
}

// damages return the new content of a file that is not empty, or nil to delete it.
var damages = map[string]func(data []byte, versions [][]byte) []byte{
	"early bit":  func(data []byte, _ [][]byte) []byte { data[min(8, len(data)-1)] ^= 1; return data },
	"middle bit": func(data []byte, _ [][]byte) []byte { data[used(data)/2-1] ^= 2; return data },
	"late bit":   func(data []byte, _ [][]byte) []byte { data[used(data)-3] ^= 0x10; return data },
	"zeroed":     func(data []byte, _ [][]byte) []byte { clear(data); return data },
	"halved":     func(data []byte, _ [][]byte) []byte { return data[:used(data)/2] },
	"emptied":    func(data []byte, _ [][]byte) []byte { return data[:0] },
	"deleted":    func([]byte, [][]byte) []byte { return nil },
	"older": func(data []byte, versions [][]byte) []byte {
		for _, old := range slices.Backward(versions) {
			if !bytes.Equal(old, data) {
				return old
			}
		}
		return data
	},
}

// damage changes a file, in place if its size stays the same, and reports whether the content differs.
func (x *ledger) damage(path, kind string) bool {
	before := x.read(path)
	if len(before) == 0 && kind != "deleted" {
		return false
	}
	data := damages[kind](bytes.Clone(before), x.versions[versionKey(path)])
	switch {
	case data == nil:
		mustSucceed(x.t, x.mem.Remove(path))
	case len(data) == len(before):
		storagetest.Overwrite(x.t, x.mem, path, 0, data...)
	default:
		overwriteFile(x.t, x.mem, path, string(data))
	}
	return !bytes.Equal(data, before)
}

func TestDamagedFilesChangeNoResult(t *testing.T) {
	testtier.Sequential(t)
	testDamagedFiles(t, 5)
}

func TestEveryDamagedFileChangesNoResult(t *testing.T) {
	testtier.Soak(t)
	testDamagedFiles(t, 1)
}

// testDamagedFiles damages every file other than a segment in every way, in every state of the broker. It runs one in oneIn of those cases.
func testDamagedFiles(t *testing.T, oneIn uint32) {
	t.Parallel()
	// A truncation and an append build on the indexes and the snapshots.
	diverge := func(x *ledger) {
		mustSucceed(x.t, x.l.TruncateTo(22))
		x.end(8, false, 9)
	}
	intact := newLedger(t)
	want := intact.observe()
	diverge(intact)
	wantDiverged := intact.observe()
	for state, step := range map[string]struct{ before, after func(*ledger) }{
		"running":           {func(*ledger) {}, func(*ledger) {}},
		"running, not read": {func(x *ledger) { x.stop(); x.open() }, func(*ledger) {}},
		"before shutdown":   {func(*ledger) {}, func(x *ledger) { x.stop(); x.open() }},
		"stopped":           {(*ledger).stop, (*ledger).open},
		"killed":            {(*ledger).kill, (*ledger).open},
	} {
		sample := newLedger(t)
		step.before(sample)
		for _, path := range slices.DeleteFunc(sample.files(), func(path string) bool { return strings.HasSuffix(path, logfile.Log) }) {
			for kind := range damages {
				if crc32.ChecksumIEEE([]byte(state+path+kind))%oneIn != 0 {
					continue
				}
				t.Run(state+path+"/"+kind, func(t *testing.T) {
					damaged := func() *ledger {
						x := newLedger(t)
						step.before(x)
						if x.damage(path, kind) && state == "stopped" && mustBeReported(path, kind) && len(x.findings()) == 0 {
							t.Error("the offline verification found nothing")
						}
						step.after(x)
						return x
					}
					x := damaged()
					x.want("after the damage", want)
					x.wantHealed(want)
					x = damaged()
					diverge(x)
					x.want("after a truncation", wantDiverged)
				})
			}
		}
	}
}

// mustBeReported is false for damage that looks like a file that a healthy directory may lack.
func mustBeReported(path, kind string) bool {
	absent := kind == "deleted" || kind == "emptied"
	if strings.HasSuffix(path, "offset-checkpoint") || strings.HasSuffix(path, "36"+logfile.Snapshot) {
		return !absent
	}
	if strings.HasSuffix(path, sidecar.Journal.Name) {
		return kind != "older"
	}
	if strings.HasSuffix(path, sidecar.Manifest.Name) { // The last edits of a shutdown are hints, so their loss looks like a torn write.
		return kind != "older" && kind != "late bit"
	}
	return strings.HasPrefix(path, ledgerDir) && !strings.HasSuffix(path, sidecar.ProducerHistory.With(""))
}

func TestRemovalOfManyFiles(t *testing.T) {
	want := newLedger(t).observe()
	for _, suffixes := range [][]string{{"index"}, {".snapshot"}, {"index", ".snapshot", "checkpoint"}, {"index", ".snapshot", sidecar.Manifest.Name}} {
		for _, full := range []bool{false, true} {
			t.Run(fmt.Sprint(suffixes, " full disk ", full), func(t *testing.T) {
				x := newLedger(t)
				x.stop()
				x.remove(suffixes...)
				x.full.Store(full)
				x.open()
				if x.l.HighWatermark() != x.l.LogEnd() {
					t.Errorf("the high watermark is %d, want %d", x.l.HighWatermark(), x.l.LogEnd())
				}
				x.want("after the removal", want)
				x.full.Store(false)
				x.wantHealed(want)
			})
		}
	}
}

func TestScrubVerifiesInheritedIndexes(t *testing.T) {
	want := newLedger(t).observe()
	for _, suffix := range []string{"", logfile.Index, logfile.TimeIndex, logfile.TxnIndex} {
		for kind := range damages {
			t.Run(suffix+"/"+kind, func(t *testing.T) {
				x := newLedger(t)
				x.stop()
				if x.visit(); suffix != "" {
					x.damage(ledgerDir+"/"+logfile.Name(12, suffix), kind)
				}
				x.open()
				if mustSucceed(t, x.scrub()); suffix == "" && x.logged.Len() > 0 {
					t.Errorf("false alarm: %s", &x.logged)
				}
				x.wantHealed(want)
			})
		}
	}
}

// TestOlderCheckpointsDoNotApplyToANamesake would otherwise hide the first records of the new topic, and exclude their keys from compaction.
func TestOlderCheckpointsDoNotApplyToANamesake(t *testing.T) {
	x := newLedger(t)
	start, cleaned := x.read("/a/"+checkpoint.LogStart), x.read("/a/"+checkpoint.Cleaner)
	mustSucceed(t, x.d.Delete(part("t", 0)))
	appendN(t, mustCreate(t, x.d, part("t", 0)), 10, 1, 10, 0)
	x.stop()
	overwriteFile(t, x.mem, "/a/"+checkpoint.LogStart, string(start))
	overwriteFile(t, x.mem, "/a/"+checkpoint.Cleaner, string(cleaned))
	x.open()
	if at := x.d.Cleaner.cleaned(x.d.partitions[part("t", 0)]); x.l.LogStart() != 0 || at != kafka.NoOffset {
		t.Errorf("the new log starts at offset %d and counts as compacted up to offset %d", x.l.LogStart(), at)
	}
}

// repair repairs a segment from the content of an intact copy.
func (x *ledger) repair(base kafka.Offset, intact []byte) {
	r, err := x.l.Corruptions().BeginRepair(x.t.Context(), base, testNow)
	mustSucceed(x.t, err)
	defer r.Close()
	for _, p := range r.Patches {
		for v := range batch.AllValidated(intact) {
			if p.Next <= v.BaseOffset() && v.BaseOffset() < p.To {
				mustSucceed(x.t, p.Append(v))
			}
		}
		p.Next = p.To
	}
	mustSucceed(x.t, r.Commit(x.t.Context(), 0, testNow))
}

func (x *ledger) compact() {
	c := x.l.Config()
	c.Compact, c.SegmentBytes = true, 1000
	x.l.SetConfig(c)
	r, err := x.l.DirtyRange(kafka.NoOffset, testNow)
	mustSucceed(x.t, err)
	_, _, err = x.l.Compact(x.t.Context(), r, storage.CleanerOptions{KeyMemory: 1 << 16}, func(context.Context, int) error { return nil }, testNow)
	mustSucceed(x.t, err)
}

func TestRebuildWaitsForTheRepairOfItsBatches(t *testing.T) {
	x, path := newLedger(t), ledgerDir+"/"+logfile.Name(12, logfile.Log)
	want, intact := x.observe(), x.read(path)
	x.stop()
	x.remove("24"+logfile.TxnIndex, "24"+logfile.Snapshot)
	storagetest.Overwrite(t, x.mem, path, 50, 9) // the producer ID
	x.open()
	if aborted, err := x.l.AbortedTransactions(24, 36); err == nil || x.l.Corruptions().First() == nil || x.scrub() == nil {
		t.Fatalf("derived %v, %v from a corrupt batch; corruption: %v", aborted, err, x.l.Corruptions().First())
	}
	x.repair(12, intact)
	x.want("after the repair", want)
	x.wantHealed(want)
}

func TestOlderSegmentIsRepaired(t *testing.T) {
	path := ledgerDir + "/" + logfile.Name(12, logfile.Log)
	for _, c := range []struct {
		name               string
		compacted, running bool
		from               kafka.Offset
	}{{"cut at a batch", false, false, 18}, {"before compaction", true, false, 12}, {"before compaction, running", true, true, 12}} {
		t.Run(c.name, func(t *testing.T) {
			x := newLedger(t)
			if c.compacted {
				x.compact()
			}
			want, intact := x.observe(), x.read(path)
			if c.running {
				x.stop()
				x.open()
				x.damage(path, "older")
				mustSucceed(t, x.l.CheckDerived(12))
			} else {
				x.stop()
				x.damage(path, "older")
				x.remove(logfile.Index)
				x.open()
				x.stop() // The evidence must survive a restart.
				x.open()
			}
			if found := x.l.Corruptions().All(); len(found) != 1 || found[0].From != c.from || found[0].To != 24 {
				t.Fatalf("got %v, want offsets %d to 24", found, c.from)
			}
			x.repair(12, intact)
			x.wantHealed(want)
		})
	}
}
