package listener

import (
	"regexp"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
)

// Standing is the current state of the credential with which a session was authenticated.
type Standing uint8

const (
	// Valid means that the credential would still authenticate the client.
	Valid Standing = iota
	// Replaced means that the user has another password. The session ends after Config.PasswordGrace.
	Replaced
	// Withdrawn means that an operator has ended the user's sessions.
	Withdrawn
	// Revoked means that the user or the token no longer exists. Only this state ends the sessions of other nodes too, because a node cannot reconnect
	// until it has the new password.
	Revoked
)

const (
	// reviewInterval is how often sessions are reviewed without a call of Review, which bounds the delay for a token that expires early.
	reviewInterval = time.Second
	// sessionDrainTime is how long an ended session may still receive responses. A client that lost the response to an executed request would repeat it.
	sessionDrainTime = 2 * time.Second
	// graceSteps is the number of different grace periods, which span the last tenth of Config.PasswordGrace. If the password was only set again, a client
	// then reconnects to one broker at a time, and never finds them all disconnected.
	graceSteps = 64
)

// grant ties a session to its credential.
type grant struct {
	standing   func(now time.Time) Standing
	replacedAt time.Time // when a review first found the credential Replaced; guarded by Listener.mu
}

// nodeClientID matches the client IDs with which the nodes of kvorum and Apache Kafka connect to a broker, or to a controller for the metadata log.
var nodeClientID = regexp.MustCompile(`^(broker-\d+-|raft-client-\d+$|kvorum-(controller|audit-\d+)$|__remote_log_metadata_client_|` +
	`(AddPartitionsManager|Persister|NetworkPartitionMetadataClient)-client-\d+$)`)

// ClaimsToBeNode reports whether the peer has the client ID of a node. Any client can choose that ID, so the caller must also check its privileges.
func (p Peer) ClaimsToBeNode() bool { return nodeClientID.MatchString(p.ClientID) }

// Review ends the sessions whose credentials are no longer valid. When it returns, the listener starts no further request of those sessions. The listener
// calls it every second. A node also calls it after each change of credentials, because it would miss a user that is deleted and created again.
func (l *Listener) Review() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, ended := time.Now(), map[protocol.Principal]int{}
	for c := range l.conns {
		switch {
		case c.reason.Load() != 0:
		case c.sessionEnded.Load():
			if now.Sub(c.sessionEndedAt) >= sessionDrainTime {
				l.running.Go(func() { c.endLogged(SessionOver, errSessionExpired) }) // Close can wait for a stalled disk.
			}
		case c.mustEnd(now):
			c.sessionEndedAt = now
			c.sessionEnded.Store(true)
			c.inFlight.cancel(cancelLongPolls)
			ended[c.peer().Principal]++
		}
	}
	for principal, count := range ended {
		l.cfg.Log.Info("ended sessions because their credential was changed or revoked", "principal", principal.String(), "sessions", count)
	}
}

// cancelLongPolls selects the requests that would otherwise return records that are produced after the session has ended.
func cancelLongPolls(r *Request) Disposition {
	if key := kmsg.Key(r.Key); key == kmsg.Fetch || key == kmsg.ShareFetch {
		return Cancel
	}
	return Keep
}

// mustEnd reports whether the session of c must end now. The caller must hold Listener.mu.
func (c *conn) mustEnd(now time.Time) bool {
	g := c.grant.Load()
	if g == nil {
		return false
	}
	standing := g.standing(now)
	if standing != Replaced {
		g.replacedAt = time.Time{}
	} else if g.replacedAt.IsZero() {
		g.replacedAt = now
	}
	switch {
	case standing == Valid:
		return false
	case standing == Revoked:
		return true
	case c.l.cfg.IsNode(c.peer()) && (standing != Withdrawn || c.l.cfg.NodeUser == nil || c.peer().Principal.Name == c.l.cfg.NodeUser()):
		return false
	}
	grace := c.l.cfg.PasswordGrace
	grace -= grace / 10 / graceSteps * time.Duration(c.id%graceSteps)
	return standing == Withdrawn || now.Sub(g.replacedAt) >= grace
}

// NodesWithReplacedPassword returns the sessions of other nodes that have authenticated with a SASL mechanism and a password that has since been replaced.
func (l *Listener) NodesWithReplacedPassword(mechanism string) (nodes []Peer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.conns {
		if g := c.grant.Load(); g != nil && !g.replacedAt.IsZero() && *c.mechanism.Load() == mechanism && l.cfg.IsNode(c.peer()) {
			nodes = append(nodes, c.peer())
		}
	}
	return nodes
}

// reviewPeriodically reviews the sessions until the listener is closed.
func (l *Listener) reviewPeriodically() {
	for l.pause(reviewInterval) {
		l.Review()
	}
}
