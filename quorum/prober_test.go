package quorum

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/internal/testkit/testleak"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/quorum/core"
	"kvorum/security/link"
)

// testTimeout is a generous limit for operations that can be slow on a busy machine.
const testTimeout = time.Minute

// probedPeer is a listener that sends scripted responses to probes.
type probedPeer struct {
	net.Listener
	mu          sync.Mutex
	connections int
	serving     sync.WaitGroup
}

// newProbedPeer starts a peer that calls serve for each request. serve writes the response and reports whether to keep the connection open.
func newProbedPeer(t *testing.T, serve func(conn net.Conn, request []byte) bool) *probedPeer {
	t.Helper()
	t.Cleanup(func() { testleak.None(t) })
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &probedPeer{Listener: l}
	p.serving.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			p.mu.Lock()
			p.connections++
			p.mu.Unlock()
			p.serving.Go(func() {
				defer conn.Close()
				for {
					request, err := readFrame(conn)
					if err != nil || !serve(conn, request) {
						return
					}
				}
			})
		}
	})
	t.Cleanup(func() { l.Close(); p.serving.Wait() })
	return p
}

func readFrame(conn net.Conn) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(conn, size[:]); err != nil {
		return nil, err
	}
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(conn, frame)
	return frame, err
}

func (p *probedPeer) endpoint(protocol kafka.SecurityProtocol) image.Endpoint {
	return image.Endpoint{Name: "PLAINTEXT", Host: "127.0.0.1", Port: uint16(p.Addr().(*net.TCPAddr).Port), SecurityProtocol: int16(protocol)}
}

func (p *probedPeer) accepted() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.connections
}

// probeFrame returns a length-prefixed ApiVersions response like an Apache Kafka broker's.
func probeFrame(id int32, epoch int64) []byte {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.Version = probeVersion
	for key := range int16(70) {
		resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MaxVersion: 12})
	}
	resp.SupportedFeatures = []kmsg.ApiVersionsResponseSupportedFeature{{Name: "metadata.version", MinVersion: 7, MaxVersion: 29}}
	resp.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{{Name: "metadata.version", MaxVersionLevel: 29, MinVersionLevel: 29}}
	resp.FinalizedFeaturesEpoch = epoch
	return protocol.AppendResponse(nil, id, resp)
}

func requestID(request []byte) int32 { return int32(binary.BigEndian.Uint32(request[4:])) }

// startProber runs a prober with the given response timeout. The returned function sends a probe and waits for the result.
func startProber(t *testing.T, end kafka.Offset, timeout time.Duration) (send func(core.Probe) core.Probed) {
	t.Helper()
	reports := make(chan core.Probed)
	p := newProber(link.Plaintext, func() kafka.Offset { return end }, func(ctx context.Context, ev core.Probed) {
		select {
		case reports <- ev:
		case <-ctx.Done():
		}
	})
	p.timeout, p.dialTimeout = timeout, testTimeout
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { p.run(ctx) })
	t.Cleanup(func() { cancel(); running.Wait() })
	return func(probe core.Probe) core.Probed {
		t.Helper()
		p.submit([]core.Probe{probe})
		select {
		case ev := <-reports:
			if ev.Broker != probe.Broker || ev.Epoch != probe.Epoch || ev.Leader != probe.Leader {
				t.Fatalf("probe %+v: got mismatched result %+v", probe, ev)
			}
			return ev
		case <-time.After(3 * testTimeout):
			t.Fatal("timed out waiting for the probe result")
			return core.Probed{}
		}
	}
}

// TestProber probes a healthy broker. The prober must reuse one connection, reconnect after the broker closes it, and use one connection per probe on
// a SASL listener.
func TestProber(t *testing.T) {
	var epoch atomic.Int64
	peer := newProbedPeer(t, func(conn net.Conn, request []byte) bool {
		if key, version := binary.BigEndian.Uint16(request), binary.BigEndian.Uint16(request[2:]); key != 18 || version != probeVersion {
			t.Errorf("got probe with version %d of API %d", version, key)
		}
		n := epoch.Add(1)
		conn.Write(probeFrame(requestID(request), n))
		return n != 3
	})
	send := startProber(t, 1000, testTimeout)
	for i := range 5 {
		ev := send(core.Probe{Broker: 1, Epoch: 2, Leader: 3, Endpoint: peer.endpoint(kafka.Plaintext)})
		if ev.Problem != "" || ev.Applied != kafka.Offset(i+1) {
			t.Fatalf("probe %d: %+v", i, ev)
		}
	}
	if n := peer.accepted(); n != 2 {
		t.Errorf("got %d connections, want 2: the first, and one after it was closed", n)
	}
	send(core.Probe{Broker: 1, Epoch: 9, Endpoint: peer.endpoint(kafka.SASLPlaintext)})
	send(core.Probe{Broker: 1, Epoch: 9, Endpoint: peer.endpoint(kafka.SASLPlaintext)})
	if n := peer.accepted(); n != 4 {
		t.Errorf("got %d connections, want 4: one more for each probe of a SASL listener", n)
	}
}

// TestProberHostile probes peers that are not brokers.
func TestProberHostile(t *testing.T) {
	frame := func(body []byte) []byte {
		return append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)
	}
	for _, c := range []struct {
		name, problem string
		answer        func(id int32) []byte
	}{
		{"garbage", "response size of 1213486160 bytes exceeds the limit", func(int32) []byte { return []byte("HTTP/1.1 400 Bad Request\r\n\r\n") }},
		{"huge length", "response size of 4294967295 bytes exceeds the limit", func(int32) []byte { return bytes.Repeat([]byte{0xff}, 100) }},
		{"length without body", "deadline exceeded", func(int32) []byte { return []byte{0, 0, 1, 0} }},
		{"silence", "deadline exceeded", func(int32) []byte { return nil }},
		{"empty body", "truncated", func(id int32) []byte { return frame(binary.BigEndian.AppendUint32(nil, uint32(id))) }},
		{"wrong correlation ID", "response has correlation ID", func(id int32) []byte { return probeFrame(id+1, 5) }},
		{"no features", "not a broker in a KRaft cluster", func(id int32) []byte { return probeFrame(id, -1) }},
		{"offset past the log end", "the log ends at 1000", func(id int32) []byte { return probeFrame(id, 1000) }},
		{"error code", "UNSUPPORTED_VERSION", func(id int32) []byte {
			return frame(append(binary.BigEndian.AppendUint32(nil, uint32(id)), 0, 35, 0, 0, 0, 0))
		}},
		{"huge key count", "truncated", func(id int32) []byte {
			return frame(append(binary.BigEndian.AppendUint32(nil, uint32(id)), 0, 0, 0xff, 0xff, 0xff, 0xff, 0x0f, 1, 2, 3))
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			peer := newProbedPeer(t, func(conn net.Conn, request []byte) bool {
				conn.Write(c.answer(requestID(request)))
				return true
			})
			timeout := testTimeout
			if c.problem == "deadline exceeded" {
				timeout = 300 * time.Millisecond
			}
			send := startProber(t, 1000, timeout)
			ev := send(core.Probe{Broker: 1, Endpoint: peer.endpoint(kafka.Plaintext)})
			if !strings.Contains(ev.Problem, c.problem) || ev.Applied != 0 {
				t.Errorf("got %+v, want a problem containing %q", ev, c.problem)
			}
		})
	}
	t.Run("connection refused", func(t *testing.T) {
		peer := newProbedPeer(t, nil)
		peer.Close()
		send := startProber(t, 1000, testTimeout)
		if ev := send(core.Probe{Broker: 1, Endpoint: peer.endpoint(kafka.Plaintext)}); !strings.Contains(ev.Problem, "refused") {
			t.Errorf("got %+v, want connection refused", ev)
		}
	})
}

// TestProberStops stops a prober while brokers are unresponsive. It covers links with a request in flight and links that were replaced by the
// broker's next incarnation.
func TestProberStops(t *testing.T) {
	requested := make(chan bool, 10)
	peer := newProbedPeer(t, func(net.Conn, []byte) bool { requested <- true; return true })
	p := newProber(link.Plaintext, func() kafka.Offset { return 9 }, func(ctx context.Context, _ core.Probed) { <-ctx.Done() })
	p.timeout = time.Hour
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { p.run(ctx) })
	for _, epoch := range []kafka.BrokerEpoch{1, 2} {
		for id := range kafka.BrokerID(3) {
			p.submit([]core.Probe{{Broker: id, Epoch: epoch, Endpoint: peer.endpoint(kafka.Plaintext)}})
			<-requested
		}
	}
	cancel()
	running.Wait()
	p.submit([]core.Probe{{Broker: 1}}) // must not block after the prober has stopped
}

// FuzzReadProbe compares readProbe with kmsg's decoder on inputs that both accept.
func FuzzReadProbe(f *testing.F) {
	f.Add(probeFrame(1, 4711)[8:])
	f.Add(probeFrame(1, -1)[8:])
	f.Add([]byte{0, 35, 0, 0, 0, 0})
	f.Add([]byte{0, 0, 1, 0, 0, 0, 0, 2, 1, 8, 0, 0, 0, 0, 0, 0, 0, 9, 1, 8, 0, 0, 0, 0, 0, 0, 0, 10}) // duplicate tag: the last one wins
	f.Add([]byte{0, 0, 1, 0, 0, 0, 0, 1, 1, 8, 0, 0, 0, 0, 0, 0, 0, 9})
	f.Fuzz(func(t *testing.T, body []byte) {
		applied, err := readProbe(body)
		if err != nil {
			return
		}
		resp := kmsg.NewPtrApiVersionsResponse()
		resp.Version = probeVersion
		if err := resp.ReadFrom(body); err == nil && resp.FinalizedFeaturesEpoch != int64(applied) {
			t.Errorf("%x: got %d, kmsg got %d", body, applied, resp.FinalizedFeaturesEpoch)
		}
	})
}
