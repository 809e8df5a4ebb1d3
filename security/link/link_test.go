package link

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testleak"
	"kvorum/protocol"
)

func TestMain(m *testing.M) { testleak.Main(m) }

// testTimeout limits the wait for an expected event.
const testTimeout = time.Minute

// serve runs peer in a new goroutine for each connection, and closes the connection when peer returns.
func serve(t *testing.T, peer func(net.Conn)) kafka.Endpoint {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			running.Go(func() {
				defer conn.Close()
				peer(conn)
			})
		}
	})
	t.Cleanup(func() { l.Close(); running.Wait() })
	return endpoint(t, l.Addr().String())
}

func endpoint(t *testing.T, address string) kafka.Endpoint {
	t.Helper()
	at, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	return kafka.Endpoint{Listener: "INSIDE", Host: at.IP.String(), Port: uint16(at.Port)}
}

// receive reads a request. It returns nil if there are no more.
func receive(conn net.Conn) *protocol.Request {
	frame, err := protocol.ReadFrame(conn, 1<<20, nil)
	if err != nil {
		return nil
	}
	r, err := protocol.Decode(frame)
	if err != nil {
		return nil
	}
	return r
}

// describe returns a DescribeCluster response whose cluster ID is the request's client ID.
func describe(r *protocol.Request) []byte {
	resp := r.Response().(*kmsg.DescribeClusterResponse)
	resp.ClusterID = *r.ClientID
	return protocol.AppendResponse(nil, r.CorrelationID, resp)
}

func describeAll(conn net.Conn) {
	for r := receive(conn); r != nil; r = receive(conn) {
		if _, err := conn.Write(describe(r)); err != nil {
			return
		}
	}
}

func options() Options {
	return Options{Dial: Plaintext, ClientID: "me", Peer: "broker", MaxResponse: 1 << 20}
}

func open(t *testing.T, to kafka.Endpoint, o Options) *Conn {
	t.Helper()
	c, err := Open(t.Context(), to, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// cluster sends DescribeCluster and returns the cluster ID from the response.
func cluster(ctx context.Context, c *Conn) (string, error) {
	resp, err := c.Do(ctx, kmsg.NewPtrDescribeClusterRequest())
	if err != nil {
		return "", err
	}
	return resp.(*kmsg.DescribeClusterResponse).ClusterID, nil
}

func TestOverlongStringInARequestIsAnError(t *testing.T) {
	conn := open(t, serve(t, func(conn net.Conn) { receive(conn) }), options())
	if _, err := conn.Do(t.Context(), &kmsg.DescribeGroupsRequest{Groups: []string{strings.Repeat("x", 1<<15)}}); !errors.Is(err, protocol.ErrFieldTooLong) {
		t.Errorf("got %v, want %v", err, protocol.ErrFieldTooLong)
	}
}

// TestBadResponsesAreErrors checks that consecutive valid responses are accepted however they are fragmented. An invalid response must promptly cause
// a descriptive error, without allocating its declared size.
func TestBadResponsesAreErrors(t *testing.T) {
	const shortTimeout = 300 * time.Millisecond
	for _, c := range []struct {
		name   string
		answer func(conn net.Conn, r *protocol.Request)
		want   string // substring of the error; empty for success
	}{
		{"single write", func(conn net.Conn, r *protocol.Request) { conn.Write(describe(r)) }, ""},
		{"byte by byte", func(conn net.Conn, r *protocol.Request) {
			for _, b := range describe(r) {
				conn.Write([]byte{b})
			}
		}, ""},
		{"closed without a response", func(conn net.Conn, _ *protocol.Request) { conn.Close() }, "EOF"},
		{"closed after a partial response", func(conn net.Conn, r *protocol.Request) {
			conn.Write(describe(r)[:10])
			conn.Close()
		}, "unexpected EOF"},
		{"timeout without a response", func(net.Conn, *protocol.Request) {}, "context deadline exceeded"},
		{"timeout after a partial response", func(conn net.Conn, r *protocol.Request) { conn.Write(describe(r)[:10]) }, "context deadline exceeded"},
		{"wrong correlation ID", func(conn net.Conn, r *protocol.Request) {
			r.CorrelationID += 7
			conn.Write(describe(r))
		}, "response has correlation ID 8, expected 1"},
		{"oversized response", func(conn net.Conn, _ *protocol.Request) { conn.Write([]byte{0x7f, 0xff, 0xff, 0xff}) },
			"size of 2147483647 bytes exceeds the limit of 1048576"},
		{"not the Kafka protocol", func(conn net.Conn, _ *protocol.Request) { io.WriteString(conn, "HTTP/1.1 400 Bad Request\r\n\r\n") }, "size of 1213486160 bytes"},
		{"shorter than a header", func(conn net.Conn, _ *protocol.Request) { conn.Write([]byte{0, 0, 0, 1, 0}) }, "is too short for a header"},
		{"truncated inside a field", func(conn net.Conn, r *protocol.Request) {
			whole := describe(r)[4:]
			cut := whole[:len(whole)-6]
			conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(cut))), cut...))
		}, "decode DescribeCluster response version 0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			to := serve(t, func(conn net.Conn) {
				for r := receive(conn); r != nil; r = receive(conn) {
					c.answer(conn, r)
				}
			})
			conn := open(t, to, options())
			ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
			if strings.Contains(c.want, "deadline") {
				cancel()
				ctx, cancel = context.WithTimeout(t.Context(), shortTimeout)
			}
			defer cancel()
			for range 2 {
				got, err := cluster(ctx, conn)
				if c.want == "" {
					if err != nil || got != "me" {
						t.Fatalf("%q, %v", got, err)
					}
					continue
				}
				if prefix := "DescribeCluster to broker " + to.String() + ": "; err == nil || !strings.HasPrefix(err.Error(), prefix) ||
					!strings.Contains(err.Error(), c.want) {
					t.Fatalf("got error %v, want %s...%s", err, prefix, c.want)
				}
				return
			}
		})
	}
}

// TestCancelDoesNotAffectNextRequest checks that a context that is canceled just as the response arrives does not interrupt the next request on the
// connection.
func TestCancelDoesNotAffectNextRequest(t *testing.T) {
	ends, answered := make(chan context.CancelFunc, 1), make(chan struct{}, 1)
	to := serve(t, func(conn net.Conn) {
		for r := receive(conn); r != nil; r = receive(conn) {
			conn.Write(describe(r))
			select {
			case end := <-ends:
				end()
			default:
			}
			answered <- struct{}{}
		}
	})
	conn := open(t, to, options())
	for i := range 2000 {
		ctx, cancel := context.WithCancel(t.Context())
		ends <- cancel
		_, err := cluster(ctx, conn)
		<-answered
		if err != nil {
			if !errors.Is(err, context.Canceled) {
				t.Fatalf("request %d: %v", i, err)
			}
			conn = open(t, to, options())
		}
		if _, err := cluster(t.Context(), conn); err != nil {
			t.Fatalf("the request after %d: %v", i, err)
		}
		<-answered
	}
}

// versions returns a peer that responds to ApiVersions with ranges, and to other requests with describe.
func versions(code int16, ranges ...kmsg.ApiVersionsResponseApiKey) func(net.Conn) {
	return func(conn net.Conn) {
		for r := receive(conn); r != nil; r = receive(conn) {
			response := []byte(nil)
			if r.Key == protocol.KeyAPIVersions {
				resp := r.Response().(*kmsg.ApiVersionsResponse)
				resp.ErrorCode, resp.ApiKeys = code, ranges
				response = protocol.AppendResponse(nil, r.CorrelationID, resp)
			} else {
				version := string(rune('0' + r.Version))
				r.ClientID = &version
				response = describe(r)
			}
			if _, err := conn.Write(response); err != nil {
				return
			}
		}
	}
}

func TestNegotiatedVersion(t *testing.T) {
	o := options()
	o.Negotiate = true
	key := func(minVersion, maxVersion int16) kmsg.ApiVersionsResponseApiKey {
		return kmsg.ApiVersionsResponseApiKey{ApiKey: int16(kmsg.DescribeCluster), MinVersion: minVersion, MaxVersion: maxVersion}
	}
	for _, c := range []struct {
		name   string
		ranges []kmsg.ApiVersionsResponseApiKey
		want   string
		err    error
	}{
		{"older peer", []kmsg.ApiVersionsResponseApiKey{key(0, 1)}, "1", nil},
		{"newer peer", []kmsg.ApiVersionsResponseApiKey{key(1, 99)}, "2", nil},
		{"peer that removed our versions", []kmsg.ApiVersionsResponseApiKey{key(90, 99)}, "", ErrNoVersion},
		{"peer without the API", nil, "", ErrNoVersion},
	} {
		conn := open(t, serve(t, versions(0, c.ranges...)), o)
		for range 2 { // ErrNoVersion leaves the connection usable
			if got, err := cluster(t.Context(), conn); got != c.want || !errors.Is(err, c.err) {
				t.Errorf("%s: got version %q, %v", c.name, got, err)
			}
		}
	}
	if _, err := Open(t.Context(), serve(t, versions(35)), o); err == nil || !strings.Contains(err.Error(), "rejected ApiVersions: UNSUPPORTED_VERSION") {
		t.Errorf("peer that rejects ApiVersions: got %v", err)
	}
}

// TestOpenErrorsNameTheEndpoint checks that the error names an unreachable peer, and a listener that requires a security config that the node lacks.
func TestOpenErrorsNameTheEndpoint(t *testing.T) {
	other, err := net.Dial("tcp", serve(t, func(net.Conn) {}).String())
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	to := endpoint(t, other.LocalAddr().String()) // no process can listen on this port while the connection uses it
	if _, err := Open(t.Context(), to, options()); err == nil || !strings.HasPrefix(err.Error(), "connect to broker "+to.String()+": ") ||
		!strings.Contains(err.Error(), "refused") {
		t.Errorf("closed port: got %v", err)
	}
	to.Security = kafka.SASLSSL
	if _, err := Open(t.Context(), to, options()); err == nil || !strings.Contains(err.Error(), "listener INSIDE uses SASL_SSL") {
		t.Errorf("SASL_SSL listener: got %v", err)
	}
}

// TestHandshake checks that a Dial may write its own handshake before the first request, and that requests use the connection that it returns.
func TestHandshake(t *testing.T) {
	const greeting = "open"
	to := serve(t, func(conn net.Conn) {
		received := make([]byte, len(greeting))
		if _, err := io.ReadFull(conn, received); err == nil && string(received) == greeting {
			describeAll(conn)
		}
	})
	o := options()
	o.Dial = func(ctx context.Context, to kafka.Endpoint) (net.Conn, error) {
		conn, err := Plaintext(ctx, to)
		if err == nil {
			_, err = io.WriteString(conn, greeting)
		}
		return conn, err
	}
	if got, err := cluster(t.Context(), open(t, to, o)); err != nil || got != "me" {
		t.Errorf("%q, %v", got, err)
	}
}

// TestResponseBufferReuse checks that the next response overwrites the bytes of a response only if Options.Reuse is set.
func TestResponseBufferReuse(t *testing.T) {
	to := serve(t, func(conn net.Conn) {
		for n := byte('a'); ; n++ {
			r := receive(conn)
			if r == nil {
				return
			}
			resp := r.Response().(*kmsg.FetchResponse)
			resp.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: bytes.Repeat([]byte{n}, 1000)}}}}
			conn.Write(protocol.AppendResponse(nil, r.CorrelationID, resp))
		}
	})
	for reuse, want := range map[bool]byte{false: 'a', true: 'b'} {
		o := options()
		o.Reuse = reuse
		conn := open(t, to, o)
		var first []byte
		for range 2 {
			req := kmsg.NewPtrFetchRequest()
			req.Version = 12
			resp, err := conn.Do(t.Context(), req)
			if err != nil {
				t.Fatal(err)
			}
			if first == nil {
				first = resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches
			}
		}
		if first[0] != want {
			t.Errorf("with Reuse %t, the first response contains %c after the second request", reuse, first[0])
		}
	}
}

// TestLargeResponseOverSlowNetwork checks that a large response may take longer than the idle timeout while data keeps arriving, and that a silent
// peer still times out.
func TestLargeResponseOverSlowNetwork(t *testing.T) {
	synctest.Test(t, testLargeResponseOverSlowNetwork)
}

func testLargeResponseOverSlowNetwork(t *testing.T) {
	const limit, size = time.Minute, 4 << 20
	near, far := net.Pipe()
	var peer sync.WaitGroup
	defer peer.Wait()
	defer far.Close()
	peer.Go(func() {
		for r := receive(far); r != nil; r = receive(far) {
			if r.Body.(*kmsg.FetchRequest).MaxBytes == 0 {
				continue
			}
			resp := r.Response().(*kmsg.FetchResponse)
			resp.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: make([]byte, size)}}}}
			for piece := range slices.Chunk(protocol.AppendResponse(nil, r.CorrelationID, resp), 64<<10) {
				time.Sleep(limit - time.Second)
				far.Write(piece)
			}
		}
	})
	o := options()
	o.MaxResponse = 2 * size
	o.Dial = func(context.Context, kafka.Endpoint) (net.Conn, error) { return near, nil }
	conn := open(t, kafka.Endpoint{}, o)
	fetch := func(maxBytes int32) (kmsg.Response, error) {
		ctx, cancel := clock.WithIdleTimeout(t.Context(), limit)
		defer cancel()
		req := kmsg.NewPtrFetchRequest()
		req.Version, req.MaxBytes = 12, maxBytes
		return conn.Do(ctx, req)
	}
	start := time.Now()
	resp, err := fetch(1)
	if took := time.Since(start); err != nil || len(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches) != size || took < 2*limit {
		t.Errorf("after %v: %v", took, err)
	}
	start = time.Now()
	if _, err := fetch(0); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != limit {
		t.Errorf("silent peer: got %v after %v", err, time.Since(start))
	}
}
