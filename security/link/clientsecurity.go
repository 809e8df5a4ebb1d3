package link

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/internal/reload"
	"kvorum/security/expiry"
	"kvorum/security/login"
	"kvorum/security/stores"
)

// clientSecurity holds the TLS and SASL settings with which this node connects to the listeners of one name.
type clientSecurity struct {
	log *slog.Logger

	settings atomic.Pointer[reload.Value[login.Settings]]

	renewing   sync.Mutex // guards properties, and is held while files are read
	properties map[string]string

	mu      sync.Mutex
	failing map[kafka.Endpoint]failureState // endpoints at which TLS or authentication is failing
}

// failureState tracks the failures at one endpoint since the last successful connection.
type failureState struct {
	failures int
	loggedAt time.Time
}

// logInterval limits how often the failures at one endpoint are logged, because the node retries continuously.
const logInterval = time.Minute

func newClientSecurity(name string, properties map[string]string, log *slog.Logger) (*clientSecurity, error) {
	d := &clientSecurity{properties: properties, log: log.With("component", "link", "listener", name), failing: map[kafka.Endpoint]failureState{}}
	settings, err := openSettings(properties, nil)
	d.settings.Store(settings)
	return d, err
}

// openSettings loads the settings for properties. If base is not nil, they keep its tickets and tokens, whose issuer may be down.
func openSettings(properties map[string]string, base *login.Settings) (*reload.Value[login.Settings], error) {
	return reload.Open(func(previous *login.Settings) (*login.Settings, error) {
		from := cmp.Or(previous, base)
		if from == nil {
			return login.FromProperties(properties)
		}
		next, err := from.ReloadStores(properties)
		if err == nil {
			err = checkExpiry(next)
		}
		if err == nil && previous != nil { // The broker has validated a change of the properties before accepting it.
			err = stores.CheckOwnCertificate(previous.TLS(""), next.TLS(""))
		}
		return next, err
	}, login.StoreFiles(properties)...)
}

// current returns the settings for the next connection.
func (d *clientSecurity) current() *login.Settings { return d.settings.Load().Get() }

// CheckCredentials reloads the keystores and truststores that have changed, and checks the credentials for the next connections to other nodes. It must be
// called periodically.
func (d *Dialer) CheckCredentials(node kafka.NodeID) (all []problem.Problem) {
	for _, name := range slices.Sorted(maps.Keys(d.listeners)) {
		sec := d.listeners[name]
		changed, err := sec.settings.Load().Reload()
		if changed && err != nil {
			sec.log.Warn("cannot use the changed certificates for connections to other nodes, keeping the previous ones", "error", err)
		}
		all = slices.Concat(all, sec.current().CredentialProblems(node, expiry.Listeners), expiry.ReloadProblems(node, err))
	}
	return all
}

// Settings yields the name of each listener with the settings for the next connection to it.
func (d *Dialer) Settings(yield func(listener string, s *login.Settings) bool) {
	for _, name := range slices.Sorted(maps.Keys(d.listeners)) {
		if !yield(name, d.listeners[name].current()) {
			return
		}
	}
}

// renew switches to new properties if they are valid.
func (d *clientSecurity) renew(properties map[string]string) error {
	d.renewing.Lock()
	defer d.renewing.Unlock()
	if maps.Equal(properties, d.properties) {
		return nil
	}
	var base *login.Settings
	if maps.Equal(withoutTLS(properties), withoutTLS(d.properties)) {
		base = d.current()
	}
	next, err := openSettings(properties, base)
	if err == nil {
		err = checkExpiry(next.Get())
	}
	if err == nil {
		d.properties = properties
		d.settings.Store(next)
	}
	return err
}

func withoutTLS(properties map[string]string) map[string]string {
	rest := maps.Clone(properties)
	maps.DeleteFunc(rest, func(name, _ string) bool { return strings.HasPrefix(name, "ssl.") })
	return rest
}

// checkExpiry returns an error if a client certificate in s has expired.
func checkExpiry(s *login.Settings) error {
	tlsConfig := s.TLS("")
	if tlsConfig == nil {
		return nil
	}
	for _, c := range tlsConfig.Certificates {
		if c.Leaf != nil && c.Leaf.NotAfter.Before(time.Now()) {
			return fmt.Errorf("the new certificate expired on %s", c.Leaf.NotAfter.Format(time.DateTime))
		}
	}
	return nil
}

// outcome records the result of a connection attempt. The first failure is not logged, because a node that has just stopped also closes connections.
func (d *clientSecurity) outcome(at kafka.Endpoint, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil {
		delete(d.failing, at)
		return
	}
	t := d.failing[at]
	if t.failures++; t.failures > 1 && time.Since(t.loggedAt) >= logInterval {
		t.loggedAt = time.Now()
		d.log.Warn("TLS handshake or authentication with another node failed", "address", at.String(), "failures", t.failures, "error", err)
	}
	d.failing[at] = t // bounded by the number of endpoints that the cluster has ever had
}
