package listener

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/loglimit"
	"kvorum/protocol"
)

// TestSlowRequests checks that a slow request is logged once, with its stages and without its contents. Time that the request asked to wait does not
// count, and a flood of slow requests is rate limited.
func TestSlowRequests(t *testing.T) {
	var out bytes.Buffer
	l := &Listener{cfg: Config{Name: "PLAINTEXT", SlowRequest: time.Second, Log: loglimit.New(slog.New(slog.NewTextHandler(&out, nil)))}}
	c := &conn{l: l, id: 7}
	id := strings.Repeat("x", 500)
	body := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	body.Upsertions = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{SaltedPassword: []byte("a secret")}}
	r := &Request{Request: &protocol.Request{Header: protocol.Header{ClientID: &id}, Body: body}, Principal: protocol.Anonymous}
	quick := Served{Key: 51, Handled: 900 * time.Millisecond, Wrote: 99 * time.Millisecond}
	long := Served{Key: protocol.KeyProduce, Handled: time.Hour, Remote: time.Hour, Parked: time.Hour}
	c.logIfSlow(r, &quick, 0)
	c.logIfSlow(r, &long, 0)
	if out.Len() > 0 {
		t.Fatalf("a request that is not slow was logged: %s", out.String())
	}
	slow := Served{Key: 51, Version: 0, Waited: 100 * time.Millisecond, Handled: 1900 * time.Millisecond, Remote: 400 * time.Millisecond,
		Wrote: time.Millisecond, RequestBytes: 77, ResponseBytes: 20}
	c.logIfSlow(r, &slow, 0)
	for _, want := range []string{"slow request", "api=AlterUserScramCredentials", "principal=User:ANONYMOUS", "conn=7", "took_ms=2001",
		"queue_ms=100", "local_ms=1500", "remote_ms=400", "send_ms=1 ", "request_bytes=77", "response_bytes=20"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("missing %q in %s", want, out.String())
		}
	}
	if strings.Contains(out.String(), "secret") || out.Len() > 1000 {
		t.Errorf("line of %d bytes is too long or contains the secret: %s", out.Len(), out.String())
	}
	for range 1000 {
		c.logIfSlow(r, &slow, 0)
	}
	if lines := strings.Count(out.String(), "\n"); lines > 2*loglimit.Burst {
		t.Errorf("got %d lines, want them rate limited", lines)
	}
	l.cfg.SlowRequest = 0
	out.Reset()
	if c.logIfSlow(r, &slow, 0); out.Len() > 0 {
		t.Errorf("a request was logged with the slow request log disabled: %s", out.String())
	}
}

// TestThrottledIsNotSlow checks that waiting on a connection muted by a quota does not make a request slow.
func TestThrottledIsNotSlow(t *testing.T) {
	retryWithLongerTimes(t, 200*time.Millisecond, func(throttle time.Duration) error { return throttledIsNotSlow(t, throttle) })
}

func throttledIsNotSlow(t *testing.T, throttle time.Duration) error {
	var out bytes.Buffer
	l := start(t, func(c *Config) {
		c.SlowRequest, c.Log = throttle*3/4, slog.New(slog.NewTextHandler(&out, nil))
	}, func(h *protocol.Handlers[Handler]) {
		bindEcho(h)
		h.Bind(1, func(_ context.Context, r *Request) (Response, error) {
			r.Throttle(throttle)
			return Reply(r.Response()), nil
		})
	})
	c := dial(t, l)
	for range 3 {
		c.send(fetchRequest(17))
	}
	c.send(heartbeat(1))
	for range 3 {
		fetched := kmsg.NewPtrFetchResponse()
		fetched.Version = 17
		c.receive(fetched)
	}
	c.receive(newHeartbeatResponse())
	closeNow(t, l)
	if strings.Contains(out.String(), "slow request") {
		return fmt.Errorf("throttled requests were logged as slow: %s", out.String())
	}
	return nil
}

func closeNow(t *testing.T, l *Listener) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), soon)
	defer cancel()
	if err := l.Close(ctx); err != nil {
		t.Fatal(err)
	}
}

// TestSlowBehindAFetch checks that requests queued behind a long Fetch are logged as slow, even if the listener has not read them yet, and that the
// line names the Fetch. The delay must not count as queue time in the metrics, where it would suggest that the broker has run out of handlers.
func TestSlowBehindAFetch(t *testing.T) {
	retryWithLongerTimes(t, 600*time.Millisecond, func(long time.Duration) error { return slowBehindAFetch(t, long, 1) })
}

// TestHalfReadBehindAFetch checks the same for a request whose first bytes were read together with the Fetch.
func TestHalfReadBehindAFetch(t *testing.T) {
	retryWithLongerTimes(t, 600*time.Millisecond, func(long time.Duration) error { return slowBehindAFetch(t, long, 1<<20) })
}

func slowBehindAFetch(t *testing.T, long time.Duration, writeSize int) error {
	var out bytes.Buffer
	served := make(chan Served, 10)
	l := start(t, func(c *Config) {
		c.SlowRequest, c.Log = long/2, slog.New(slog.NewTextHandler(&out, nil))
		c.Events.Served = func(s Served) { served <- s }
	}, func(h *protocol.Handlers[Handler]) {
		bindEcho(h)
		h.Bind(1, func(_ context.Context, r *Request) (Response, error) {
			time.Sleep(long)
			r.Parked(long)
			return Reply(r.Response()), nil
		})
	})
	c := dial(t, l)
	name := strings.Repeat("n", len(readBuffer{}.bytes)*2/3)
	w := bufio.NewWriterSize(c, writeSize) // Flush returns any error
	_, _ = w.Write(protocol.AppendRequest(nil, 1, &name, fetchRequest(17)))
	for range 4 {
		_, _ = w.Write(protocol.AppendRequest(nil, 1, &name, heartbeat(1)))
	}
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	fetched := kmsg.NewPtrFetchResponse()
	fetched.Version = 17
	c.receive(fetched)
	for range 4 {
		c.receive(newHeartbeatResponse())
	}
	c.send(heartbeat(1)) // not queued behind anything
	c.receive(newHeartbeatResponse())
	closeNow(t, l)
	if n := strings.Count(out.String(), "api=BrokerHeartbeat"); n != 4 || strings.Count(out.String(), "behind=Fetch behind_ms=") != 4 ||
		strings.Contains(out.String(), "api=Fetch") {
		return fmt.Errorf("%d requests were logged, want 4: %s", n, out.String())
	}
	for i := range 6 {
		s := <-served
		if behind := i > 0 && i < 5; behind != (s.Behind > long/2) || s.Waited > long/2 {
			return fmt.Errorf("request %d: Behind = %v, Waited = %v", i, s.Behind, s.Waited)
		}
	}
	return nil
}
