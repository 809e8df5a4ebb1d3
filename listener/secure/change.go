package secure

import (
	"crypto/tls"
	"crypto/x509"
	"reflect"
	"slices"
	"strings"
	"time"

	"kvorum/config"
	"kvorum/security/principal"
)

// Renew switches to the stores in next, or reloads the current ones. New connections use the result. If the stores are invalid, the previous ones
// stay in use.
func (s *Server) Renew(next *config.TLS) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, err := s.with(next).open()
	if err != nil {
		return err
	}
	if m.from != s.current.Load().from || next.Trusted.Disabled != s.settings.Trusted.Disabled {
		if err := m.checkExpiry(); err != nil && !next.Trusted.Disabled {
			return err
		}
		// Check has validated changed settings, but not changed files.
		if next.Keys == s.settings.Keys && next.Trusted == s.settings.Trusted {
			if err := s.checkOwnCertificate(m); err != nil {
				return err
			}
		}
		s.activate(m)
	}
	s.settings = next
	return nil
}

// with returns a Server that is used only to load the stores of the given settings.
func (s *Server) with(settings *config.TLS) *Server { return &Server{name: s.name, settings: settings} }

// Check validates a change of stores by the rules of SslFactory in Apache Kafka. If nodes is true, this is the inter-broker listener, and brokers
// with the old and the new stores must accept each other's certificates.
func (s *Server) Check(next *config.TLS, nodes bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if reflect.DeepEqual(next, s.settings) {
		return nil
	}
	m, err := s.with(next).open()
	if err == nil {
		err = m.checkExpiry()
	}
	if err != nil {
		return config.StoreUpdateError("%s", err)
	}
	if !s.settings.Trusted.Set() && next.Trusted.Set() {
		return config.StoreUpdateError("Cannot add SSL truststore to an existing listener for which no truststore was configured.")
	}
	now := s.current.Load()
	if err := checkNames(now.config.Certificates, m.config.Certificates, next); err != nil || !nodes || s.settings.Trusted.Disabled {
		return err
	}
	if err := now.verifyPeer(m); err != nil {
		return config.StoreUpdateError("the other brokers would reject the new certificate, because their truststore does not trust it: %s", err)
	}
	if err := m.verifyPeer(now); err != nil {
		return config.StoreUpdateError("the new truststore would reject the other brokers, whose certificates are like this broker's current one: %s", err)
	}
	return nil
}

// checkNames rejects new certificates that change the subject or drop alternative names, unless the settings allow it.
func checkNames(now, next []tls.Certificate, settings *config.TLS) error {
	if len(now) != len(next) && !(settings.AllowDNChanges && settings.AllowSANChanges) {
		return config.StoreUpdateError("Keystore entries do not match, existing store contains %d entries, new store contains %d entries", len(now), len(next))
	}
	for i := range min(len(now), len(next)) {
		was, is := subject(now[i].Leaf), subject(next[i].Leaf)
		if !settings.AllowDNChanges && !strings.EqualFold(was, is) {
			return config.StoreUpdateError("Keystore DistinguishedName does not match:  existing={DN=%s}, new={DN=%s}; "+
				"ssl.allow.dn.changes=true in server.properties allows it", was, is)
		}
		had, has := names(now[i].Leaf), names(next[i].Leaf)
		if !settings.AllowSANChanges && slices.ContainsFunc(had, func(name string) bool { return !slices.Contains(has, name) }) {
			return config.StoreUpdateError("Keystore SubjectAltNames do not match:  existing={SAN=%s}, new={SAN=%s}; "+
				"ssl.allow.san.changes=true in server.properties allows it", had, has)
		}
	}
	return nil
}

func subject(c *x509.Certificate) string {
	text, err := principal.Subject(c.RawSubject)
	if err != nil {
		return c.Subject.String()
	}
	return text
}

// names returns the subject alternative names of a certificate.
func names(c *x509.Certificate) []string {
	out := slices.Concat(c.DNSNames, c.EmailAddresses)
	for _, ip := range c.IPAddresses {
		out = append(out, ip.String())
	}
	for _, uri := range c.URIs {
		out = append(out, uri.String())
	}
	return out
}

// verifyPeer returns an error if a node that uses m would reject the certificates of other.
func (m *material) verifyPeer(other *material) error {
	uses := []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	if m.config.ClientAuth == tls.RequireAndVerifyClientCert {
		uses = append(uses, x509.ExtKeyUsageClientAuth)
	}
	for _, pair := range other.config.Certificates {
		intermediates := x509.NewCertPool()
		for _, raw := range pair.Certificate[1:] {
			if c, err := x509.ParseCertificate(raw); err == nil { // package stores has already parsed it successfully
				intermediates.AddCert(c)
			}
		}
		at := time.Now()
		if at.After(pair.Leaf.NotAfter) {
			at = pair.Leaf.NotAfter // it has expired and is about to be replaced
		}
		for _, use := range uses {
			options := x509.VerifyOptions{Roots: m.config.ClientCAs, Intermediates: intermediates, CurrentTime: at, KeyUsages: []x509.ExtKeyUsage{use}}
			if _, err := pair.Leaf.Verify(options); err != nil {
				return err
			}
		}
	}
	return nil
}

// Listener returns the name of the listener.
func (l *Logins) Listener() string { return l.name }

// SetPasswords replaces the users of the PLAIN mechanism.
func (l *Logins) SetPasswords(users map[string]string) { l.passwords.Store(&users) }
