package listener

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// expiringAuth is an Authenticator whose sessions expire after life, or never if life is 0.
type expiringAuth struct {
	password
	life time.Duration
}

func (v *expiringAuth) Step(ctx context.Context, r *Request) (Response, *Login, error) {
	resp, login, err := v.password.Step(ctx, r)
	if login != nil && v.life > 0 {
		login.Expires = time.Now().Add(v.life)
	}
	return resp, login, err
}

func shake() *kmsg.SASLHandshakeRequest {
	r := kmsg.NewPtrSASLHandshakeRequest()
	r.Version, r.Mechanism = 1, "PLAIN"
	return r
}

func saslAuthRequest(name string) *kmsg.SASLAuthenticateRequest {
	r := kmsg.NewPtrSASLAuthenticateRequest()
	r.Version, r.SASLAuthBytes = 2, []byte(name)
	return r
}

// saslHandshake sends a SaslHandshake request and checks the error code of the response.
func (c *client) saslHandshake(want errcode.Code) {
	c.t.Helper()
	c.send(shake())
	resp := shake().ResponseKind().(*kmsg.SASLHandshakeResponse)
	if c.receive(resp); resp.ErrorCode != int16(want) {
		c.t.Errorf("SaslHandshake: got error code %d, want %s", resp.ErrorCode, want)
	}
}

func (c *client) saslAuthenticate(name string, want errcode.Code) {
	c.t.Helper()
	c.send(saslAuthRequest(name))
	resp := saslAuthRequest("").ResponseKind().(*kmsg.SASLAuthenticateResponse)
	if c.receive(resp); resp.ErrorCode != int16(want) {
		c.t.Errorf("SaslAuthenticate: got error code %d, want %s", resp.ErrorCode, want)
	}
}

func (c *client) checkHeartbeat() {
	c.t.Helper()
	c.send(heartbeat(1))
	c.receive(newHeartbeatResponse())
}

// TestSessions checks that a client that re-authenticates keeps its connection, and that a client that does not is disconnected.
func TestSessions(t *testing.T) { synctest.Test(t, testSessions) }

func testSessions(t *testing.T) {
	const life = time.Minute
	var ends *closes
	l := startInBubble(t, func(c *Config) {
		ends = watch(c)
		c.Authenticate = func() Authenticator { return &expiringAuth{life: life} }
	}, bindEcho)
	begin := func() *client {
		c := l.dial(t)
		c.saslHandshake(errcode.None)
		c.saslAuthenticate("alice", errcode.None)
		return c
	}

	steady := begin()
	for range 3 {
		time.Sleep(life * 9 / 10)
		before, again := steady.next+1, steady.next+2 // one write, because an unbuffered pipe cannot hold the first response
		steady.next = again
		steady.sendBytes(protocol.AppendRequest(protocol.AppendRequest(nil, before, nil, heartbeat(1)), again, nil, shake()))
		if first, second := steady.receive(newHeartbeatResponse()), steady.receive(shake().ResponseKind()); first != before || second != again {
			t.Errorf("sent correlation IDs %d and %d, got %d and %d", before, again, first, second)
		}
		steady.saslAuthenticate("alice", errcode.None)
	}
	time.Sleep(life + time.Second)
	steady.saslHandshake(errcode.None) // re-authentication is allowed after expiry
	steady.saslAuthenticate("alice", errcode.None)
	steady.checkHeartbeat()

	for _, c := range []struct {
		name   string
		breaks func(c *client)
		want   Reason
	}{
		{"no re-authentication", func(c *client) { time.Sleep(life + time.Second); c.send(heartbeat(1)) }, SessionOver},
		{"request during re-authentication", func(c *client) { c.saslHandshake(errcode.None); c.send(heartbeat(1)) }, BadRequest},
		{"re-authentication times out", func(c *client) {
			c.saslHandshake(errcode.None)
			time.Sleep(DefaultAuthTimeout + time.Second)
			c.send(saslAuthRequest("alice"))
		}, SessionOver},
		{"re-authentication as another user", func(c *client) {
			c.saslHandshake(errcode.None)
			c.saslAuthenticate("mallory", errcode.None) // the test Authenticator fails without setting an error code
		}, AuthFailed},
	} {
		t.Log(c.name)
		client := begin()
		c.breaks(client)
		client.ended()
		ends.want(t, c.want)
	}
}

// TestUnnecessaryReauthentication checks that the requests are rejected and the connection stays open.
func TestUnnecessaryReauthentication(t *testing.T) { synctest.Test(t, testUnnecessaryReauthentication) }

func testUnnecessaryReauthentication(t *testing.T) {
	for _, life := range []time.Duration{0, time.Minute} {
		l := startInBubble(t, func(c *Config) {
			c.Authenticate = func() Authenticator { return &expiringAuth{life: life} }
		}, bindEcho)
		c := l.dial(t)
		c.saslHandshake(errcode.None)
		c.saslAuthenticate("alice", errcode.None)
		if life > 0 {
			c.saslHandshake(errcode.None)
			c.saslAuthenticate("alice", errcode.None)
		}
		c.saslHandshake(errcode.IllegalSASLState) // the session does not expire, or this is the second attempt within a second
		c.saslAuthenticate("alice", errcode.IllegalSASLState)
		c.checkHeartbeat()
	}
}

// TestRequestBeforeExpiryIsServed checks that a request that arrived before the session expired is served, however long earlier requests took.
func TestRequestBeforeExpiryIsServed(t *testing.T) {
	end := time.Now()
	c := conn{l: &Listener{}, session: session{auth: new(password), open: true, ends: end}}
	for after, want := range map[time.Duration]error{-time.Millisecond: nil, time.Millisecond: errSessionExpired} {
		if _, err := c.admit(63, end.Add(after), end.Add(time.Hour)); err != want {
			t.Errorf("request that arrived %v after expiry: got %v, want %v", after, err, want)
		}
	}
}

// TestUnacknowledgedAuthFailure checks that the close reason is AuthFailed whether or not the client acknowledges the failure before it disconnects.
func TestUnacknowledgedAuthFailure(t *testing.T) {
	var ends *closes
	l := start(t, func(c *Config) {
		ends = watch(c)
		c.AuthTimeout = time.Minute
		c.Authenticate = func() Authenticator { return ackRequiredAuth{} }
	}, nil)
	for _, leaves := range []bool{true, false} {
		c := dial(t, l)
		c.saslHandshake(errcode.None)
		if leaves {
			c.Close()
		} else {
			c.saslAuthenticate("", errcode.None)
			c.ended()
		}
		ends.want(t, AuthFailed)
	}
}

// ackRequiredAuth is an Authenticator that fails every client and waits for it to acknowledge the failure.
type ackRequiredAuth struct{}

func (ackRequiredAuth) Step(_ context.Context, r *Request) (Response, *Login, error) {
	if r.Key == protocol.KeySASLHandshake {
		return Reply(r.Response()), &Login{Refused: errcode.SASLAuthenticationFailed.Err()}, nil
	}
	return Reply(r.Response()), nil, errcode.SASLAuthenticationFailed.Err()
}

func TestAPIVersionsAfterHandshakeIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startInBubble(t, func(c *Config) {
			c.Authenticate = func() Authenticator { return &expiringAuth{} }
		}, bindEcho)
		c := l.dial(t)
		c.saslHandshake(errcode.None)
		c.send(kmsg.NewPtrApiVersionsRequest())
		resp := kmsg.NewPtrApiVersionsResponse()
		if c.receive(resp); resp.ErrorCode != int16(errcode.IllegalSASLState) {
			t.Fatalf("got error code %d, want %s", resp.ErrorCode, errcode.IllegalSASLState)
		}
		c.ended()
	})
}
