package storage

import (
	"bytes"
	"errors"
	"io"
	"net"
	"testing"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/broker/deletion"
	"kvorum/broker/storage/internal/storagetest"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// testNow is the broker's clock in tests, in milliseconds.
const testNow = 1_700_000_000_000

// testOptions returns the options for a log in dir with the default config.
func testOptions(t testing.TB, fsys vfs.FS, dir string) Options {
	t.Helper()
	if err := fsys.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return Options{
		Partition: kafka.TopicPartition{Topic: "orders", Partition: 3}, Dir: dir,
		Files:  NewFiles(fsys, 8),
		Config: defaultConfig(), ProducerExpirationMs: 86_400_000, NowMs: testNow,
	}
}

// defaultConfig returns the defaults of a topic that is not flushed, so that a test controls what is durable.
func defaultConfig() LogConfig {
	return NewLogConfig(config.Layers{}, map[string]string{config.FlushBeforeAck: "false"})
}

func mustOpen(t testing.TB, o Options) *Log {
	t.Helper()
	l, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// appendN appends batches and returns the bytes that the log should store for them.
func appendN(t testing.TB, l *Log, batches, perBatch, size int, epoch kafka.LeaderEpoch) []byte {
	t.Helper()
	var all []byte
	for i := range batches {
		data := storagetest.Records(perBatch, size, testNow+int64(i))
		want := l.LogEnd()
		a, err := l.AppendLeader(data, epoch, AppendOptions{NowMs: testNow})
		if err != nil {
			t.Fatal(err)
		}
		if a.First != want || a.Last != want+kafka.Offset(perBatch)-1 {
			t.Fatalf("appended offsets %d to %d, want first offset %d", a.First, a.Last, want)
		}
		all = append(all, data...)
	}
	return all
}

// applyRetention runs one retention check in which a controller confirms the config, and returns the files to delete.
func applyRetention(l *Log, nowMs int64) ([]string, error) {
	paths, err := l.DeleteOldSegments(nowMs)
	if err != nil {
		return paths, err
	}
	x, ok, err := l.SelectExpired(nowMs)
	if !ok {
		return paths, err
	}
	expired, err := l.Expire(x, confirmedAt(nowMs))
	return append(paths, expired...), err
}

func confirmedAt(nowMs int64) deletion.Permit { return deletion.Permit{NowMs: nowMs, Confirmed: true} }

// removeOld applies retention and deletes the files, as the background tasks of package logdirs do.
func removeOld(l *Log) error {
	paths, err := applyRetention(l, testNow)
	for _, path := range paths {
		err = errors.Join(err, l.dir.FS.Remove(path))
	}
	return err
}

func TestAppendReadReopen(t *testing.T) {
	o := testOptions(t, vfs.Default, t.TempDir())
	l := mustOpen(t, o)
	want := appendN(t, l, 20, 5, 1000, 0)
	for _, maxBytes := range []int{1, 6000, 20_000, 1 << 20} {
		if got := storagetest.ReadAll(t, l, maxBytes); !bytes.Equal(got, want) {
			t.Fatalf("maxBytes %d: read %d bytes, want %d", maxBytes, len(got), len(want))
		}
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if open := o.Files.Open(); open != 0 {
		t.Fatalf("%d files are open after Close", open)
	}
	for _, clean := range []bool{true, false} {
		o.Clean = clean
		l = mustOpen(t, o)
		want = append(want, appendN(t, l, 3, 2, 3000, 7)...)
		if got := storagetest.ReadAll(t, l, 30_000); !bytes.Equal(got, want) {
			t.Fatalf("clean %v: read %d bytes, appended %d", clean, len(got), len(want))
		}
		if end := l.LogEnd(); l.epochs.Latest() != 7 || end < 106 {
			t.Fatalf("clean %v: epoch %d, end %d", clean, l.epochs.Latest(), end)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestReadBounds(t *testing.T) {
	l := mustOpen(t, testOptions(t, vfs.Default, t.TempDir()))
	defer l.Close()
	data := appendN(t, l, 10, 10, 500, 0) // batches at 0, 10, ... 90
	size := len(data) / 10
	for _, tc := range []struct {
		name     string
		from     kafka.Offset
		maxBytes int
		upTo     kafka.Offset
		minOne   bool
		batches  int
		base     kafka.Offset
		code     errcode.Code
	}{
		{name: "all", from: 0, maxBytes: 1 << 20, upTo: 100, batches: 10},
		{name: "inside a batch", from: 25, maxBytes: 1 << 20, upTo: 100, batches: 8, base: 20},
		{name: "the end", from: 100, maxBytes: 1 << 20, upTo: 100},
		{name: "after the end", from: 101, maxBytes: 1 << 20, upTo: 100, code: errcode.OffsetOutOfRange},
		{name: "before the start", from: -1, maxBytes: 1 << 20, upTo: 100, code: errcode.OffsetOutOfRange},
		{name: "up to the start of a batch", from: 0, maxBytes: 1 << 20, upTo: 30, batches: 3},
		{name: "up to the middle of a batch", from: 0, maxBytes: 1 << 20, upTo: 31, batches: 4},
		{name: "beyond the high watermark", from: 40, maxBytes: 1 << 20, upTo: 40},
		{name: "too few bytes", from: 0, maxBytes: size - 1, upTo: 100},
		{name: "too few bytes with minOne", from: 0, maxBytes: size - 1, upTo: 100, minOne: true, batches: 1},
		{name: "zero bytes with minOne", from: 55, maxBytes: 0, upTo: 100, minOne: true, batches: 1, base: 50},
		{name: "two and a half", from: 0, maxBytes: size*5/2 + 1, upTo: 100, batches: 2},
		{name: "exactly two", from: 10, maxBytes: size * 2, upTo: 100, batches: 2, base: 10},
		{name: "two of three", from: 10, maxBytes: size * 2, upTo: 40, batches: 2, base: 10},
	} {
		s, err := l.Read(tc.from, tc.maxBytes, tc.upTo, tc.minOne)
		if errcode.CodeOf(err) != tc.code {
			t.Fatalf("%s: %v", tc.name, err)
		}
		if s.Len() != tc.batches*size || (tc.batches > 0 && s.Base != tc.base) {
			t.Errorf("%s: %d bytes from %d, want %d batches of %d from %d", tc.name, s.Len(), s.Base, tc.batches, size, tc.base)
		}
		s.Release()
	}
}

func TestRollsBySize(t *testing.T) {
	o := testOptions(t, vfs.Default, t.TempDir())
	o.Config.SegmentBytes = 10_000
	l := mustOpen(t, o)
	want := appendN(t, l, 12, 3, 1000, 0)
	if n := len(*l.segments.Load()); n < 4 {
		t.Fatalf("%d segments", n)
	}
	if got := storagetest.ReadAll(t, l, 1<<20); !bytes.Equal(got, want) {
		t.Fatalf("read %d bytes, appended %d", len(got), len(want))
	}
	if _, err := l.AppendLeader(storagetest.Records(20, 1000, testNow), 0, AppendOptions{NowMs: testNow}); errcode.CodeOf(err) !=
		errcode.RecordListTooLarge {
		t.Fatal(err)
	}
	// The leader may have larger batches that it accepted before segment.bytes was lowered.
	large := storagetest.Records(20, 1000, testNow)
	batch.Restamp(batch.View(large), l.LogEnd(), 0)
	if _, err := l.AppendFollower(large, testNow); err != nil {
		t.Fatal(err)
	}
	want = append(want, large...)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l = mustOpen(t, o)
	defer l.Close()
	if got := storagetest.ReadAll(t, l, 1<<20); !bytes.Equal(got, want) {
		t.Fatalf("read %d bytes after opening, appended %d", len(got), len(want))
	}
}

func TestSendsToConnections(t *testing.T) {
	l := mustOpen(t, testOptions(t, vfs.Default, t.TempDir()))
	want := appendN(t, l, 40, 10, 10_000, 0)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	received := make(chan []byte)
	go func() {
		conn, err := listener.Accept()
		if err != nil {
			close(received)
			return
		}
		defer conn.Close()
		data, _ := io.ReadAll(conn)
		received <- data
	}()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	s, err := l.Read(0, 1<<30, l.LogEnd(), true)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil { // The slice keeps its file open.
		t.Fatal(err)
	}
	if n, err := s.WriteTo(conn); err != nil || n != int64(len(want)) {
		t.Fatalf("sent %d of %d bytes: %v", n, len(want), err)
	}
	var copied bytes.Buffer
	if n, err := s.WriteTo(&copied); err != nil || n != int64(len(want)) {
		t.Fatalf("copied %d of %d bytes: %v", n, len(want), err)
	}
	s.Release()
	conn.Close()
	if got := <-received; !bytes.Equal(got, want) || !bytes.Equal(copied.Bytes(), want) {
		t.Fatalf("received %d, copied %d of %d bytes", len(got), copied.Len(), len(want))
	}
	if open := l.dir.files.Open(); open != 0 {
		t.Fatalf("%d files are open", open)
	}
}

// TestFlushMessages checks that with flush.messages=1, a batch and the log's directory are durable when the append returns, on both the leader and a
// follower.
func TestFlushMessages(t *testing.T) {
	for name, add := range map[string]func(*Log, []byte) error{
		"leader": func(l *Log, data []byte) error {
			_, err := l.AppendLeader(data, 0, AppendOptions{NowMs: testNow})
			return err
		},
		"follower": func(l *Log, data []byte) error {
			v, _, err := batch.Next(data)
			if err != nil {
				return err
			}
			batch.Restamp(v, l.LogEnd(), 0)
			_, err = l.AppendFollower(data, testNow)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			mem := pebblevfs.NewCrashableMem()
			o := testOptions(t, mem, "/log")
			o.Config.FlushMessages = 1
			ownerOf(&o).syncParent = func() error { return vfs.SyncDir(mem, "/") }
			l := mustOpen(t, o)
			for i := range 3 {
				if err := add(l, storagetest.Records(2, 100, testNow)); err != nil {
					t.Fatal(err)
				}
				after := testOptions(t, mem.CrashClone(pebblevfs.CrashCloneCfg{}), "/log")
				if end := mustOpen(t, after).LogEnd(); end != kafka.Offset(2*i+2) {
					t.Errorf("power loss after batch %d: got %d records, want %d", i, end, 2*i+2)
				}
			}
		})
	}
}

// TestDuplicateHasOriginalTimestamp checks that a duplicate batch returns the timestamp of the original append. With CreateTime, that is the largest
// record timestamp (UnifiedLog.append).
func TestDuplicateHasOriginalTimestamp(t *testing.T) {
	for name, c := range map[string]struct {
		logTime     bool
		first, then int64
	}{
		"LogAppendTime": {true, testNow + 100, testNow + 100},
		"CreateTime":    {false, -1, testNow + 1},
	} {
		o := testOptions(t, pebblevfs.NewMem(), "/orders-3")
		o.Config.LogAppendTime = c.logTime
		l := mustOpen(t, o)
		for i, want := range []int64{c.first, c.then} {
			b := plainBuilder()
			b.SetProducer(7, 0, 0, false)
			b.Add(testNow+1, nil, []byte("v"))
			b.Add(testNow, nil, []byte("w"))
			a, err := l.AppendLeader(b.AppendTo(nil, 0, 0), 0, AppendOptions{NowMs: testNow + 100 + int64(i)})
			if err != nil || a.Duplicate != (i == 1) || a.LogAppendTimeMs != want {
				t.Errorf("%s, attempt %d: got %+v, %v; want timestamp %d", name, i, a, err, want)
			}
		}
	}
}
