package problem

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
	// ClockSkew is a node whose wall clock differs from the clocks of other nodes.
	ClockSkew Kind = "clock-skew"
)

// ConcernsValidity reports whether the condition is about the validity period of a certificate.
func (k Kind) ConcernsValidity() bool { return k == CertificateExpiring || k == CertificateInvalid }
