package link

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/security/expiry"
	"kvorum/security/login"
)

// clientSecurity holds the TLS and SASL settings with which this node connects to the listeners of one name.
type clientSecurity struct {
	log *slog.Logger

	settings atomic.Pointer[login.Settings]

	// loading is held while files are read, so a dial never waits for it.
	loading    sync.Mutex
	properties map[string]string
	// files identifies the versions of the keystore and truststore from which settings was loaded. rejected identifies the latest versions that failed
	// to load.
	files, rejected login.Stamps
	reloadErr       error // nil if settings matches the files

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
	d.files = login.StampsOf(properties)
	settings, err := login.FromProperties(properties)
	d.settings.Store(settings)
	return d, err
}

// current returns the settings for the next connection. It reloads the keystore and truststore if they have changed, and keeps the previous settings
// if the new files are invalid.
func (d *clientSecurity) current() *login.Settings {
	if d.loading.TryLock() {
		defer d.loading.Unlock()
		d.reloadErr = d.reload()
	}
	return d.settings.Load()
}

// reload loads the stores if they have changed. The caller must hold loading.
func (d *clientSecurity) reload() error {
	files := login.StampsOf(d.properties)
	if files == d.files {
		return nil
	}
	known := d.reloadErr != nil && files == d.rejected
	if _, unreadable := errors.AsType[*fs.PathError](d.reloadErr); known && !unreadable { // A file can become readable without changing.
		return d.reloadErr
	}
	next, err := d.settings.Load().ReloadStores(d.properties)
	if err == nil {
		err = checkExpiry(next)
	}
	if err == nil {
		d.files = files
		d.settings.Store(next)
	} else if !known {
		d.rejected = files
		d.log.Warn("cannot use the changed certificates for connections to other nodes, keeping the previous ones", "error", err)
	}
	return err
}

func (d *clientSecurity) reloadProblems(node kafka.NodeID) []problem.Problem {
	d.loading.Lock()
	defer d.loading.Unlock()
	return expiry.ReloadProblems(node, d.reloadErr)
}

// CredentialProblems checks the credentials for the next connections to other nodes. It reads their files.
func (d *Dialer) CredentialProblems(node kafka.NodeID) (all []problem.Problem) {
	for _, name := range slices.Sorted(maps.Keys(d.listeners)) {
		all = append(all, d.listeners[name].current().CredentialProblems(node, expiry.Listeners)...)
		all = append(all, d.listeners[name].reloadProblems(node)...)
	}
	return all
}

// renew switches to new properties if they are valid.
func (d *clientSecurity) renew(properties map[string]string) error {
	d.loading.Lock()
	defer d.loading.Unlock()
	if maps.Equal(properties, d.properties) {
		return nil
	}
	files := login.StampsOf(properties)
	load := login.FromProperties
	if maps.Equal(withoutTLS(properties), withoutTLS(d.properties)) {
		load = d.settings.Load().ReloadStores // This keeps the tickets and tokens, whose issuer may be down.
	}
	next, err := load(properties)
	if err == nil {
		err = checkExpiry(next)
	}
	if err == nil {
		d.properties, d.files, d.reloadErr = properties, files, nil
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
