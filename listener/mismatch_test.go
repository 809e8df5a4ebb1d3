package listener

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
)

// TestProtocolMismatchIsLogged checks that the log explains a wrong port or security setting, once per client however often it retries.
func TestProtocolMismatchIsLogged(t *testing.T) {
	log := new(logBuffer)
	logged := func(c *Config) { c.Log = slog.New(slog.NewTextHandler(log, nil)) }
	open := start(t, logged, bindEcho)
	closed := start(t, func(c *Config) { logged(c); c.Authenticate = func() Authenticator { return new(password) } }, bindEcho)
	shake := protocol.AppendRequest(nil, 1, nil, kmsg.NewPtrSASLHandshakeRequest())
	request := protocol.AppendRequest(nil, 1, nil, heartbeat(1))
	hello := []byte("\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03abcdefgh")
	for _, c := range []struct {
		to   *Listener
		says []byte
		want string
	}{
		{open, shake, "the client attempted SASL authentication, but this listener does not use SASL (security.protocol=PLAINTEXT)"},
		{open, []byte("GET /metrics HTTP/1.1\r\n\r\n"), "the client sent an HTTP request"},
		{open, hello, "the client uses TLS, but this listener does not (security.protocol=PLAINTEXT)"},
		{closed, hello, "the client uses TLS, but this listener does not (security.protocol=SASL_PLAINTEXT)"},
		{closed, request, "the client sent BrokerHeartbeat without authenticating, but this listener requires SASL (security.protocol=SASL_PLAINTEXT)"},
	} {
		for range 3 {
			client := dial(t, c.to)
			client.sendBytes(c.says)
			if bytes.Equal(c.says, shake) {
				client.receive(kmsg.NewPtrSASLHandshakeResponse())
			}
			client.ended()
		}
		log.await(t, c.want)
		log.mu.Lock()
		if n := strings.Count(log.all.String(), c.want); n != 1 {
			t.Errorf("got %d lines with %q, want 1", n, c.want)
		}
		log.mu.Unlock()
	}
}

// TestSASLOnPlaintextGetsResponse checks that the client gets an error response before the connection closes, as from Apache Kafka. The Java client
// then stops retrying.
func TestSASLOnPlaintextGetsResponse(t *testing.T) {
	var ends *closes
	client := dial(t, start(t, func(c *Config) { ends = watch(c) }, bindEcho))
	client.send(kmsg.NewPtrSASLHandshakeRequest())
	resp := kmsg.NewPtrSASLHandshakeResponse()
	if client.receive(resp); resp.ErrorCode != 34 { // ILLEGAL_SASL_STATE
		t.Errorf("%+v", resp)
	}
	client.ended()
	ends.want(t, BadRequest)
}

// TestRepeatedLinesAreLoggedOncePerMinute also checks the count of suppressed lines.
func TestRepeatedLinesAreLoggedOncePerMinute(t *testing.T) {
	var r logDedup
	one, other := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	now := time.Now()
	due := func(from netip.Addr, err error, want bool, suppressed int) {
		t.Helper()
		if n, due := r.due(from, AuthFailed, err.Error(), now); due != want || n != suppressed {
			t.Errorf("%v from %v: got due = %v with %d suppressed", err, from, due, n)
		}
	}
	expired := func(second int) error { return fmt.Errorf("the certificate has expired: it is 03:35:%d", second) }
	due(one, expired(1), true, 0)
	due(one, expired(2), false, 0)
	due(one, expired(3), false, 0)
	due(one, errors.New("another error"), true, 0)
	due(other, expired(4), true, 0)
	now = now.Add(dedupInterval)
	due(one, expired(5), true, 2)
	for i := range 3 * maxDedupEntries {
		due(netip.AddrFrom4([4]byte{11, 0, byte(i >> 8), byte(i)}), expired(6), true, 0)
	}
	if len(r.seen) > maxDedupEntries {
		t.Errorf("%d entries are retained, more than the limit", len(r.seen))
	}
}
