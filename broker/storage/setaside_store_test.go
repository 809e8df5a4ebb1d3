package storage_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/broker/storage/internal/journal"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/broker/storage/setaside"
	"kvorum/broker/storage/sidecar"
	"kvorum/broker/storage/verify"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

const testNow = 1_700_000_000_000

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// logWithSegments returns a log in /logs with ten batches of two records in several segments, and its bytes.
func logWithSegments(t *testing.T, fsys vfs.FS) (*storage.Log, []byte) {
	o := storage.Options{
		Partition: kafka.TopicPartition{Topic: "orders", Partition: 3}, Dir: "/logs/orders-3", Files: storage.NewFiles(fsys, 1),
		Config: storage.NewLogConfig(config.Layers{}, nil), NowMs: testNow,
	}
	o.Config.SegmentBytes = 1000
	mustSucceed(t, errors.Join(fsys.MkdirAll(o.Dir, 0o755), vfs.SyncDir(fsys, "/")))
	l, err := storage.Open(o)
	mustSucceed(t, err)
	for range 10 {
		b := batch.NewBuilder(batch.None.Default())
		b.Add(testNow, nil, bytes.Repeat([]byte("a"), 100))
		b.Add(testNow, nil, bytes.Repeat([]byte("b"), 100))
		_, err := l.AppendFollower(b.AppendTo(nil, l.LogEnd(), 0), testNow)
		mustSucceed(t, err)
	}
	return l, storagetest.ReadAll(t, l, 1<<20)
}

func mustSetAside(t *testing.T, s *setaside.Store, l *storage.Log, from kafka.Offset, committed bool, nowMs int64) storage.SetAside {
	t.Helper()
	tail, err := l.Tail(from)
	mustSucceed(t, err)
	a, err := s.Add(tail, committed, nowMs)
	mustSucceed(t, err)
	return a
}

func loadSetAside(t *testing.T, fsys vfs.FS) *setaside.Store {
	t.Helper()
	s := setaside.NewStore(fsys)
	j, err := journal.Read(fsys, "/logs")
	ages, list := journal.Value{Journal: j, Key: sidecar.SetAsideAges}, journal.Value{Journal: j, Key: sidecar.SetAsideCopies}
	mustSucceed(t, errors.Join(err, s.Load("/logs"), s.Restore("/logs", ages, list)))
	return s
}

func TestSetAsideHoldsExactlyWhatTruncationRemoves(t *testing.T) {
	for to := range kafka.Offset(21) {
		fsys := pebblevfs.NewMem()
		l, all := logWithSegments(t, fsys)
		s := setaside.NewStore(fsys)
		a := mustSetAside(t, s, l, to, true, testNow)
		mustSucceed(t, l.TruncateTo(to))
		copied, err := s.Read(a, 0, 1<<20)
		mustSucceed(t, err)
		if !bytes.Equal(append(storagetest.ReadAll(t, l, 1<<20), copied...), all) || a.StartOffset != l.LogEnd() || a.EndOffset != 20 {
			t.Fatalf("truncation to %d: the log ends at %d, and the copy is %+v", to, l.LogEnd(), a)
		}
	}
}

func TestShortenedSegmentDoesNotPreventSettingAside(t *testing.T) {
	fsys := pebblevfs.NewMem()
	l, want := logWithSegments(t, fsys)
	size := l.Tiering().Layout().Segments[0].Size
	mustSucceed(t, l.Flush()) // The cache has space for one file, so this closes the first segment.
	mustSucceed(t, vfs.Replace(fsys, fsys.PathJoin(l.Dir(), logfile.Name(0, logfile.Log)), bytes.Clone(want[:100])))
	clear(want[100:size])
	s := setaside.NewStore(fsys)
	if got, err := s.Read(mustSetAside(t, s, l, 0, true, testNow), 0, 1<<20); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the copy does not have every remaining byte at its position: %v", err)
	}
}

func TestSetAsideIsCompleteOrAbsentAfterAPowerLoss(t *testing.T) {
	mem := pebblevfs.NewCrashableMem()
	l, all := logWithSegments(t, mem)
	crashes := 0
	check := func(unsyncedPercent int) (copies int) {
		crashes++
		image := mem.CrashClone(pebblevfs.CrashCloneCfg{UnsyncedDataPercent: unsyncedPercent, RNG: rand.New(rand.NewPCG(uint64(crashes), 1))})
		s := loadSetAside(t, image)
		for _, a := range s.List() {
			if data, err := s.Read(a, 0, 1<<20); err != nil || !bytes.Equal(data, all) {
				t.Fatalf("crash %d left an incomplete copy: %v", crashes, err)
			}
		}
		if storagetest.CountSuffix(storagetest.ListAll(t, image, "/logs"), logfile.Temporary) > 0 {
			t.Fatalf("crash %d: a temporary file remains after Load", crashes)
		}
		return len(s.List())
	}
	s := setaside.NewStore(errorfs.Wrap(mem, errorfs.InjectorFunc(func(errorfs.Op) error {
		for _, percent := range []int{0, 50, 100} {
			check(percent)
		}
		return nil
	})))
	for attempt := range int64(2) { // The second attempt follows a crash before the truncation.
		mustSetAside(t, s, l, 0, true, testNow+attempt)
		if copies := check(0); copies != 1 {
			t.Fatalf("attempt %d: %d copies are durable, want 1", attempt, copies)
		}
	}
}

func TestSetAsideLeavesNoFileOnAFullDisk(t *testing.T) {
	mem := pebblevfs.NewMem()
	l, _ := logWithSegments(t, mem)
	s := setaside.NewStore(errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWrite {
			return syscall.ENOSPC
		}
		return nil
	})))
	tail, err := l.Tail(0)
	mustSucceed(t, err)
	if _, err := s.Add(tail, true, testNow); !errors.Is(err, storage.ErrNoSpace) {
		t.Fatalf("got %v, want storage.ErrNoSpace", err)
	}
	if names := storagetest.ListAll(t, mem, "/logs"); len(names) != 1 || len(s.List()) != 0 {
		t.Fatalf("the log directory has %v", names)
	}
}

func TestOnlyCopiesThatAreNotKnownToBeCommittedExpire(t *testing.T) {
	fsys := pebblevfs.NewMem()
	l, _ := logWithSegments(t, fsys)
	s := setaside.NewStore(fsys)
	mustSetAside(t, s, l, 0, true, testNow-1)
	for i := range int64(deletion.MaxSetAsidePerPartition + 1) {
		mustSetAside(t, s, l, kafka.Offset(2*i), false, testNow+i)
	}
	for _, c := range []struct {
		age  time.Duration
		low  bool
		want int
	}{
		{time.Minute, true, 1}, {setaside.Retention - time.Minute, false, 1},
		{2 * time.Hour, true, deletion.MaxSetAsidePerPartition + 1}, {1000 * setaside.Retention, false, deletion.MaxSetAsidePerPartition + 1},
	} {
		_ = fsys.Remove("/logs/" + sidecar.Journal.Name)
		if s = loadSetAside(t, fsys); s.Age(c.age) != nil {
			t.Fatal("the ages were not saved")
		}
		expired := loadSetAside(t, fsys).Expired(func(string) bool { return c.low })
		if len(expired) != c.want || expired[len(expired)-1].CreatedMs != testNow {
			t.Errorf("%+v: expired %+v", c, expired)
		}
	}
}

func TestCorruptAgesExpireNothing(t *testing.T) {
	fsys := pebblevfs.NewMem()
	l, _ := logWithSegments(t, fsys)
	s := loadSetAside(t, fsys)
	mustSetAside(t, s, l, 0, false, testNow)
	mustSucceed(t, s.Age(setaside.Retention-time.Minute))
	path := "/logs/" + sidecar.Journal.Name
	intact, err := logfile.Read(fsys, path)
	mustSucceed(t, err)
	for bit := range 8 * len(bytes.TrimRight(intact, "\x00")) {
		flipped := bytes.Clone(intact)
		flipped[bit/8] ^= 1 << (bit % 8)
		for _, text := range [][]byte{flipped, intact[:bit/8], make([]byte, len(intact))} {
			mustSucceed(t, vfs.Replace(fsys, path, text))
			if s := loadSetAside(t, fsys); len(s.List()) != 1 || len(s.Expired(func(string) bool { return false })) > 0 {
				t.Fatalf("the copy is lost with the ages %q", text)
			}
		}
	}
}

func TestDeletedFileIsMissingUntilItReturnsOrItsCopyIsDeleted(t *testing.T) {
	for _, committed := range []bool{true, false} {
		fsys := pebblevfs.NewMem()
		l, all := logWithSegments(t, fsys)
		s := loadSetAside(t, fsys)
		wantMissing := func(when string, n int) {
			t.Helper()
			if running, restarted := s.Missing(), loadSetAside(t, fsys).Missing(); len(running) != n || len(restarted) != n {
				t.Fatalf("committed %t, %s: %d copies are missing, and %d after a restart; want %d", committed, when, len(running), len(restarted), n)
			}
		}
		a, expiring := mustSetAside(t, s, l, 0, committed, testNow), mustSetAside(t, s, l, 2, false, testNow)
		mustSucceed(t, errors.Join(s.Check(), fsys.Rename(a.Path, "/moved"), s.Check(), s.Age(2*setaside.Retention)))
		if expired := s.Expired(func(string) bool { return false }); len(expired) != 1 || s.DeleteExpired(expiring) != nil || s.Renew(a.ID) {
			t.Fatalf("the expired copies are %+v, or the missing one counts as a copy of its records", expired)
		}
		wantMissing("after a removal and an expiry", 1)
		if d, err := verify.OpenLogDir(fsys, "/logs"); err != nil {
			t.Fatal(err)
		} else if found, err := d.Files(); err != nil || len(found) != 1 || found[0].File != a.Path {
			t.Errorf("a verification finds %+v, %v", found, err)
		}
		mustSucceed(t, fsys.Rename("/moved", a.Path))
		if data, err := s.Read(a, 0, 1<<20); err != nil || !bytes.Equal(data, all) {
			t.Errorf("the returned file has other records: %v", err)
		}
		mustSucceed(t, s.Check())
		wantMissing("after the file's return", 0)
		mustSucceed(t, errors.Join(fsys.Remove(a.Path), s.Check(), s.Delete(a)))
		wantMissing("after the deletion of the copy", 0)
	}
}

// fullRows is the list of a log directory whose disk can be full.
type fullRows struct {
	journal.Value
	full bool
}

func (f *fullRows) SetRows(rows map[string]string) error {
	if f.full {
		return syscall.ENOSPC
	}
	return f.Value.SetRows(rows)
}

func TestCopyThatIsDeletedOnAFullDiskIsNotMissingLater(t *testing.T) {
	fsys := pebblevfs.NewMem()
	l, _ := logWithSegments(t, fsys)
	s, list := setaside.NewStore(fsys), &fullRows{Value: journal.Value{Journal: journal.New(fsys, "/logs"), Key: sidecar.SetAsideCopies}}
	mustSucceed(t, s.Restore("/logs", journal.Value{Journal: list.Journal}, list))
	a := mustSetAside(t, s, l, 0, true, testNow)
	if list.full = true; !errors.Is(s.Delete(a), syscall.ENOSPC) {
		t.Error("the deletion does not report the full disk")
	}
	list.full = false
	if mustSucceed(t, s.Check()); len(loadSetAside(t, fsys).Missing()) > 0 {
		t.Error("the deleted copy counts as missing")
	}
}

// hangingRows is the list of a log directory whose disk hangs.
type hangingRows struct{ entered, released chan struct{} }

func (hangingRows) Rows() []string { return nil }

func (h hangingRows) SetRows(map[string]string) error {
	h.entered <- struct{}{}
	<-h.released
	return nil
}

func TestHangingDirectoryDoesNotBlockTheCopiesOfAnother(t *testing.T) {
	fsys := pebblevfs.NewMem()
	l, _ := logWithSegments(t, fsys)
	s, hung := loadSetAside(t, fsys), hangingRows{make(chan struct{}), make(chan struct{})}
	other := mustSetAside(t, s, l, 0, true, testNow)
	mustSucceed(t, errors.Join(fsys.MkdirAll("/hung", 0o755), fsys.Link(other.Path, "/hung/"+fsys.PathBase(other.Path)), s.Load("/hung")))
	mustSucceed(t, s.Restore("/hung", journal.Value{Journal: journal.New(fsys, "/hung")}, hung))
	checked := make(chan error)
	go func() { checked <- s.Check() }()
	<-hung.entered
	mustSucceed(t, s.Delete(mustSetAside(t, s, l, 2, true, testNow)))
	close(hung.released)
	mustSucceed(t, <-checked)
}

func TestUnreadableCopyIsReportedUntilItIsRemoved(t *testing.T) {
	fsys := pebblevfs.NewMem()
	l, _ := logWithSegments(t, fsys)
	a := mustSetAside(t, setaside.NewStore(fsys), l, 0, true, testNow)
	mustSucceed(t, vfs.Replace(fsys, a.Path, make([]byte, 100)))
	s := setaside.NewStore(fsys)
	err := s.Load("/logs")
	if mustSucceed(t, s.Check()); err == nil || len(s.Unreadable()) != 1 {
		t.Fatalf("got the unreadable copies %q, %v", s.Unreadable(), err)
	}
	mustSucceed(t, fsys.Remove(a.Path))
	if mustSucceed(t, s.Check()); len(s.Unreadable()) > 0 {
		t.Error("the removed file is still reported")
	}
}

func TestCopyMadeUnderAWrongClockIsTheNewest(t *testing.T) {
	fsys := pebblevfs.NewMem()
	l, _ := logWithSegments(t, fsys)
	s := setaside.NewStore(fsys)
	for i := range int64(deletion.MaxSetAsidePerPartition) {
		mustSetAside(t, s, l, kafka.Offset(2*i+2), false, testNow+i)
	}
	if err := s.Age(time.Minute); err != nil {
		t.Fatal(err)
	}
	mustSetAside(t, s, l, 0, false, 1) // in 1970
	if expired := s.Expired(func(string) bool { return true }); len(expired) != 1 || expired[0].CreatedMs != testNow {
		t.Errorf("expired %+v, want only the first copy", expired)
	}
}

func TestRenewedCopyDoesNotExpire(t *testing.T) {
	fsys := pebblevfs.NewMem()
	l, _ := logWithSegments(t, fsys)
	s := setaside.NewStore(fsys)
	a := mustSetAside(t, s, l, 0, false, testNow)
	for _, renews := range []bool{true, false} {
		mustSucceed(t, s.Age(setaside.Retention))
		expired := s.Expired(func(string) bool { return false })
		if len(expired) != 1 || renews && !s.Renew(a.ID) {
			t.Fatalf("expired %+v, or the renewal failed", expired)
		}
		mustSucceed(t, s.DeleteExpired(expired[0]))
		if _, exists := loadSetAside(t, fsys).Find(a.ID); exists != renews || s.Renew(a.ID) != renews {
			t.Errorf("renewed: %t, but the file exists: %t", renews, exists)
		}
	}
}

func TestVerifyFindsAnyDamageToACopy(t *testing.T) {
	fsys := pebblevfs.NewMem()
	l, _ := logWithSegments(t, fsys)
	a := mustSetAside(t, setaside.NewStore(fsys), l, 0, true, testNow)
	intact, err := logfile.Read(fsys, a.Path)
	mustSucceed(t, errors.Join(err, setaside.Verify(fsys, a.Path)))
	for at := range intact {
		flipped := bytes.Clone(intact)
		flipped[at] ^= 1
		for _, text := range [][]byte{flipped, intact[:at], append(bytes.Clone(intact), 0)} {
			if mustSucceed(t, vfs.Replace(fsys, a.Path, text)); setaside.Verify(fsys, a.Path) == nil {
				t.Fatalf("damage at byte %d is not found", at)
			}
		}
	}
}
