package listener

import (
	"errors"

	"kvorum/protocol"
)

// tlsMechanism is the mechanism reported for client certificate authentication.
var tlsMechanism = "TLS"

// authSucceeded records a successful authentication. Anonymous clients did not authenticate and are not recorded.
func (a *Audit) authSucceeded(c *conn) {
	if a == nil || !a.wants(AuditLogins) {
		return
	}
	if e := c.login("ok"); e.Principal != protocol.Anonymous {
		a.trail.Record(e)
	}
}

// authFailed records a closed connection on the trail if the client failed to authenticate or did not try to. The caller logs the failure. The text
// of err becomes a value of the audit event.
func (a *Audit) authFailed(c *conn, why Reason, err error) {
	if a == nil || a.trail == nil || why != AuthFailed && (why != BadRequest || c.principal.Load() != nil) {
		return
	}
	e := c.login("failed")
	if c := (claimedUserError)(nil); errors.As(err, &c) && c.Claimed() != "" && e.Principal.Name == "" {
		e.Principal = protocol.Principal{Type: "User", Name: truncateName(c.Claimed())}
	}
	e.Detail = truncateName(err.Error())
	a.trail.Record(e)
}

// claimedUserError is an authentication error that carries the user name that the client presented.
type claimedUserError interface {
	error
	Claimed() string
}

func (c *conn) login(outcome string) AuditEvent {
	p := c.peer()
	e := AuditEvent{
		Kind: AuditLogins, Outcome: outcome, ClientID: truncateName(p.ClientID),
		Requester: Requester{Principal: p.Principal, Client: p.Addr.Addr(), Listener: p.Listener},
	}
	if by := c.mechanism.Load(); by != nil {
		e.Operation = *by
	}
	return e
}
