package secure

import (
	"fmt"
	"slices"
	"time"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/security/expiry"
	client "kvorum/security/login"
)

// Problems checks the certificates and CAs in use. It does not block.
func (s *Server) Problems(node kafka.NodeID) []problem.Problem {
	all := s.current.Load().certificates.Problems(node, expiry.Listeners, time.Now())
	if err := s.reloadFailure.Load(); err != nil {
		all = append(all, expiry.ReloadProblems(node, *err)...)
	}
	return all
}

// Unusable reports whether no client can authenticate, because OAUTHBEARER is the only mechanism and has no signing keys.
func (l *Logins) Unusable() bool {
	return slices.Equal(l.settings.Mechanisms, []string{config.OAuthBearer}) && l.provider.lacksKeys()
}

func (p *provider) lacksKeys() bool { return p != nil && p.settings.Keys != "" && p.keys.Load() == nil }

// OAuthProblems checks the listener's OAuth provider. It does not block.
func (l *Logins) OAuthProblems(node kafka.NodeID) (all []problem.Problem) {
	p := l.provider
	if p == nil {
		return nil
	}
	if p.remote != nil {
		all = p.remote.CertificateProblems(node)
	}
	const remedy = "check the provider and sasl.oauthbearer.jwks.endpoint.url, and restart no node in the meantime; the node retries automatically"
	reason, err := "the provider has not responded yet", p.failure.Load()
	if err != nil {
		reason = (*err).Error()
	}
	switch {
	case p.lacksKeys():
		all = append(all, problem.Problem{
			Kind: problem.OAuthKeysMissing, Summary: fmt.Sprintf("node %d has no signing keys (JWKS) from the OAuth provider: %s", node, reason),
			Impact: "no client can authenticate with OAUTHBEARER on listener " + l.name, Remedy: remedy,
		})
	case err != nil:
		all = append(all, problem.Problem{
			Kind: problem.OAuthProviderUnavailable, Case: problem.Cached, Remedy: remedy,
			Summary: fmt.Sprintf("node %d cannot refresh the signing keys (JWKS) from the OAuth provider: %s", node, reason),
			Impact:  "listener " + l.name + " uses the previous keys, so it rejects tokens that are signed with a new key",
		})
	}
	return all
}

// newerTicketReportTime is how long a ticket for a missing key version is reported.
const newerTicketReportTime = 10 * time.Minute

// KeytabProblems reads and checks the listener's keytab.
func (l *Logins) KeytabProblems(node kafka.NodeID) []problem.Problem {
	s := l.service
	if s == nil {
		return nil
	}
	keys, err := s.keys() // This also keeps the fallback keys current while no client connects.
	if t := s.newerTicket.Load(); t != nil && time.Since(t.at) < newerTicketReportTime {
		if err == nil && int64(keys[0].Version) < t.version {
			return []problem.Problem{{
				Kind: problem.KeytabUnusable, Case: problem.Unauthenticated,
				Summary: fmt.Sprintf("the keytab %s of node %d has key version %d for %s, but a client's ticket has a later version",
					s.keytab, node, keys[0].Version, s.name),
				Impact: "if the KDC has changed the key, clients and nodes cannot authenticate once they obtain new tickets",
				Remedy: "export the current key to the keytab; " + expiry.Automatic,
			}}
		}
	}
	return client.KeytabProblems(node, s.keytab, s.name)
}
