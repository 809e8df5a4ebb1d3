package listener

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
)

// tryAuthenticate authenticates with the correct password. It returns false if the server closes the connection.
func (c *client) tryAuthenticate() bool {
	shake := kmsg.NewPtrSASLHandshakeRequest()
	shake.Version, shake.Mechanism = 1, "PLAIN"
	says := kmsg.NewPtrSASLAuthenticateRequest()
	says.Version, says.SASLAuthBytes = 2, []byte("alice")
	for _, r := range []kmsg.Request{shake, says} {
		c.next++
		if _, err := c.Write(protocol.AppendRequest(nil, c.next, nil, r)); err != nil {
			return false
		}
		if _, err := c.frame(); err != nil {
			return false
		}
	}
	return true
}

// TestUnauthenticatedAreEvicted checks that unauthenticated connections hold at most half of the slots, and are evicted quickly if another client is
// waiting.
func TestUnauthenticatedAreEvicted(t *testing.T) { synctest.Test(t, testUnauthenticatedAreEvicted) }

func testUnauthenticatedAreEvicted(t *testing.T) {
	const connections, stalled = 100, 1000
	maximum, now := 0, 0
	var mu sync.Mutex
	count := func(by int) {
		mu.Lock()
		defer mu.Unlock()
		now += by
		maximum = max(maximum, now)
	}
	l := startInBubble(t, func(c *Config) {
		c.MaxConnections, c.AuthTimeout = connections, time.Hour
		c.Authenticate = func() Authenticator { return new(password) }
		c.Events.Opened = func(Peer) { count(1) }
		c.Events.Closed = func(Peer, Reason) { count(-1) }
	}, bindEcho)
	known := l.dial(t)
	if !known.tryAuthenticate() {
		t.Fatal("authentication failed on an idle listener")
	}
	for range stalled {
		go func() { l.dial(t) }()
	}
	synctest.Wait()
	start := time.Now()
	for !l.dial(t).tryAuthenticate() { // queued behind all of them
		t.Log("client was evicted, retrying")
	}
	if took := time.Since(start); took > stalled/(connections/2)*2*authGracePeriod {
		t.Errorf("unauthenticated connections delayed a client for %v", took)
	}
	mu.Lock()
	seen := maximum
	mu.Unlock()
	if seen > 1+connections/2+1 {
		t.Errorf("%d of %d connections were open, want about half at most", seen, connections)
	}
	known.send(heartbeat(1))
	known.receive(newHeartbeatResponse())
}

// TestHalfOpenHandshakes checks that thousands of stalled TLS handshakes do not lock out other clients.
func TestHalfOpenHandshakes(t *testing.T) {
	t.Parallel()
	l, authority := startTLS(t, func(c *Config) { c.MaxConnections, c.AuthTimeout = 2000, time.Minute }, bindEcho)
	for i := range 2000 {
		if c := dial(t, l); i%2 == 0 {
			c.sendBytes([]byte{0x16, 0x03, 0x01})
		}
	}
	c := dialTLS(t, l, authority)
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	c.send(heartbeat(1))
	c.receive(newHeartbeatResponse())
}

// TestAuthenticationHoldsNoBudget checks that neither frames announced by unauthenticated clients nor delayed authentication failures hold memory
// that others need. AuthTimeout also applies to clients that wait for memory.
func TestAuthenticationHoldsNoBudget(t *testing.T) { synctest.Test(t, testAuthenticationHoldsNoBudget) }

// rejectingAuth is an Authenticator that rejects every client after a delay.
type rejectingAuth struct{}

func (rejectingAuth) Step(ctx context.Context, r *Request) (Response, *Login, error) {
	r.Delay(ctx, DefaultAuthTimeout/2)
	return Reply(r.Response()), nil, errors.New("all clients are rejected")
}

func testAuthenticationHoldsNoBudget(t *testing.T) {
	var ends *closes
	budget := NewBudget(MinBudget)
	l := startInBubble(t, func(c *Config) {
		ends, c.Budget = watch(c), budget
		c.Authenticate = func() Authenticator { return rejectingAuth{} }
	}, bindEcho)
	large := kmsg.NewPtrSASLAuthenticateRequest()
	large.Version, large.SASLAuthBytes = 2, make([]byte, 100<<10)
	wrong := []*client{l.dial(t), l.dial(t), l.dial(t)}
	for _, c := range wrong {
		c.send(large)
	}
	synctest.Wait()
	if frames, decoded := budget.InUse(); frames != 0 || decoded != 0 {
		t.Errorf("failed authentications hold %d frame bytes and %d decoded bytes during the delay, want 0", frames, decoded)
	}
	for _, c := range wrong {
		c.receive(large.ResponseKind())
		ends.want(t, AuthFailed)
	}

	const many = 50 // more frames than the pool can hold
	for range many {
		l.dial(t).sendBytes(announce(protocol.MaxFrameBeforeAuth, protocol.KeySASLAuthenticate, 2))
	}
	synctest.Wait()
	if frames, _ := budget.InUse(); frames > authPoolSize {
		t.Errorf("unauthenticated connections hold %d bytes, more than the pool size", frames)
	}
	small := l.dial(t)
	small.send(kmsg.NewPtrApiVersionsRequest())
	small.receive(kmsg.NewPtrApiVersionsResponse())
	start := time.Now()
	const capacity = authPoolSize / protocol.MaxFrameBeforeAuth
	for range many - capacity { // these are evicted for the others
		ends.want(t, TooMany)
	}
	for range capacity + 1 {
		ends.want(t, AuthTimedOut)
	}
	if took := time.Since(start); took > DefaultAuthTimeout {
		t.Errorf("unauthenticated connections stayed open for %v", took)
	}
}
