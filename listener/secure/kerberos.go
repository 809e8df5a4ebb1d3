package secure

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/config"
	"kvorum/internal/bounded/fair"
	"kvorum/internal/filewait"
	"kvorum/security/kerberos"
	client "kvorum/security/login"
	"kvorum/security/principal"
)

// service is the Kerberos service of a listener. It accepts clients that have a ticket for it.
type service struct {
	name   kerberos.Name
	keytab string
	rules  principal.LocalRules
	// lastKeys is the result of the latest successful read of the keytab.
	lastKeys atomic.Pointer[kerberos.Keytab]
	// newerTicket is the latest ticket whose key version was later than any in the keytab, or nil.
	newerTicket atomic.Pointer[ticketVersion]
}

type ticketVersion struct {
	version int64
	at      time.Time
}

// openService checks that the keytab has keys for the service and parses the mapping rules.
func openService(k *config.Kerberos) (*service, error) {
	realms, err := client.Realms()
	if err != nil {
		return nil, err
	}
	s := &service{keytab: k.KeyTab}
	if s.name, err = kerberos.ParseName(k.Principal, realms.DefaultRealm); err != nil {
		return nil, err
	}
	if s.rules, err = principal.ParseLocalRules(k.Rules, cmp.Or(realms.DefaultRealm, s.name.Realm)); err != nil {
		return nil, fmt.Errorf("sasl.kerberos.principal.to.local.rules: %w", err)
	}
	if _, err = s.keys(); err != nil {
		return nil, err
	}
	return s, nil
}

// warnOnHostMismatch logs a warning if the service principal does not match the advertised host, from which clients derive the service that they
// request. An IP address or a short name may resolve to the full name and causes no warning.
func (s *service) warnOnHostMismatch(advertised string, log *slog.Logger) {
	own, host := "", strings.ToLower(advertised)
	if len(s.name.Parts) > 1 {
		own = strings.ToLower(s.name.Parts[1])
	}
	if host == "" || net.ParseIP(host) != nil || own == host || strings.HasPrefix(own, host+".") || strings.HasPrefix(host, own+".") {
		return
	}
	log.Warn("host in the Kerberos service principal does not match advertised.listeners; clients request tickets for the advertised host",
		"host", advertised, "principal", s.name.String())
}

// keys reads the keytab every time, because the file is small and new keys then take effect immediately. It returns the previous keys while the
// file system fails.
func (s *service) keys() (kerberos.Keytab, error) {
	keys, err := client.KeysOf(s.keytab, s.name)
	if err == nil {
		s.lastKeys.Store(&keys)
	} else if !filewait.IsOutage(err) {
		s.lastKeys.Store(nil)
	} else if last := s.lastKeys.Load(); last != nil {
		return *last, nil
	}
	return keys, err
}

// accept handles a client's first token.
func (s *service) accept(message []byte) (response []byte, c *kerberos.Context, err error) {
	keys, err := s.keys()
	if err != nil {
		return nil, nil, err
	}
	now := time.Now()
	a := kerberos.Acceptor{Keys: keys, Random: rand.Reader}
	a.First = func(client kerberos.Name, proof []byte) bool { return replays.first(client, proof, now) }
	a.Undecryptable = func(service kerberos.Name, version int64) {
		if service.Equal(s.name) && version > int64(keys[0].Version) {
			s.newerTicket.Store(&ticketVersion{version, now})
		}
	}
	return a.Accept(message, now)
}

// user maps a Kerberos principal to a user name.
func (s *service) user(of kerberos.Name) (string, error) { return s.rules.Name(of.Parts, of.Realm) }

// replayCache holds recent authenticators, so that an eavesdropper cannot replay them.
type replayCache struct {
	mu                sync.Mutex
	current, previous fair.Ledger[authenticatorHash]
	since             time.Time // when current was started
	// limit is the size of each generation. Beyond it, the principal with the most authenticators loses its oldest, even if that is still valid.
	limit int
}

type authenticatorHash [16]byte

// replays is shared by all listeners of the process, because their services may have the same keys. A full generation takes about 40 MB, and needs 400
// authentications per second.
var replays = replayCache{limit: 250_000}

// first records an authenticator and reports whether it is new within its validity period.
func (p *replayCache) first(client kerberos.Name, proof []byte, now time.Time) bool {
	sum := sha256.Sum256(proof)
	hash := authenticatorHash(sum[:])
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.since) > 2*kerberos.Skew {
		p.current, p.previous, p.since = fair.Ledger[authenticatorHash]{}, p.current, now
	}
	if p.current.Has(hash) || p.previous.Has(hash) {
		return false
	}
	p.current.Cache(hash, fair.OwnerOf(client.String(), netip.Addr{}), 1, p.limit, false, func(authenticatorHash) {})
	return true
}
