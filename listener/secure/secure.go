// Package secure implements TLS and SASL authentication for a listener. Server loads the keystore and truststore, reloads them when they change, and
// maps client certificates to principals. Logins authenticates clients by password, delegation token, OAuth or Kerberos.
package secure

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/config"
	"kvorum/internal/filewait"
	"kvorum/protocol"
	"kvorum/security/expiry"
	client "kvorum/security/login"
	"kvorum/security/principal"
	"kvorum/security/stores"
)

// pollInterval is how often the files are checked for changes. Polling is necessary because Kubernetes swaps the whole directory, which a file watch
// would miss.
const pollInterval = 10 * time.Second

// Server holds the TLS configuration of one listener. Create it with Open. It is safe for concurrent use.
type Server struct {
	name    string // listener name, for errors
	host    string // advertised host; empty if unset or if hostname verification is disabled
	rules   principal.Rules
	log     *slog.Logger
	current atomic.Pointer[material]
	// forNodes is true if other nodes connect to the listener.
	forNodes bool
	// reloadFailure is the reason that the current files are not in use, or nil.
	reloadFailure atomic.Pointer[error]

	mu           sync.Mutex // held while the stores are reloaded or replaced
	settings     *config.TLS
	readFailures int // consecutive failures to read the files
}

// material is an immutable snapshot of the loaded stores.
type material struct {
	config *tls.Config
	ends   time.Time         // earliest certificate expiry
	from   [sha256.Size]byte // hash of the store contents

	certificates expiry.Inventory
}

// Open loads the keystore and truststore of a listener.
func Open(l *config.Listener, log *slog.Logger) (*Server, error) {
	s := &Server{name: l.Name, settings: l.TLS, log: log.With("component", "tls", "listener", l.Name)}
	var err error
	if s.rules, err = principal.ParseRules(l.TLS.Principals); err != nil {
		return nil, fmt.Errorf("ssl.principal.mapping.rules: %w", err)
	}
	m, err := s.open()
	if err != nil {
		return nil, err
	}
	s.current.Store(m)
	if !l.TLS.SkipHostnameCheck {
		s.host = l.Advertised.Host
	}
	s.warnOnHostMismatch()
	if l.TLS.ClientAuth != config.NoClientAuth && !l.TLS.Trusted.Set() {
		s.log.Warn("no truststore is configured, so client certificates from any CA that this machine trusts are accepted, including public CAs; set " +
			"ssl.truststore.location")
	}
	return s, nil
}

// OpenForNodes is like Open, for a listener to which other nodes connect. The Server rejects a reload after which nodes would not accept each other.
func OpenForNodes(l *config.Listener, log *slog.Logger) (*Server, error) {
	s, err := Open(l, log)
	if err == nil {
		s.forNodes = true
	}
	return s, err
}

// Config implements listener.TLS.
func (s *Server) Config() *tls.Config { return s.current.Load().config }

// Listener returns the name of the listener.
func (s *Server) Listener() string { return s.name }

// Expiry returns the earliest expiry time of the certificates in use.
func (s *Server) Expiry() time.Time { return s.current.Load().ends }

// Principal implements listener.TLS.
func (s *Server) Principal(state *tls.ConnectionState) (protocol.Principal, error) {
	if len(state.PeerCertificates) == 0 {
		return protocol.Anonymous, nil
	}
	subject, err := principal.Subject(state.PeerCertificates[0].RawSubject)
	if err != nil {
		return protocol.Principal{}, err
	}
	name, ok := s.rules.Name(subject)
	if !ok {
		return protocol.Principal{}, fmt.Errorf("ssl.principal.mapping.rules has no rule that matches the certificate subject %q; "+
			"add DEFAULT as the last rule to use the subject unchanged; the rules were parsed as %s", subject, s.settings.Principals)
	}
	return protocol.Principal{Type: "User", Name: name}, nil
}

// Self returns the principal that this node's own certificate maps to on listeners with the same mapping rules.
func Self(l *config.Listener) (protocol.Principal, error) {
	s, err := Open(l, slog.New(slog.DiscardHandler))
	if err != nil {
		return protocol.Principal{}, err
	}
	return s.Principal(&tls.ConnectionState{PeerCertificates: []*x509.Certificate{s.Config().Certificates[0].Leaf}})
}

// Watch reloads the stores whenever the files change and are valid. New connections use the new certificates, and open connections are not affected.
// Watch returns when ctx is done.
func (s *Server) Watch(ctx context.Context) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	rejected := s.current.Load().from
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		rejected = s.poll(rejected)
	}
}

// poll checks the files once and reloads them if they changed. rejected is the hash of the last invalid contents, so that they are logged only once.
// poll returns its new value.
func (s *Server) poll(rejected [sha256.Size]byte) [sha256.Size]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	keys, trusted, err := s.read()
	if err != nil {
		if s.readFailures++; s.readFailures == 2 { // a single failure may be a file that is being replaced
			s.reloadFailure.Store(&err)
			s.log.Warn("failed to reload TLS certificates; keeping the previous ones", "error", err)
		}
		return rejected
	}
	s.readFailures = 0
	from := fingerprint(keys, trusted)
	if from == s.current.Load().from {
		s.reloadFailure.Store(nil)
		return from
	}
	if failure := s.reloadFailure.Load(); from == rejected && (failure == nil || !errors.As(*failure, new(*stores.OwnCertificateError))) {
		return rejected
	}
	m, err := s.load(keys, trusted)
	if err == nil {
		err = m.checkExpiry()
	}
	if err == nil {
		err = s.checkOwnCertificate(m)
	}
	if err != nil {
		s.reloadFailure.Store(&err)
		if from != rejected {
			s.log.Warn("rejected changed TLS certificates; keeping the previous ones", "error", err)
		}
		return from
	}
	s.activate(m)
	return rejected
}

// checkOwnCertificate returns an error if nodes would no longer accept each other with m. On a listener for clients it only warns, because the clients can
// have a different CA than the node.
func (s *Server) checkOwnCertificate(m *material) error {
	err := stores.CheckOwnCertificate(s.Config(), m.config)
	if err != nil && s.forNodes {
		return fmt.Errorf("listener %s: %w", s.name, err)
	}
	if err != nil && m.config.ClientAuth != tls.NoClientCert {
		s.log.Warn("the truststore no longer accepts the listener's own certificate, so it also rejects clients with a certificate from the same CA")
	}
	return nil
}

// activate makes m the configuration for new connections.
func (s *Server) activate(m *material) {
	s.current.Store(m)
	s.reloadFailure.Store(nil)
	s.log.Info("reloaded TLS certificates for new connections", "expires", m.ends)
	s.warnOnHostMismatch()
}

// checkExpiry returns an error if a certificate in m has already expired.
func (m *material) checkExpiry() error {
	if m.ends.Before(time.Now()) {
		return fmt.Errorf("the new certificate expired on %s", m.ends.Format(time.DateTime))
	}
	return nil
}

// open reads and loads the stores.
func (s *Server) open() (*material, error) {
	keys, trusted, err := s.read()
	if err != nil {
		return nil, err
	}
	return s.load(keys, trusted)
}

// warnOnHostMismatch logs a warning if no certificate is valid for the advertised host. Clients and other nodes also report this, but inconsistently
// and sometimes only as a failed handshake.
func (s *Server) warnOnHostMismatch() {
	if s.host == "" {
		return
	}
	var err error
	for _, pair := range s.Config().Certificates {
		if err = client.ForHost(pair.Leaf, s.host); err == nil {
			return
		}
	}
	s.log.Warn("TLS certificate does not match the host in advertised.listeners; clients that verify the hostname cannot connect",
		"host", s.host, "error", err)
}

// maxStore is the maximum size of a store in bytes. A store with 1,000 certificates is about 2 MiB.
const maxStore = 16 << 20

// read returns the contents of both stores, from their files or from inline configs. An unset store is empty.
func (s *Server) read() (keys, trusted []byte, err error) {
	for _, f := range []struct {
		into  *[]byte
		name  string
		store config.Store
	}{{&keys, "ssl.keystore.location", s.settings.Keys}, {&trusted, "ssl.truststore.location", s.settings.Trusted}} {
		if f.store.File == "" {
			*f.into = []byte(f.store.Key + f.store.PEM)
			continue
		}
		info, err := filewait.Stat(f.store.File)
		if err == nil && info.Size() > maxStore {
			err = fmt.Errorf("%s is too large for a keystore or truststore (%d bytes)", f.store.File, info.Size())
		}
		if err == nil {
			*f.into, err = filewait.ReadFile(f.store.File)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("listener %s: %s: %w", s.name, f.name, err)
		}
	}
	return keys, trusted, nil
}

func fingerprint(keys, trusted []byte) [sha256.Size]byte {
	a, b := sha256.Sum256(keys), sha256.Sum256(trusted)
	return sha256.Sum256(append(a[:], b[:]...))
}

// load builds the TLS configuration from the contents of the stores.
func (s *Server) load(keys, trusted []byte) (*material, error) {
	pairs, err := s.pairs(keys)
	if err != nil {
		return nil, err
	}
	pool, authorities, err := s.clientCAs(trusted)
	if err != nil {
		return nil, err
	}
	m := &material{from: fingerprint(keys, trusted), config: &tls.Config{
		Certificates: pairs, ClientCAs: pool, MinVersion: s.settings.MinVersion, MaxVersion: s.settings.MaxVersion,
		CipherSuites: s.settings.CipherSuites,
		ClientAuth: [...]tls.ClientAuthType{
			config.NoClientAuth: tls.NoClientCert, config.RequestedClientAuth: tls.VerifyClientCertIfGiven,
			config.RequiredClientAuth: tls.RequireAndVerifyClientCert,
		}[s.settings.ClientAuth],
	}}
	m.certificates = expiry.Inspect(expiry.Stores{
		Pairs: pairs, Keystore: cmp.Or(s.settings.Keys.File, "ssl.keystore.certificate.chain"),
		Trusted: authorities, Truststore: cmp.Or(s.settings.Trusted.File, "ssl.truststore.certificates"),
	})
	for _, p := range pairs {
		if m.ends.IsZero() || p.Leaf.NotAfter.Before(m.ends) {
			m.ends = p.Leaf.NotAfter
		}
	}
	return m, nil
}

func (s *Server) pairs(content []byte) (pairs []tls.Certificate, err error) {
	var parser stores.Parser
	from, store := "ssl.keystore.location="+s.settings.Keys.File, s.settings.Keys
	if store.File == "" {
		from = "ssl.keystore.key"
		pairs, err = parser.Inline(store.Key, store.PEM, s.settings.KeyPassword)
	} else {
		pairs, err = parser.Keys(content, store.Password, s.settings.KeyPassword)
	}
	if err != nil {
		return nil, fmt.Errorf("listener %s: %s: %w", s.name, from, err)
	}
	client.WarnSkipped(from, parser.Skipped)
	return pairs, nil
}

// clientCAs returns the CAs for verifying client certificates. A nil pool means the system CAs.
func (s *Server) clientCAs(content []byte) (*x509.CertPool, []*x509.Certificate, error) {
	from, store := "ssl.truststore.location="+s.settings.Trusted.File, s.settings.Trusted
	if store.Disabled {
		return x509.NewCertPool(), nil, nil
	}
	if !store.Set() {
		return nil, nil, nil
	}
	if store.File == "" {
		from = "ssl.truststore.certificates"
	}
	var parser stores.Parser
	trusted, err := parser.Trusted(content, store.Password)
	if err != nil {
		return nil, nil, fmt.Errorf("listener %s: %s: %w", s.name, from, err)
	}
	client.WarnSkipped(from, parser.Skipped)
	return stores.PoolOf(trusted), trusted, nil
}
