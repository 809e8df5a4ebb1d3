package problem

import "fmt"

// The conditions that concern a node's credentials, files and clock (docs/operate/dependencies.md).
const (
	// CertificateExpiring is a certificate or CA that expires soon.
	CertificateExpiring Kind = "certificate-expiring"
	// CertificateInvalid is a certificate or CA that has expired or is not valid yet.
	CertificateInvalid Kind = "certificate-invalid"
	// CertificateReloadFailed is a keystore or truststore whose file has become unusable since the node loaded it.
	CertificateReloadFailed Kind = "certificate-reload-failed"
	// KeytabUnusable is a keytab that cannot be read, or that lacks the principal's current key.
	KeytabUnusable Kind = "keytab-unusable"
	// OAuthKeysMissing is a listener that has never obtained the signing keys of its OAuth provider.
	OAuthKeysMissing Kind = "oauth-keys-missing"
	// OAuthProviderUnavailable is a node that cannot refresh the provider's signing keys or its own token.
	OAuthProviderUnavailable Kind = "oauth-provider-unavailable"
	// ConfigProviderUnavailable is a config whose value is in use, but whose placeholders can no longer be resolved.
	ConfigProviderUnavailable Kind = "config-provider-unavailable"
	// AuditLogUnavailable is an audit file or topic that rejects or blocks writes.
	AuditLogUnavailable Kind = "audit-log-unavailable"
	// LogOutputUnavailable is a node whose standard error rejects or blocks writes.
	LogOutputUnavailable Kind = "log-output-unavailable"
	// DefaultLogDir is a node that stores its data in /tmp, because it has no log.dirs.
	DefaultLogDir Kind = "default-log-dir"
	// NodePasswordOutdated is a node that authenticates to other nodes with a password that has been changed or deleted.
	NodePasswordOutdated Kind = "node-password-outdated"
	// ClockSkew is a node whose wall clock differs from the clocks of other nodes.
	ClockSkew Kind = "clock-skew"
)

// ConcernsValidity reports whether the condition is about the validity period of a certificate.
func (k Kind) ConcernsValidity() bool { return k == CertificateExpiring || k == CertificateInvalid }

// OutdatedPassword returns the problem of a node, such as "node 1", whose password for a listener is no longer valid.
func OutdatedPassword(node, user, listener string) Problem {
	return Problem{
		Kind: NodePasswordOutdated, Summary: fmt.Sprintf("%s still uses an earlier password of user %s on listener %s", node, user, listener),
		Impact: "the node cannot open new connections to other nodes, so it fails at the next restart, leader change or network fault",
		Remedy: "set the current password in that node's sasl.jaas.config, or give the user the earlier password again",
	}
}
