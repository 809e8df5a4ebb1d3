package storage

import (
	"bytes"
	"fmt"
	"net"
	"testing"
	"time"

	"kvorum/internal/vfs"
	"kvorum/protocol/batch"
)

// benchBatch returns a batch of about size bytes that consists of 1 KiB records.
func benchBatch(size int) []byte {
	b := batch.NewBuilder(batch.Compression{})
	value := bytes.Repeat([]byte{'v'}, 1024)
	for n := range max(size/1040, 1) {
		b.Add(testNow+int64(n), nil, value)
	}
	return b.AppendTo(nil, 0, 0)
}

// unstamp resets the offset and the epoch of a batch to the values that a client sends.
func unstamp(data []byte) {
	v, _, err := batch.Next(data)
	if err != nil {
		panic(err)
	}
	batch.Restamp(v, 0, -1)
}

func BenchmarkAppendLeader(b *testing.B) {
	for _, kib := range []int{1, 16, 64, 1024} {
		b.Run(fmt.Sprintf("%dKiB", kib), func(b *testing.B) {
			o := testOptions(b, vfs.Default, b.TempDir())
			o.Config.SegmentBytes, o.Config.MaxMessageBytes = 256<<20, 2<<20
			l := mustOpen(b, o)
			defer l.Close()
			data := benchBatch(kib << 10)
			b.SetBytes(int64(len(data)))
			b.ReportAllocs()
			for b.Loop() {
				unstamp(data)
				if _, err := l.AppendLeader(data, 0, AppendOptions{NowMs: testNow}); err != nil {
					b.Fatal(err)
				}
				if l.Size() > 1<<30 { // Limit the disk usage.
					b.StopTimer()
					l.SetHighWatermark(l.LogEnd())
					if _, err := l.deletions.DeleteRecordsTo(l.LogEnd()); err != nil {
						b.Fatal(err)
					}
					if err := removeOld(l); err != nil {
						b.Fatal(err)
					}
					b.StartTimer()
				}
			}
		})
	}
}

// BenchmarkRead locates 1 MiB at a time in a log of 64 KiB batches, without copying the bytes.
func BenchmarkRead(b *testing.B) {
	o := testOptions(b, vfs.Default, b.TempDir())
	l := mustOpen(b, o)
	defer l.Close()
	data := benchBatch(64 << 10)
	for range 512 {
		unstamp(data)
		if _, err := l.AppendLeader(data, 0, AppendOptions{NowMs: testNow}); err != nil {
			b.Fatal(err)
		}
	}
	per := l.LogEnd() / 512
	b.SetBytes(1 << 20)
	b.ReportAllocs()
	at := l.LogStart()
	for b.Loop() {
		s, err := l.Read(at, 1<<20, l.LogEnd(), true)
		if err != nil || s.Len() == 0 {
			b.Fatal(err)
		}
		s.Release()
		if at += 15 * per; at >= l.LogEnd()-20*per {
			at = 0
		}
	}
}

// BenchmarkReadNewest reads a small batch that was just appended, like a consumer that is caught up.
func BenchmarkReadNewest(b *testing.B) {
	l := mustOpen(b, testOptions(b, vfs.Default, b.TempDir()))
	defer l.Close()
	data := benchBatch(200)
	for range 1000 {
		unstamp(data)
		if _, err := l.AppendLeader(data, 0, AppendOptions{NowMs: testNow}); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportAllocs()
	for b.Loop() {
		s, err := l.Read(l.LogEnd()-1, 1<<20, l.LogEnd(), true)
		if err != nil || s.Len() == 0 {
			b.Fatal(err)
		}
		s.Release()
	}
}

// BenchmarkSend sends 1 MiB slices over a loopback connection. A follower gets sendfile only during the first 10 seconds.
func BenchmarkSend(b *testing.B) {
	b.Run("consumer", func(b *testing.B) { benchmarkSend(b, false) })
	b.Run("follower", func(b *testing.B) { benchmarkSend(b, true) })
}

func benchmarkSend(b *testing.B, rechecked bool) {
	l := mustOpen(b, testOptions(b, vfs.Default, b.TempDir()))
	defer l.Close()
	data := benchBatch(64 << 10)
	for range 64 {
		unstamp(data)
		if _, err := l.AppendLeader(data, 0, AppendOptions{NowMs: time.Now().UnixMilli()}); err != nil {
			b.Fatal(err)
		}
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer listener.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		sink := make([]byte, 1<<20)
		for {
			if _, err := conn.Read(sink); err != nil {
				return
			}
		}
	}()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		b.Fatal(err)
	}
	b.SetBytes(1 << 20)
	b.ReportAllocs()
	for b.Loop() {
		s, err := l.Read(0, 1<<20, l.LogEnd(), true)
		if err != nil {
			b.Fatal(err)
		}
		s.Rechecked = rechecked
		if _, err := s.WriteTo(conn); err != nil {
			b.Fatal(err)
		}
		s.Release()
	}
	conn.Close()
	<-done
}

// TestAppendAndReadDoNotAllocate checks that the hot paths of produce and fetch do not allocate.
func TestAppendAndReadDoNotAllocate(t *testing.T) {
	l := mustOpen(t, testOptions(t, vfs.Default, t.TempDir()))
	defer l.Close()
	data := benchBatch(4 << 10)
	appends := testing.AllocsPerRun(200, func() {
		unstamp(data)
		if _, err := l.AppendLeader(data, 0, AppendOptions{NowMs: testNow}); err != nil {
			t.Fatal(err)
		}
	})
	reads := testing.AllocsPerRun(200, func() {
		s, err := l.Read(17, 1<<20, l.LogEnd(), true)
		if err != nil {
			t.Fatal(err)
		}
		s.Release()
	})
	// The in-memory index tails grow occasionally.
	if appends >= 1 || reads >= 1 {
		t.Errorf("got %.2f allocations per append and %.2f per read, want less than 1", appends, reads)
	}
}
