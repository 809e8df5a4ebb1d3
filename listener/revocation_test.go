package listener

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/protocol/errcode"
)

// revocableAuth is an Authenticator whose sessions have the standing that the test stores.
type revocableAuth struct {
	password
	standing *atomic.Uint32
}

func (a *revocableAuth) Step(ctx context.Context, r *Request) (Response, *Login, error) {
	resp, login, err := a.password.Step(ctx, r)
	if login != nil {
		login.Standing = func(time.Time) Standing { return Standing(a.standing.Load()) }
	}
	return resp, login, err
}

func TestSessionsFollowTheirCredentials(t *testing.T) {
	const grace, never = 5 * time.Minute, time.Duration(-1)
	for name, c := range map[string]struct {
		standing  Standing
		node      bool
		servesFor time.Duration
	}{
		"valid":               {Valid, false, never},
		"replaced":            {Replaced, false, grace * 9 / 10},
		"withdrawn":           {Withdrawn, false, 0},
		"revoked":             {Revoked, false, 0},
		"replaced, on a node": {Replaced, true, never},
		"withdrawn, a node":   {Withdrawn, true, never},
		"withdrawn, another user that claims to be a node": {Withdrawn, true, 0},
		"revoked, on a node": {Revoked, true, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var standing atomic.Uint32
				var ends *closes
				l := startInBubble(t, func(cfg *Config) {
					ends = watch(cfg)
					cfg.Authenticate = func() Authenticator { return &revocableAuth{standing: &standing} }
					if strings.Contains(name, "another user") {
						cfg.NodeUser = func() string { return "broker" }
					}
					cfg.PasswordGrace, cfg.IsNode = grace, func(Peer) bool { return c.node }
				}, bindEcho)
				client := l.dial(t)
				client.saslHandshake(errcode.None)
				client.saslAuthenticate("alice", errcode.None)
				standing.Store(uint32(c.standing))
				l.listener.Review()
				if c.servesFor == never {
					time.Sleep(grace + time.Minute)
					client.checkHeartbeat()
					if named := len(l.listener.NodesWithReplacedPassword("PLAIN")) > 0; named != (c.standing == Replaced) {
						t.Errorf("the node is reported for its password: %t", named)
					}
					return
				}
				if c.servesFor == 0 {
					client.send(heartbeat(1)) // The request must get no response.
				} else {
					time.Sleep(c.servesFor)
					client.checkHeartbeat()
					time.Sleep(grace - c.servesFor + reviewInterval + sessionDrainTime)
				}
				client.ended()
				ends.want(t, SessionOver)
			})
		})
	}
}
