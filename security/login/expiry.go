package login

import (
	"fmt"
	"time"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/security/expiry"
	"kvorum/security/kerberos"
)

// CredentialProblems checks the certificates, the keytab and the source of the tokens with which a node connects. It reads files.
func (s *Settings) CredentialProblems(node kafka.NodeID, use expiry.Use) []problem.Problem {
	if s == nil {
		return nil
	}
	all := s.inventory().Problems(node, use, time.Now())
	switch m := s.sasl.(type) {
	case *gssapiMechanism:
		if m.keytab != "" {
			all = append(all, KeytabProblems(node, m.keytab, m.client)...)
		}
	case bearerMechanism:
		switch source := m.source.(type) {
		case *credentials:
			all = append(all, source.problems(node)...)
		case *tokenFile:
			all = append(all, source.problems(node)...)
		}
	}
	return all
}

func (s *Settings) inventory() expiry.Inventory {
	if s.certificates == nil {
		return expiry.Inventory{}
	}
	return *s.certificates
}

// KeytabProblems reads a keytab, and reports a failure if it has no key for the principal.
func KeytabProblems(node kafka.NodeID, file string, principal kerberos.Name) []problem.Problem {
	_, err := KeysOf(file, principal)
	if err == nil {
		return nil
	}
	return []problem.Problem{{
		Kind: problem.KeytabUnusable, Summary: fmt.Sprintf("node %d cannot use its keytab: %v", node, err),
		Impact: "Kerberos authentication with this principal can fail, and the node cannot restart",
		Remedy: "restore the keytab or export a new one; " + expiry.Automatic,
	}}
}

// CertificateProblems checks the certificates with which a node connects to the provider.
func (p *Provider) CertificateProblems(node kafka.NodeID) []problem.Problem {
	return p.certificates.Problems(node, expiry.Use{Connections: "connections to the OAuth provider", Reload: expiry.OnRestart}, time.Now())
}

// failureReportTime is how long a failed token request is reported. A node that still needs a token retries much sooner.
const failureReportTime = time.Minute

func (c *credentials) problems(node kafka.NodeID) []problem.Problem {
	all := c.provider.CertificateProblems(node)
	if f := c.failure.Load(); f != nil && time.Since(f.at) < failureReportTime {
		p := problem.Problem{
			Kind:    problem.OAuthProviderUnavailable,
			Summary: fmt.Sprintf("node %d cannot obtain a token from the OAuth provider: %v", node, f.err),
			Impact:  "without an unexpired token, the node cannot authenticate its own connections",
			Remedy:  "check the provider, " + endpointKey + " and the client secret; the node retries automatically",
		}
		if time.Now().Before(f.tokenExpiry) {
			p.Case = problem.Cached
		}
		all = append(all, p)
	}
	return all
}

func (f *tokenFile) problems(node kafka.NodeID) []problem.Problem {
	_, err := f.read()
	if err == nil {
		return nil
	}
	return []problem.Problem{{
		Kind: problem.OAuthProviderUnavailable, Summary: fmt.Sprintf("node %d cannot read its OAuth token: %v", node, err),
		Impact: "without an unexpired token, the node cannot authenticate its own connections",
		Remedy: "restore the file; " + expiry.Automatic,
	}}
}
