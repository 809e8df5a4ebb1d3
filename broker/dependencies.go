package broker

import (
	"slices"

	"kvorum/internal/problem"
	"kvorum/listener/secure"
)

// ListenerSecurity returns the TLS and SASL state of the broker's listeners, which the node monitors.
func (b *Broker) ListenerSecurity() ([]*secure.Server, []*secure.Logins) {
	return b.certificates, b.logins
}

// MirrorCredentialProblems checks the credentials with which the broker fetches from the sources of mirrors. It reads their keytabs.
func (b *Broker) MirrorCredentialProblems() []problem.Problem {
	return b.mirroring.CredentialProblems(b.cfg.Node.ID)
}

// AwaitsOAuthKeys reports whether no listener can authenticate a client until the OAuth provider responds.
func (b *Broker) AwaitsOAuthKeys() bool {
	return len(b.logins) == len(b.cfg.Node.Broker.Listeners) && !slices.ContainsFunc(b.logins, func(l *secure.Logins) bool { return !l.Unusable() })
}

// Redact hides the values of config providers in a text, including the values of dynamic configs.
func (b *Broker) Redact(text string) string {
	if layers := b.layers.Load(); layers != nil {
		return layers.Redact(text)
	}
	return text
}
