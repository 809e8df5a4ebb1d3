//go:build processes

package responses

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
)

// preAuthRequests checks that a connection that has not authenticated gets only the responses it needs to authenticate. TestSASLRules covers the
// handshake itself. SASL requests on a listener without authentication get an error. Each request uses a new connection, because the broker may close
// the connection after it responds.
func (a *recorder) preAuthRequests() {
	each := func(user, name string, versions []int16, request func() kmsg.Request) {
		a.Helper()
		for _, v := range versions {
			a.as(user)
			a.step(name, only(v), request)
		}
	}
	each("", "SaslHandshake on a listener without SASL", versionRange(0, 1), func() kmsg.Request { return saslHandshake(0, "PLAIN") })
	each("", "SaslAuthenticate on a listener without SASL", versionRange(0, 2), func() kmsg.Request { return saslAuthenticate(0, "\x00alice\x00secret") })
	requested := map[protocol.Key]bool{}
	for _, q := range a.apiCalls() {
		if key := protocol.Key(q.request().Key()); !requested[key] {
			requested[key] = true
			each(unauthenticated, kmsg.NameForKey(int16(key))+" before the login", q.versions[:1], q.request)
		}
	}
}
