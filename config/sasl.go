package config

import (
	"slices"
	"strings"
	"time"

	"kvorum/internal/kafka"
)

// SASL is the SASL authentication config of a listener.
type SASL struct {
	// Mechanisms is sasl.enabled.mechanisms, a non-empty subset of saslMechanisms.
	Mechanisms []string
	// Passwords holds the passwords of PLAIN users by user name.
	Passwords map[string]string
	// FailureDelay is the delay before the response to a failed authentication.
	FailureDelay time.Duration
	// Sessions holds the session lifetime by mechanism. If a mechanism has no entry, its sessions last as long as the connection.
	Sessions map[string]time.Duration
	// PasswordGrace is how long a session continues after its password was changed.
	PasswordGrace time.Duration
	// TokenSecret is the key that verifies delegation tokens. If it is empty, all tokens are rejected. It must not be logged.
	TokenSecret string
	// OAuth is nil unless OAUTHBEARER is enabled, and Kerberos is nil unless GSSAPI is enabled.
	OAuth    *OAuth
	Kerberos *Kerberos
	// MaxMessage is the maximum size, in bytes, of a message from a client that has not yet authenticated.
	MaxMessage int64
}

// Message returns MaxMessage, or 0 if s is nil.
func (s *SASL) Message() int64 {
	if s == nil {
		return 0
	}
	return s.MaxMessage
}

// Grace returns PasswordGrace, or 0 if s is nil.
func (s *SASL) Grace() time.Duration {
	if s == nil {
		return 0
	}
	return s.PasswordGrace
}

// The supported SASL mechanisms. In lower case, each name is also the prefix of the mechanism's own configs.
const (
	Plain       = "PLAIN"
	ScramSHA256 = "SCRAM-SHA-256"
	ScramSHA512 = "SCRAM-SHA-512"
	OAuthBearer = "OAUTHBEARER"
	GSSAPI      = "GSSAPI"
)

var saslMechanisms = []string{Plain, ScramSHA256, ScramSHA512, OAuthBearer, GSSAPI}

// SASLMechanisms returns all supported SASL mechanisms.
func SASLMechanisms() []string { return slices.Clone(saslMechanisms) }

const (
	jaasKey    = "sasl.jaas.config"
	sessionKey = "connections.max.reauth.ms"
)

// mechanismKey strips the mechanism prefix from a per-mechanism config. For example, it returns sasl.jaas.config for plain.sasl.jaas.config. It
// returns "" for any other name.
func mechanismKey(base string) string {
	mechanism, key, _ := strings.Cut(base, ".")
	if slices.Contains(saslMechanisms, strings.ToUpper(mechanism)) && (key == sessionKey || strings.HasPrefix(key, "sasl.")) && nodeIndex[key] != nil {
		return key
	}
	return ""
}

// isMechanismKey reports whether base is a per-mechanism config.
func isMechanismKey(base string) bool { return mechanismKey(base) != "" }

// lookupMechanismKey returns the definition of a per-mechanism config.
func lookupMechanismKey(base string) *Key {
	k := *nodeIndex[mechanismKey(base)]
	if k.Name == jaasKey || k.Name == handlerKey { // these take effect only with a listener and mechanism prefix
		k.Effect = OnController
	}
	return &k
}

// mechanismValue returns a config's value for one mechanism of a listener, and the name under which it is set. It tries the mechanism prefix, then
// the listener prefix, then no prefix.
func (p *nodeParser) mechanismValue(listener, mechanism, name string) (v Value, by string) {
	k := *nodeIndex[name]
	k.Name = ownKey(listener, mechanism, name)
	if p.set(k.Name) {
		return p.layers.value(&k), k.Name
	}
	return p.listenerValue(listener, name)
}

func ownKey(listener, mechanism, name string) string {
	return listenerPrefix + strings.ToLower(listener+"."+mechanism) + "." + name
}

// sasl reads the SASL configs of a listener. It returns nil if the listener does not use SASL.
func (p *nodeParser) sasl(l *Listener) *SASL {
	if l.Security != kafka.SASLPlaintext && l.Security != kafka.SASLSSL {
		return nil
	}
	enabled, by := p.listenerValue(l.Name, "sasl.enabled.mechanisms")
	s := &SASL{
		Mechanisms: enabled.List, FailureDelay: p.millis("connection.failed.authentication.delay.ms"), Sessions: map[string]time.Duration{},
		TokenSecret: p.value("delegation.token.secret.key").Text, MaxMessage: p.maxMessage(l.Name),
		PasswordGrace: p.millis("kvorum.sasl.password.change.grace.ms"),
	}
	if len(s.Mechanisms) == 0 {
		p.fail(by, "listener %s: sasl.enabled.mechanisms is empty, so no client could authenticate", l.Name)
	}
	for _, m := range s.Mechanisms {
		if !slices.Contains(saslMechanisms, m) {
			p.fail(by, "listener %s: SASL mechanism %s is not supported by this release; set sasl.enabled.mechanisms to one or more of %s",
				l.Name, m, strings.Join(saslMechanisms, ","))
			continue
		}
		p.handler(l.Name, m)
		if life := p.session(l.Name, m); life > 0 {
			s.Sessions[m] = life
		}
	}
	if slices.Contains(s.Mechanisms, Plain) {
		s.Passwords = p.passwords(l.Name)
	}
	if slices.Contains(s.Mechanisms, OAuthBearer) {
		s.OAuth = p.oauth(l.Name)
	}
	if slices.Contains(s.Mechanisms, GSSAPI) {
		s.Kerberos = p.kerberos(l.Name, by)
	}
	return s
}

// maxMessage reads sasl.server.max.receive.size.
func (p *nodeParser) maxMessage(listener string) int64 {
	const least = 4 << 10 // enough for SCRAM messages and small tokens
	v, by := p.listenerValue(listener, "sasl.server.max.receive.size")
	if v.Int < least {
		p.fail(by, "listener %s: %s=%d is less than the %d bytes that authentication can require", listener, by, v.Int, least)
	}
	return v.Int
}

// minSessionLifetime is the shortest allowed SASL session. Apache Kafka's brokers do not let a client reauthenticate more than once per second.
const minSessionLifetime = time.Second

// session returns the session lifetime for a mechanism, or 0 if a session lasts as long as its connection.
func (p *nodeParser) session(listener, mechanism string) time.Duration {
	v, by := p.mechanismValue(listener, mechanism, sessionKey)
	life := milliseconds(v.Int)
	if life > 0 && life < minSessionLifetime {
		p.fail(by, "listener %s: %s=%d: clients cannot reauthenticate that often; use at least 1000, or 0 for sessions that do not expire", listener, by, v.Int)
	}
	return life
}

// passwords reads a listener's PLAIN users from the user_NAME="PASSWORD" options of its JAAS config.
func (p *nodeParser) passwords(listener string) map[string]string {
	line, key, ok := p.login(listener, Plain, "PlainLoginModule")
	if !ok {
		if !p.set(key) {
			p.fail(key, "listener %s: PLAIN has no users; set %s=org.apache.kafka.common.security.plain.PlainLoginModule required user_NAME=\"PASSWORD\";",
				listener, key)
		}
		return nil
	}
	users := map[string]string{}
	for option, password := range line.Options {
		if user, ok := strings.CutPrefix(option, "user_"); ok && user != "" {
			users[user] = password
		}
	}
	if len(users) == 0 {
		p.fail(key, "listener %s: %s defines no users; add them as user_NAME=\"PASSWORD\"", listener, key)
	}
	return users
}
