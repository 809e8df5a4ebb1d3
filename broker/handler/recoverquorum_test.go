package handler

import (
	"testing"

	"kvorum/broker/quorumrecovery"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

func TestRecoveryCopyRequiresTheMetadataLogPermission(t *testing.T) {
	granted := func(operations ...string) Authorizer {
		for i := range operations {
			operations[i] += " CLUSTER kafka-cluster"
		}
		r := new(rights)
		r.set(operations...)
		return r
	}
	for name, c := range map[string]struct {
		authorizer      Authorizer
		outage, allowed bool
	}{
		"ALTER":                          {authorizer: granted("ALTER"), outage: true},
		"CLUSTER_ACTION":                 {authorizer: granted("CLUSTER_ACTION"), outage: true},
		"both":                           {authorizer: granted("ALTER", "CLUSTER_ACTION"), allowed: true},
		"allow.everyone.if.no.acl.found": {authorizer: openToAll{}, outage: true},
		"no authorizer, healthy":         {},
		"no authorizer, quorum lost":     {outage: true, allowed: true},
	} {
		w := newFixture(t, func(cfg *Config) {
			cfg.Authorizer, cfg.NoController = c.authorizer, func() bool { return c.outage }
			cfg.Recover = func(quorumrecovery.Request) (quorumrecovery.Response, []byte, error) {
				return quorumrecovery.Response{}, []byte("secret"), nil
			}
		})
		w.bound = w.handlers.Bind(protocol.Broker)
		for _, document := range []string{`{"do":"copy"}`, `{"do":"read"}`} {
			got := send[*protocol.DocumentResponse](w, 0, protocol.NewDocumentRequest(protocol.KeyRecoverQuorum, "", []byte(document)))
			if (len(got.Data) > 0) != c.allowed || (code(got.ErrorCode) == errcode.ClusterAuthorizationFailed) == c.allowed {
				t.Errorf("%s, %s: got %s and %q, want allowed = %t", name, document, code(got.ErrorCode), got.Data, c.allowed)
			}
		}
	}
}
