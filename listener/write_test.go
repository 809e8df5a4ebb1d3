package listener

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
)

// fileSource is a section of a file, like the records of a log segment.
type fileSource struct {
	f      *os.File
	at, n  int64
	direct *atomic.Int64 // bytes written directly to a TCP connection
	short  int64         // number of bytes to omit
}

func (s fileSource) Len() int { return int(s.n) }

func (s fileSource) AppendTo(dst []byte) ([]byte, error) {
	b := make([]byte, s.n-s.short)
	_, err := s.f.ReadAt(b, s.at)
	return append(dst, b...), err
}

func (s fileSource) WriteTo(w io.Writer) (int64, error) {
	if _, ok := w.(syscall.Conn); ok {
		s.direct.Add(s.n)
	}
	return io.Copy(w, io.NewSectionReader(s.f, s.at, s.n-s.short))
}

func testFile(t testing.TB, size int) (*os.File, []byte) {
	t.Helper()
	data := make([]byte, size)
	r := rand.NewChaCha8([32]byte{9})
	_, _ = r.Read(data)
	name := filepath.Join(t.TempDir(), "log")
	if err := os.WriteFile(name, data, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f, data
}

func fetchRequest(version int16) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version = version
	return req
}

// TestRawReply checks that a response made of bytes and of small and large file sections equals the fully encoded response. Large sections must be
// written directly to the connection, and each response must be released.
func TestRawReply(t *testing.T) {
	f, data := testFile(t, 4<<20)
	var direct, released atomic.Int64
	want := make(chan *kmsg.FetchResponse, 1)
	l := start(t, nil, func(h *protocol.Handlers[Handler]) {
		r := rand.New(rand.NewPCG(1, 2))
		h.Bind(1, func(_ context.Context, req *Request) (Response, error) {
			resp := kmsg.NewPtrFetchResponse()
			resp.Version = req.Version
			var sources []protocol.Source
			for range 1 + r.IntN(4) {
				topic := kmsg.NewFetchResponseTopic()
				for range r.IntN(20) {
					n := r.Int64N(100)
					if r.IntN(3) == 0 {
						n = r.Int64N(200 << 10)
					}
					p := kmsg.NewFetchResponseTopicPartition()
					at := r.Int64N(int64(len(data)) - n)
					p.RecordBatches = data[at : at+n]
					topic.Partitions = append(topic.Partitions, p)
					sources = append(sources, fileSource{f: f, at: at, n: n, direct: &direct})
				}
				resp.Topics = append(resp.Topics, topic)
			}
			var body protocol.Body
			protocol.AppendFetch(&body, resp, sources)
			want <- resp
			return RawReply(&body, func() { released.Add(1) }), nil
		})
	})
	c := dial(t, l)
	for i := range int64(60) {
		sent := c.send(fetchRequest(12 + int16(i%6)))
		resp := kmsg.NewPtrFetchResponse()
		resp.Version = 12 + int16(i%6)
		id := c.receive(resp)
		whole := <-want
		if got := resp.AppendTo(nil); id != sent || !bytes.Equal(got, whole.AppendTo(nil)) {
			t.Fatalf("response %d to request %d differs from the encoded message", id, sent)
		}
	}
	if direct.Load() == 0 {
		t.Error("no source was written directly to the connection")
	}
	c.send(fetchRequest(12)) // this response comes after the 60th has been released
	c.receive(&kmsg.FetchResponse{Version: 12})
	if n := released.Load(); n < 60 {
		t.Errorf("%d of 60 responses were released", n)
	}
}

// TestRawReplyLongBytes checks bodies around and above the size of the write buffer.
func TestRawReplyLongBytes(t *testing.T) {
	for _, size := range []int{0, writeChunk - 1, writeChunk, writeChunk + 1, 1 << 20} {
		f, data := testFile(t, size+1)
		l := start(t, nil, func(h *protocol.Handlers[Handler]) {
			h.Bind(1, func(context.Context, *Request) (Response, error) {
				body := protocol.Body{Bytes: data[:size]}
				body.Inserts = []protocol.Insert{{At: size, Source: fileSource{f: f, at: int64(size), n: 1, direct: new(atomic.Int64)}}}
				return RawReply(&body, nil), nil
			})
		})
		c := dial(t, l)
		c.send(fetchRequest(4))
		if frame, err := c.frame(); err != nil || !bytes.Equal(frame[4:], data) {
			t.Errorf("body of %d bytes: received %d, %v", size, len(frame), err)
		}
	}
}

// TestFailingSource checks that a source that fails or is too short closes the connection, because the frame length has already been sent.
func TestFailingSource(t *testing.T) {
	f, _ := testFile(t, 100<<10)
	for _, n := range []int64{100, 100 << 10} {
		var ends *closes
		l := start(t, func(c *Config) { ends = watch(c) }, func(h *protocol.Handlers[Handler]) {
			h.Bind(1, func(context.Context, *Request) (Response, error) {
				body := protocol.Body{Inserts: []protocol.Insert{{Source: fileSource{f: f, n: n, short: 1, direct: new(atomic.Int64)}}}}
				return RawReply(&body, nil), nil
			})
		})
		c := dial(t, l)
		c.send(fetchRequest(4))
		if _, err := c.frame(); !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("source of %d bytes: got %v, want EOF", n, err)
		}
		ends.want(t, HandlerFailed)
	}
}

// produce returns a request for one partition with size bytes of the value fill.
func produce(fill byte, size int) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks = 9, 1
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: bytes.Repeat([]byte{fill}, size)}}}}
	return req
}

func onBroker(bind func(*protocol.Handlers[Handler])) func(*Config) {
	return func(c *Config) {
		c.Handlers = protocol.NewHandlers[Handler](protocol.Broker)
		bind(c.Handlers)
	}
}

// TestFramesAreReused checks that a frame buffer is never reused while it is being read, with pipelined requests of every size class on two
// connections.
func TestFramesAreReused(t *testing.T) {
	l := start(t, onBroker(func(h *protocol.Handlers[Handler]) {
		h.BindVersions(protocol.KeyProduce, 3, 13, func(_ context.Context, r *Request) (Response, error) {
			records := r.Body.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records
			if n := bytes.Count(records, records[:1]); n != len(records) {
				t.Errorf("only %d of %d bytes belong to this request", n, len(records))
			}
			resp := kmsg.NewPtrProduceResponse()
			resp.ThrottleMillis = int32(len(records))
			return Reply(resp), nil
		})
	}), nil)
	a, b := dial(t, l), dial(t, l)
	for i := range 20 {
		size := 1 << (i % 20)
		for fill := range byte(3) {
			a.send(produce(fill, size))
			b.send(produce(100+fill, size+int(fill)))
		}
		for range 3 {
			for _, c := range []*client{a, b} {
				resp := kmsg.NewPtrProduceResponse()
				resp.Version = 9
				if c.receive(resp); resp.ThrottleMillis < int32(size) {
					t.Fatalf("handler saw %d bytes, want at least %d", resp.ThrottleMillis, size)
				}
			}
		}
	}
}

// TestWaitingRequestsFreeTheirFrames checks that requests waiting for replicas, and the requests queued behind them, leave memory for requests that
// can proceed.
func TestWaitingRequestsFreeTheirFrames(t *testing.T) {
	const parked, size = 20, 1 << 20 // seven fit in the budget
	waiting, replicas := make(chan struct{}, parked), make(chan struct{})
	bind := onBroker(func(h *protocol.Handlers[Handler]) {
		h.BindVersions(protocol.KeyProduce, 3, 13, func(_ context.Context, r *Request) (Response, error) {
			if r.Body.(*kmsg.ProduceRequest).Acks == -1 {
				r.ReleaseFrame()
				r.ReleaseFrame()
				waiting <- struct{}{}
				<-replicas
			}
			return Reply(r.Body.ResponseKind()), nil
		})
	})
	l := start(t, func(c *Config) { bind(c); c.Budget = NewBudget(MinBudget) }, nil)
	acknowledge := sync.OnceFunc(func() { close(replicas) })
	t.Cleanup(acknowledge)
	answered := func(c *client) {
		resp := kmsg.NewPtrProduceResponse()
		resp.Version = 9
		c.receive(resp)
	}
	var clients []*client
	for range parked {
		c := dial(t, l)
		clients = append(clients, c)
		all := produce('a', size)
		all.Acks = -1
		c.send(all)
		<-waiting
		go func() {
			id := "ahead"
			_, _ = c.Write(protocol.AppendRequest(nil, 2, &id, produce('b', size)))
		}()
	}
	free := dial(t, l)
	free.send(produce('c', size))
	answered(free)
	acknowledge()
	for _, c := range clients {
		answered(c)
		answered(c)
	}
}

func BenchmarkProduce(b *testing.B) {
	l := start(b, onBroker(func(h *protocol.Handlers[Handler]) {
		h.BindVersions(protocol.KeyProduce, 3, 13, func(context.Context, *Request) (Response, error) {
			return Reply(kmsg.NewPtrProduceResponse()), nil
		})
	}), nil)
	c := dial(b, l)
	frame := protocol.AppendRequest(nil, 1, nil, produce(1, 1_000_000))
	b.SetBytes(int64(len(frame)))
	b.ReportAllocs()
	for b.Loop() {
		c.sendBytes(frame)
		if _, err := c.frame(); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkFetch(b *testing.B) {
	f, _ := testFile(b, 1<<20)
	direct := new(atomic.Int64)
	l := start(b, nil, func(h *protocol.Handlers[Handler]) {
		resp := kmsg.NewPtrFetchResponse()
		resp.Version = 17
		resp.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{kmsg.NewFetchResponseTopicPartition()}}}
		sources := []protocol.Source{fileSource{f: f, n: 1 << 20, direct: direct}}
		var body protocol.Body
		h.Bind(1, func(context.Context, *Request) (Response, error) {
			body.Reset()
			protocol.AppendFetch(&body, resp, sources)
			return RawReply(&body, nil), nil
		})
	})
	c := dial(b, l)
	frame := protocol.AppendRequest(nil, 1, nil, fetchRequest(17))
	b.SetBytes(1 << 20)
	b.ReportAllocs()
	buf := make([]byte, 2<<20)
	for b.Loop() {
		c.sendBytes(frame)
		if _, err := io.ReadFull(c, buf[:4+5+1<<20+45]); err != nil {
			b.Fatal(err)
		}
	}
}
