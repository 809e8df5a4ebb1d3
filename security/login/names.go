package login

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/security/principal"
)

// passwordMechanism is a SASL mechanism that authenticates a user with a password.
type passwordMechanism struct {
	sasl.Mechanism
	user, password string
}

// Password returns the mechanism, user name and password with which s authenticates. ok is false if s uses no password.
func (s *Settings) Password() (mechanism, user, password string, ok bool) {
	m, ok := s.SASL().(passwordMechanism)
	if !ok {
		return "", "", "", false
	}
	return m.Name(), m.user, m.password, true
}

// Names returns the likely user names of a client that connects with s. The cluster's mapping rules for certificates, tickets and tokens determine
// the actual name. Names returns nil for a delegation token, which does not reveal its owner.
func (s *Settings) Names(ctx context.Context) []string {
	if s == nil {
		return nil
	}
	switch m := s.sasl.(type) {
	case nil:
		return s.certificateNames()
	case passwordMechanism:
		return []string{m.user}
	case *gssapiMechanism:
		return m.names()
	case bearerMechanism:
		return m.names(ctx)
	}
	return nil
}

// certificateNames returns the common name and the subject of the client certificate.
func (s *Settings) certificateNames() []string {
	if s.tls == nil || len(s.tls.Certificates) == 0 {
		return nil
	}
	leaf, err := x509.ParseCertificate(s.tls.Certificates[0].Certificate[0])
	if err != nil {
		return nil
	}
	names := []string{leaf.Subject.CommonName}
	if subject, err := principal.Subject(leaf.RawSubject); err == nil {
		names = append(names, subject)
	}
	return names
}

// names returns the client principal's first component and its full name without the realm.
func (k *gssapiMechanism) names() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, t := range k.tickets {
		return []string{t.Client.Parts[0], strings.Join(t.Client.Parts, "/")}
	}
	return nil
}

// names returns the token claims that brokers commonly use as the user name.
func (m bearerMechanism) names(ctx context.Context) []string {
	_, first, err := m.Authenticate(ctx, "")
	parts := strings.Split(string(first), ".")
	if err != nil || len(parts) != 3 {
		return nil
	}
	payload, _ := base64.RawURLEncoding.DecodeString(parts[1])
	var claims struct {
		Subject string `json:"sub"`
		Name    string `json:"preferred_username"`
		Client  string `json:"client_id"`
		Mail    string `json:"email"`
	}
	if jsondoc.Request(maxResponseBytes).Decode(payload, &claims) != nil {
		return nil
	}
	return slices.DeleteFunc([]string{claims.Subject, claims.Name, claims.Client, claims.Mail}, func(name string) bool { return name == "" })
}
