// Package login configures how a client connects to a secured cluster, with TLS and with SASL authentication by password, token, Kerberos or
// AWS IAM. It reads the same client properties as Apache Kafka's tools (--command-config). IAM authentication requires an import of
// [kvorum/security/mskiam].
package login

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kvorum/config"
	"kvorum/config/jaas"
	"kvorum/internal/filewait"
	"kvorum/internal/kafka"
	"kvorum/internal/reload"
	"kvorum/security/expiry"
	"kvorum/security/stores"
)

// Settings holds a client's immutable connection settings. A nil *Settings means PLAINTEXT.
type Settings struct {
	tls *tls.Config // nil without TLS
	// skipHostnameCheck disables hostname verification, as an empty ssl.endpoint.identification.algorithm does.
	skipHostnameCheck bool
	sasl              sasl.Mechanism
	certificates      *expiry.Inventory // as first loaded; a pointer, because Settings must stay comparable
	// latest reloads the certificate files. It is nil unless the Settings come from NewReloading.
	latest *reload.Value[Settings]
}

// SASL returns the SASL mechanism, or nil if SASL is not used.
func (s *Settings) SASL() sasl.Mechanism {
	if s == nil {
		return nil
	}
	return s.sasl
}

// ExposesSecret reports whether the client sends a password or a bearer token to a server that TLS has not authenticated.
func (s *Settings) ExposesSecret() bool {
	return s.SASL() != nil && (s.tls == nil || s.skipHostnameCheck) && (s.sasl.Name() == config.Plain || s.sasl.Name() == config.OAuthBearer)
}

// TLS returns the TLS configuration for a connection to host, or nil if TLS is not used.
func (s *Settings) TLS(host string) *tls.Config {
	if s == nil || s.tls == nil {
		return nil
	}
	c := s.reloaded().tls.Clone()
	c.ServerName = host
	// Go ignores the common name. Many broker certificates have their host name only there, and Java accepts them, so VerifyConnection does the
	// verification instead.
	c.InsecureSkipVerify = true
	c.VerifyConnection = func(state tls.ConnectionState) error { return s.verify(&state, host, c.RootCAs) }
	return c
}

// verify checks the chain and the host name of a server's certificate.
func (s *Settings) verify(state *tls.ConnectionState, host string, roots *x509.CertPool) error {
	leaf, intermediates := state.PeerCertificates[0], x509.NewCertPool()
	for _, c := range state.PeerCertificates[1:] {
		intermediates.AddCert(c)
	}
	if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates}); err != nil {
		return fmt.Errorf("the certificate of %s is not trusted (ssl.truststore.location): %w", host, err)
	}
	if err := ForHost(leaf, host); err != nil && !s.skipHostnameCheck {
		return fmt.Errorf("the certificate of %s does not match the host name: %w", host, err)
	}
	return nil
}

// ForHost returns an error if c is not valid for host. It falls back to the common name if the certificate has no DNS names.
func ForHost(c *x509.Certificate, host string) error {
	err := c.VerifyHostname(host)
	if err != nil && len(c.DNSNames) == 0 { // an IP address never matches the common name
		err = (&x509.Certificate{DNSNames: []string{c.Subject.CommonName}}).VerifyHostname(host)
	}
	return err
}

// FromProperties parses a client's properties. An unsupported setting is an error, so that no connection is less secure than intended. Errors never
// contain secrets.
func FromProperties(properties map[string]string) (*Settings, error) {
	protocol, err := Protocol(properties)
	if err != nil {
		return nil, err
	}
	s, p := &Settings{}, trimmed(properties)
	if protocol == kafka.SSL || protocol == kafka.SASLSSL {
		if err = s.configureTLS(p); err != nil {
			return nil, err
		}
	}
	if protocol == kafka.SASLPlaintext && selectsIAM(p) {
		return nil, fmt.Errorf("IAM authentication requires TLS, because a signed request can be replayed; set security.protocol=%s", kafka.SASLSSL)
	}
	if protocol == kafka.SASLPlaintext || protocol == kafka.SASLSSL {
		s.sasl, err = mechanism(p)
	}
	return s, err
}

// trimmed trims all values, including passwords, as Apache Kafka does.
func trimmed(properties map[string]string) map[string]string {
	p := make(map[string]string, len(properties))
	for key, value := range properties {
		p[key] = strings.TrimSpace(value)
	}
	return p
}

// Protocol returns the security.protocol in a client's properties. The default is PLAINTEXT.
func Protocol(p map[string]string) (kafka.SecurityProtocol, error) {
	name := strings.ToUpper(strings.TrimSpace(p["security.protocol"]))
	protocol, known := kafka.ParseSecurityProtocol(name)
	if !known && name != "" {
		return 0, fmt.Errorf("invalid security.protocol=%s: must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", name)
	}
	return protocol, nil
}

// configureTLS applies the ssl.* properties.
func (s *Settings) configureTLS(p map[string]string) error {
	s.tls = &tls.Config{MinVersion: tls.VersionTLS12}
	if versions := p["ssl.enabled.protocols"]; versions != "" && !strings.Contains(versions, "TLSv1.2") {
		s.tls.MinVersion = tls.VersionTLS13
	}
	check, set := p["ssl.endpoint.identification.algorithm"]
	s.skipHostnameCheck = set && strings.TrimSpace(check) == ""
	trusted, from, err := content(p, "ssl.truststore.location", "ssl.truststore.certificates")
	if err != nil {
		return err
	}
	loaded := expiry.Stores{
		Keystore: cmp.Or(p["ssl.keystore.location"], "ssl.keystore.certificate.chain"), Truststore: cmp.Or(p["ssl.truststore.location"], from),
	}
	if trusted != nil {
		var parser stores.Parser
		if loaded.Trusted, err = parser.Trusted(trusted, p["ssl.truststore.password"]); err != nil {
			return fmt.Errorf("%s: %w", from, err)
		}
		s.tls.RootCAs = stores.PoolOf(loaded.Trusted)
		WarnSkipped(from, parser.Skipped)
	}
	password := p["ssl.key.password"]
	if password == "" {
		password = p["ssl.keystore.password"]
	}
	var parser stores.Parser
	keys, from, err := content(p, "ssl.keystore.location", "ssl.keystore.key")
	switch {
	case err != nil:
		return err
	case keys == nil:
	case from == "ssl.keystore.key":
		s.tls.Certificates, err = parser.Inline(string(keys), p["ssl.keystore.certificate.chain"], password)
	default:
		s.tls.Certificates, err = parser.Keys(keys, p["ssl.keystore.password"], password)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", from, err)
	}
	WarnSkipped(from, parser.Skipped)
	loaded.Pairs = s.tls.Certificates
	s.certificates = new(expiry.Inspect(loaded))
	return nil
}

// content returns the contents of a store from its file property or its inline property, and a description of the source. It returns nil if neither
// is set.
func content(p map[string]string, file, inline string) (text []byte, from string, err error) {
	switch {
	case p[file] != "" && p[inline] != "":
		return nil, "", fmt.Errorf("%s and %s are both set; remove one of them", file, inline)
	case p[inline] != "":
		return []byte(p[inline]), inline, nil
	case p[file] == "":
		return nil, "", nil
	}
	text, err = filewait.ReadFile(p[file])
	if err != nil {
		err = fmt.Errorf("%s: %w", file, err)
	}
	return text, file + "=" + p[file], err
}

// mechanism builds the SASL mechanism from the sasl.* properties.
func mechanism(p map[string]string) (sasl.Mechanism, error) {
	name, mechanisms := strings.TrimSpace(p["sasl.mechanism"]), append(config.SASLMechanisms(), IAMMechanism)
	switch {
	case selectsIAM(p):
		return iamFromProperties(p)
	case name == "" && !strings.Contains(p["sasl.jaas.config"], "Krb5LoginModule"):
		return nil, fmt.Errorf("sasl.mechanism is not set, which means Kerberos (GSSAPI); set it to one of %s", strings.Join(mechanisms, ", "))
	case name != "" && !slices.Contains(mechanisms, name):
		return nil, fmt.Errorf("sasl.mechanism=%s is not supported by this release; use one of %s", name, strings.Join(mechanisms, ", "))
	}
	switch name {
	case "", config.GSSAPI:
		return kerberosFromProperties(p)
	case config.OAuthBearer:
		return bearer(p)
	}
	if p["sasl.jaas.config"] == "" {
		return nil, fmt.Errorf("sasl.jaas.config is not set; it must provide the username and password, as in " +
			`org.apache.kafka.common.security.scram.ScramLoginModule required username="NAME" password="PASSWORD";`)
	}
	line, err := jaas.Parse(p["sasl.jaas.config"])
	if err != nil {
		return nil, fmt.Errorf("sasl.jaas.config: %w", err)
	}
	user, password := line.Options["username"], line.Options["password"]
	if user == "" || password == "" {
		return nil, fmt.Errorf("sasl.jaas.config: %s needs a username and a password", line.Module)
	}
	return newPasswordMechanism(name, scram.Auth{User: user, Pass: password, IsToken: strings.EqualFold(line.Options["tokenauth"], "true")})
}
