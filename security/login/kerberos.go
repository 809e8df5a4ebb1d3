package login

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"

	"kvorum/config"
	"kvorum/config/jaas"
	"kvorum/internal/filewait"
	"kvorum/security/kerberos"
)

// kerberosFromProperties builds the GSSAPI mechanism from client properties. Without sasl.jaas.config it uses the ticket cache of kinit.
func kerberosFromProperties(p map[string]string) (sasl.Mechanism, error) {
	line := jaas.Login{Module: config.KerberosModule, Options: map[string]string{"useTicketCache": "true"}}
	if text := p["sasl.jaas.config"]; text != "" {
		var err error
		if line, err = jaas.Parse(text); err != nil {
			return nil, fmt.Errorf("sasl.jaas.config: %w", err)
		}
	}
	mechanism, err := Kerberos(line, cmp.Or(p["sasl.kerberos.service.name"], line.Options["serviceName"], "kafka"))
	if err != nil {
		return nil, fmt.Errorf("sasl.jaas.config: %w", err)
	}
	return mechanism, nil
}

// Kerberos returns a GSSAPI mechanism for service. As in Java, the JAAS entry specifies either a keytab or the ticket cache of kinit.
func Kerberos(line jaas.Login, service string) (sasl.Mechanism, error) {
	if !strings.HasSuffix("."+line.Module, ".Krb5LoginModule") {
		return nil, fmt.Errorf("login module %s is not supported; use %s for Kerberos", line.Module, config.KerberosModule)
	}
	realms, err := Realms()
	if err != nil {
		return nil, err
	}
	k := &gssapiMechanism{service: service, kdcs: kdcs{realms: realms, timeout: kdcTimeout}, tickets: map[string]ticket{}}
	k.keytab = strings.TrimPrefix(line.Options["keyTab"], "FILE:")
	switch principal := line.Options["principal"]; {
	case k.keytab != "" && principal == "":
		return nil, fmt.Errorf("keyTab requires a principal, as in %s", config.KerberosJAASExample)
	case k.keytab != "":
		if k.client, err = kerberos.ParseName(principal, realms.DefaultRealm); err == nil {
			_, err = KeysOf(k.keytab, k.client)
		}
	case strings.EqualFold(line.Options["useTicketCache"], "true"):
		k.cache, err = cacheFile(cmp.Or(line.Options["ticketCache"], os.Getenv("KRB5CCNAME")))
	default:
		err = fmt.Errorf("set either useTicketCache=true, to use tickets from kinit, or keyTab, as in %s", config.KerberosJAASExample)
	}
	if err != nil {
		return nil, err
	}
	return k, nil
}

// KeysOf reads the keys of a principal from a keytab file.
func KeysOf(file string, client kerberos.Name) (kerberos.Keytab, error) {
	text, err := filewait.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read the keys of %s: %w", client, err)
	}
	all, err := kerberos.ParseKeytab(text)
	if err == nil {
		all, err = all.Of(client)
	}
	if err != nil {
		return nil, fmt.Errorf("the keytab %s: %w", file, err)
	}
	return all, nil
}

// cacheFile returns the path of the credential cache with the given name, in the syntax of KRB5CCNAME.
func cacheFile(name string) (string, error) {
	kind, path, typed := strings.Cut(name, ":")
	switch {
	case name == "":
		return fmt.Sprintf("/tmp/krb5cc_%d", os.Getuid()), nil
	case !typed || strings.HasPrefix(name, "/"):
		return name, nil
	case kind == "FILE":
		return path, nil
	}
	return "", fmt.Errorf("unsupported credential cache %s: only file caches can be read; run KRB5CCNAME=FILE:/PATH kinit", name)
}

// gssapiMechanism authenticates to a service on any host, and obtains tickets on demand. It is safe for concurrent use.
type gssapiMechanism struct {
	service string
	kdcs    kdcs
	client  kerberos.Name // set if keytab is used
	keytab  string
	cache   string // set if no keytab is used

	renewAt renewals    // owned by the caller of RefreshTickets
	kdcDown atomic.Bool // the latest call of RefreshTickets reached no KDC

	// mu is not held during a KDC request, so a connection that has a ticket never waits for one that has none.
	mu      sync.Mutex
	tgt     *kerberos.Ticket
	tickets map[string]ticket // by host
}

// ticket is a cached service ticket. tried is the start of the first attempt with it since the last success, or zero if there has been none.
type ticket struct {
	*kerberos.Ticket
	tried time.Time
}

// Name implements sasl.Mechanism.
func (k *gssapiMechanism) Name() string { return config.GSSAPI }

// Authenticate implements sasl.Mechanism. host may include a port.
func (k *gssapiMechanism) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.ToLower(host)
	t, err := k.serviceTicket(ctx, host)
	if err != nil {
		return nil, nil, fmt.Errorf("get a ticket for %s/%s: %w", k.service, host, err)
	}
	token, opening := t.Open(time.Now(), rand.Reader)
	return &exchange{opening: opening, keep: func() { k.set(host, ticket{Ticket: t}) }}, token, nil
}

const (
	// minTicketLifetime is the remaining lifetime below which a ticket is replaced.
	minTicketLifetime = time.Minute
	// attemptTimeout is how long an authentication attempt may be pending before it counts as failed.
	attemptTimeout = time.Second
)

// serviceTicket returns a ticket for the service on host. It reuses the cached ticket unless an attempt with it has failed, because the service key
// may have changed. If no KDC is reachable, it falls back to the cached ticket.
func (k *gssapiMechanism) serviceTicket(ctx context.Context, host string) (*kerberos.Ticket, error) {
	old, failed := k.cached(host)
	if old != nil && (!failed || k.kdcDown.Load()) {
		return old, nil
	}
	if old != nil {
		timeout := k.kdcs.timeout
		if deadline, ok := ctx.Deadline(); ok {
			timeout = min(timeout, time.Until(deadline)/2) // leave time to authenticate with the cached ticket
		}
		short, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		ctx = short
	}
	next, err := k.get(ctx, host)
	if err == nil {
		k.set(host, ticket{next, time.Now()})
		return next, nil
	}
	if rejected := (*kerberos.KRBError)(nil); old != nil && !errors.As(err, &rejected) {
		return old, nil
	}
	return nil, err
}

// cached returns the cached ticket for host, or nil, and records the start of an attempt. failed reports whether an earlier attempt counts as failed.
func (k *gssapiMechanism) cached(host string) (t *kerberos.Ticket, failed bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	have, now := k.tickets[host], time.Now()
	if have.Ticket == nil || have.Expires.Sub(now) < minTicketLifetime {
		return nil, false
	}
	if have.tried.IsZero() {
		have.tried = now
		k.tickets[host] = have
	}
	return have.Ticket, now.Sub(have.tried) > attemptTimeout
}

func (k *gssapiMechanism) set(host string, t ticket) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.tickets[host] = t
}

// get requests a new service ticket. It reuses the TGT unless that is about to expire.
func (k *gssapiMechanism) get(ctx context.Context, host string) (*kerberos.Ticket, error) {
	k.mu.Lock()
	tgt := k.tgt
	k.mu.Unlock()
	if tgt == nil || time.Until(tgt.Expires) < minTicketLifetime {
		var err error
		if tgt, err = k.getTGT(ctx); err != nil {
			return nil, err
		}
		k.setTGT(tgt)
	}
	t, err := k.followReferrals(ctx, tgt, host)
	if rejected := (*kerberos.KRBError)(nil); errors.As(err, &rejected) {
		k.setTGT(nil) // the KDC may no longer accept the TGT
	}
	return t, err
}

func (k *gssapiMechanism) setTGT(tgt *kerberos.Ticket) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.tgt = tgt
}

// getTGT reads the TGT from the credential cache, or requests it with the latest key that the KDC accepts.
func (k *gssapiMechanism) getTGT(ctx context.Context) (*kerberos.Ticket, error) {
	if k.keytab == "" {
		text, err := filewait.ReadFile(k.cache)
		if err != nil {
			return nil, fmt.Errorf("%w; run kinit to get tickets", err)
		}
		t, err := kerberos.ParseCache(text)
		if err == nil && time.Until(t.Expires) < minTicketLifetime {
			err = fmt.Errorf("TGT for %s has expired; run kinit", t.Client)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", k.cache, err)
		}
		return t, nil
	}
	keys, err := KeysOf(k.keytab, k.client)
	for _, e := range keys {
		var t *kerberos.Ticket
		t, err = k.kdcs.request(ctx, e.Key.RequestTGT(k.client, time.Now(), rand.Reader))
		rejected := (*kerberos.KRBError)(nil)
		if !errors.As(err, &rejected) || rejected.Code != kerberos.NoSuchEType && rejected.Code != kerberos.WrongKey {
			return t, err
		}
	}
	return nil, err
}

// maxRealms limits the number of realms on the path to a service.
const maxRealms = 8

// followReferrals requests a ticket for the service on host. If krb5.conf or a KDC referral places the service in another realm, it obtains
// cross-realm TGTs on the way.
func (k *gssapiMechanism) followReferrals(ctx context.Context, t *kerberos.Ticket, host string) (*kerberos.Ticket, error) {
	realm := k.kdcs.realms.RealmOf(host)
	for range maxRealms {
		wanted := []string{k.service, host}
		if realm != "" && realm != t.TGTRealm() {
			wanted = kerberos.TGSName(realm)
		} else {
			realm = "" // from here on, follow the KDCs' referrals
		}
		next, err := k.kdcs.request(ctx, t.RequestTicket(wanted, time.Now(), rand.Reader))
		if err != nil || next.TGTRealm() == "" {
			return next, err
		}
		t = next
	}
	return nil, fmt.Errorf("too many KDC referrals; the last was to realm %s", t.TGTRealm())
}

// exchange is one SASL GSSAPI exchange (RFC 4752). The server proves that it decrypted the ticket and offers security layers. The client selects
// none, and leaves integrity and encryption to TLS.
type exchange struct {
	opening *kerberos.PendingContext
	context *kerberos.Context // nil until the server has responded
	chosen  bool
	keep    func() // marks the ticket as working
}

// Challenge implements sasl.Session.
func (e *exchange) Challenge(challenge []byte) (done bool, response []byte, err error) {
	switch {
	case e.context == nil:
		e.context, err = e.opening.Confirm(challenge)
		return false, []byte{}, err
	case !e.chosen:
		offer, err := e.context.Check(challenge)
		if err != nil {
			return false, nil, err
		}
		const noSecurityLayer = 1
		if len(offer) < 4 || offer[0]&noSecurityLayer == 0 {
			return false, nil, errors.New("server requires a GSSAPI security layer (integrity or encryption), which is not supported: use TLS")
		}
		e.chosen = true
		return false, e.context.Sign([]byte{noSecurityLayer, 0, 0, 0}), nil
	}
	e.keep()
	return true, nil, nil
}
