package listener

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
)

// announce returns the start of a frame that declares the given size.
func announce(size uint32, key protocol.Key, version uint16) []byte {
	b := binary.BigEndian.AppendUint32(nil, size)
	b = binary.BigEndian.AppendUint16(b, uint16(key))
	b = binary.BigEndian.AppendUint16(b, version)
	return append(b, 0, 0, 0, 1)
}

func heap() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc + m.StackInuse
}

// TestAnnouncedBytesAreNotAllocated opens 1,000 connections that announce 2 GiB each and 1,000 that announce the largest allowed CreateTopics.
// Neither may allocate that memory, and other clients must still be served.
func TestAnnouncedBytesAreNotAllocated(t *testing.T) {
	l := start(t, func(c *Config) { c.FrameTimeout = time.Minute }, func(h *protocol.Handlers[Handler]) {
		bindEcho(h)
		h.Bind(19, func(_ context.Context, r *Request) (Response, error) { return Reply(r.Response()), nil })
	})
	before := heap()
	for _, first := range [][]byte{announce(0x7fffffff, 19, 7), announce(protocol.DefaultMaxFrame, 19, 7)} {
		for range 1000 {
			c := dial(t, l)
			c.sendBytes(first)
		}
		if after := heap(); after > before+128<<20 {
			t.Errorf("heap grew from %d MiB to %d MiB", before>>20, after>>20)
		}
		c := dial(t, l)
		for range 10 {
			c.send(heartbeat(1))
			c.receive(newHeartbeatResponse())
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	go func() { <-time.After(100 * time.Millisecond); cancel() }() // drops the connections that wait for budget
	if err := l.Close(ctx); err != nil && !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

func TestBadFramesClose(t *testing.T) {
	apiVersions := kmsg.NewPtrApiVersionsRequest()
	apiVersions.Version = 3
	tags := protocol.AppendRequest(nil, 1, nil, apiVersions)
	tags = append(tags[:len(tags)-1], 0xff, 0xff, 0xff, 0xff, 0x0f)
	binary.BigEndian.PutUint32(tags, uint32(len(tags)-4))
	old := protocol.AppendRequest(nil, 1, nil, heartbeat(1))
	old[7] = 99
	cut := protocol.AppendRequest(nil, 1, nil, heartbeat(1))
	cut = cut[:len(cut)-4]
	binary.BigEndian.PutUint32(cut, uint32(len(cut)-4))
	for name, frame := range map[string][]byte{
		"negative length":    announce(0x80000000, 63, 2),
		"length 0":           {0, 0, 0, 0},
		"length 7":           {0, 0, 0, 7},
		"above the limit":    announce(protocol.DefaultMaxFrame+1, 63, 2),
		"unknown key, large": announce(protocol.MaxFrameBeforeAuth+1, 999, 0),
		"not bound, large":   announce(protocol.MaxFrameBeforeAuth+1, 19, 7),
		"unknown key":        announce(8, 999, 0),
		"own key":            announce(8, 20000, 0),
		"not bound":          protocol.AppendRequest(nil, 1, nil, kmsg.NewPtrAllocateProducerIDsRequest()),
		"broker API":         protocol.AppendRequest(nil, 1, nil, kmsg.NewPtrMetadataRequest()),
		"unknown version":    old,
		"truncated body":     cut,
		"4 billion tags":     tags,
		"HTTP request":       []byte("GET / HTTP/1.1\r\nHost: a\r\n\r\n"),
		"TLS ClientHello":    []byte("\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03abcdefgh"),
	} {
		t.Run(name, func(t *testing.T) {
			var ends *closes
			l := start(t, func(c *Config) { ends = watch(c) }, bindEcho)
			c := dial(t, l)
			c.sendBytes(frame)
			c.ended()
			ends.want(t, BadRequest)
		})
	}
}

// TestLargestRequest checks that socket.request.max.bytes is enforced both below and above Kafka's default.
func TestLargestRequest(t *testing.T) {
	for _, size := range []int64{protocol.DefaultMaxFrame - 1, protocol.DefaultMaxFrame + 1} {
		var ends *closes
		l := start(t, func(c *Config) { ends = watch(c); c.MaxRequestBytes = size }, bindEcho)
		c := dial(t, l)
		c.sendBytes(announce(protocol.DefaultMaxFrame, 63, 2))
		if size < protocol.DefaultMaxFrame {
			ends.want(t, BadRequest)
			continue
		}
		if err := c.Close(); err != nil {
			t.Fatal(err)
		}
		ends.want(t, PeerClosed) // the listener did not close it first
	}
}

func TestSlowFrame(t *testing.T) {
	whole := protocol.AppendRequest(nil, 1, nil, heartbeat(1))
	for name, n := range map[string]int{"first byte": 1, "length": 4, "header": 10, "body": len(whole) - 1} {
		t.Run(name, func(t *testing.T) {
			var ends *closes
			l := start(t, func(c *Config) { ends = watch(c); c.FrameTimeout = 30 * time.Millisecond }, bindEcho)
			c := dial(t, l)
			c.sendBytes(whole[:n])
			c.ended()
			ends.want(t, SlowFrame)
		})
	}
}

func TestIdleConnectionsEnd(t *testing.T) { synctest.Test(t, testIdle) }

func testIdle(t *testing.T) {
	var ends *closes
	l := startInBubble(t, func(c *Config) { ends = watch(c) }, func(h *protocol.Handlers[Handler]) {
		h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
			time.Sleep(2*DefaultIdleTimeout + time.Second) // a connection with a waiting request is not idle
			return echo(ctx, r)
		})
	})
	c := l.dial(t)
	c.send(heartbeat(1))
	c.receive(newHeartbeatResponse())
	answered := time.Now()
	c.ended()
	ends.want(t, Idle)
	if idle := time.Since(answered); idle != DefaultIdleTimeout {
		t.Errorf("connection closed %v after its last response, want the idle timeout", idle)
	}
}

func TestSlowReader(t *testing.T) {
	var ends *closes
	body := make([]byte, 1<<20-100) // a full MiB would get an extra second
	l := start(t, func(c *Config) { ends = watch(c); c.WriteTimeout = 50 * time.Millisecond }, func(h *protocol.Handlers[Handler]) {
		h.Bind(1, func(context.Context, *Request) (Response, error) {
			return RawReply(&protocol.Body{Bytes: body}, nil), nil
		})
	})
	c := dial(t, l)
	_ = c.Conn.(*net.TCPConn).SetReadBuffer(4 << 10)
	req := kmsg.NewPtrFetchRequest()
	req.Version = 17
	for range 40 { // more than the kernel buffers
		if _, err := c.Write(protocol.AppendRequest(nil, 1, nil, req)); err != nil {
			break
		}
	}
	ends.want(t, SlowReader)
}

// password is an Authenticator that accepts only the users alice and carol.
type password struct{ handshakeDone bool }

func (p *password) Step(_ context.Context, r *Request) (Response, *Login, error) {
	switch req := r.Body.(type) {
	case *kmsg.SASLHandshakeRequest:
		p.handshakeDone = req.Mechanism == "PLAIN" || req.Mechanism == "GSSAPI"
		return Reply(r.Response()), nil, nil
	case *kmsg.SASLAuthenticateRequest:
		if name := strings.TrimSpace(string(req.SASLAuthBytes)); p.handshakeDone && (name == "alice" || name == "carol") {
			return Reply(r.Response()), &Login{Principal: protocol.Principal{Type: "User", Name: name}}, nil
		}
		return Reply(r.Response()), nil, errors.New("wrong password")
	}
	panic("Step received a request that is not a SASL request")
}

func TestAuthentication(t *testing.T) { synctest.Test(t, testAuthentication) }

func testAuthentication(t *testing.T) {
	var ends *closes
	var who protocol.Principal
	l := startInBubble(t, func(c *Config) {
		ends = watch(c)
		c.Authenticate = func() Authenticator { return new(password) }
	}, func(h *protocol.Handlers[Handler]) {
		h.Bind(63, func(ctx context.Context, r *Request) (Response, error) {
			who = r.Principal
			return echo(ctx, r)
		})
	})
	early := l.dial(t)
	early.send(heartbeat(1))
	early.ended()
	ends.want(t, BadRequest)

	large := l.dial(t)
	large.sendBytes(announce(protocol.MaxFrameBeforeAuth+1, 63, 2))
	large.ended()
	ends.want(t, BadRequest)

	silent := l.dial(t)
	silent.ended()
	ends.want(t, AuthTimedOut)

	wrong := l.dial(t)
	wrong.saslHandshake(0)
	wrong.saslAuthenticate("mallory", 0)
	wrong.ended()
	ends.want(t, AuthFailed)

	good := l.dial(t)
	good.send(kmsg.NewPtrApiVersionsRequest())
	good.receive(kmsg.NewPtrApiVersionsResponse())
	good.saslHandshake(0)
	good.saslAuthenticate("alice", 0)
	good.send(heartbeat(1))
	good.receive(newHeartbeatResponse())
	time.Sleep(2 * DefaultAuthTimeout) // the timeout no longer applies
	good.send(heartbeat(1))
	good.receive(newHeartbeatResponse())
	if who.String() != "User:alice" {
		t.Error(who)
	}
}

// TestBareTokens checks that after SaslHandshake version 0 a client can authenticate with raw tokens that have no request header, as kafka-python
// before 2.1 and sarama before 1.41 do.
func TestBareTokens(t *testing.T) {
	l := start(t, func(c *Config) {
		c.AuthTimeout = time.Minute
		c.Authenticate = func() Authenticator { return new(password) }
	}, bindEcho)
	shake := kmsg.NewPtrSASLHandshakeRequest()
	shake.Mechanism = "PLAIN"
	for token, right := range map[string]bool{
		"\x00\x00\x00\x05alice": true, "\x00\x00\x00\x03bob": false, "\x00\x00\x00\x00": false,
		"\x00\x01\x86\xa0alice" + strings.Repeat(" ", 99_995): true, // the size of a Kerberos ticket with many groups
	} {
		c := dial(t, l)
		c.send(shake)
		c.receive(shake.ResponseKind())
		c.sendBytes([]byte(token))
		if !right {
			c.ended()
			continue
		}
		if response, err := c.frame(); err != nil || len(response) != 0 {
			t.Fatalf("got response %q, %v; want an empty token", response, err)
		}
		c.send(heartbeat(1))
		c.receive(newHeartbeatResponse())
	}
	shake.Mechanism = "GSSAPI" // the client sends the last token, which is at least as long as a request header
	c := dial(t, l)
	c.send(shake)
	c.receive(shake.ResponseKind())
	c.sendBytes(fmt.Appendf(nil, "\x00\x00\x00\x10%-16s", "alice"))
	c.send(heartbeat(1))
	c.receive(newHeartbeatResponse())
}

// FuzzConnection checks that no input makes the listener panic or hang.
func FuzzConnection(f *testing.F) {
	f.Add(protocol.AppendRequest(nil, 1, nil, heartbeat(1)))
	f.Add(announce(0x7fffffff, 19, 7))
	f.Add([]byte{0, 0, 0, 0})
	l := start(f, nil, bindEcho)
	f.Fuzz(func(t *testing.T, data []byte) {
		c := dial(t, l)
		_, _ = c.Write(data) // the server may have closed the connection already
		_ = c.Conn.(*net.TCPConn).CloseWrite()
		for {
			if _, err := c.frame(); err != nil {
				return
			}
		}
	})
}
