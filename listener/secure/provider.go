package secure

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/config"
	"kvorum/internal/backoff"
	"kvorum/internal/clock"
	"kvorum/internal/filewait"
	"kvorum/security/jwt"
	client "kvorum/security/login"
	"kvorum/security/sasl"
)

const (
	// minRefreshInterval is the minimum time between two fetches of the JWKS, however many clients present tokens with unknown keys.
	minRefreshInterval = time.Second
	// refreshWaitTimeout is how long an authentication waits for the JWKS to be refreshed.
	refreshWaitTimeout = 3 * time.Second
)

// errNoKeys means that a token cannot be validated yet. As with errStaleMetadata, the client gets no response, so that it retries.
var errNoKeys = errors.New("the OAuth provider's JWKS has not been fetched yet")

// provider validates the tokens of an OAuth provider. The watch loop fetches its JWKS. If a fetch fails, the last good keys stay in use.
type provider struct {
	settings *config.OAuth
	log      *slog.Logger
	file     string // path of the JWKS; if empty, remote fetches it
	remote   *client.Provider
	keys     atomic.Pointer[jwt.Keys]
	failure  atomic.Pointer[error] // nil unless the latest fetch failed

	refreshRequested chan struct{} // capacity 1; an authentication needs fresh keys
	mu               sync.Mutex
	refreshed        chan struct{} // closed when the next fetch completes or fails
}

// openProvider returns a provider and loads the JWKS if it is a file. A remote JWKS is fetched later, so an unreachable provider does not prevent
// startup.
func openProvider(o *config.OAuth, log *slog.Logger) (*provider, error) {
	p := &provider{settings: o, log: log, refreshRequested: make(chan struct{}, 1), refreshed: make(chan struct{})}
	if o.Keys == "" {
		log.Warn("OAUTHBEARER accepts unsigned tokens, so any client can authenticate as any user (kvorum.sasl.oauthbearer.unsecured)")
		return p, nil
	}
	if p.file = client.FileOf(o.Keys); p.file != "" {
		return p, p.refresh(context.Background())
	}
	var err error
	p.remote, err = client.NewProvider(o.Keys, o.TLS)
	return p, err
}

// check validates a token and returns its identity.
func (p *provider) check(token string) (sasl.Identity, error) {
	if p.settings.Keys == "" {
		return identity(jwt.Unsigned(token, p.settings, time.Now()))
	}
	if keys := p.keys.Load(); keys != nil {
		if who, err := identity(keys.Check(token, p.settings, time.Now())); !errors.Is(err, jwt.ErrUnknownKey) {
			return who, err
		}
	}
	keys := p.awaitRefresh()
	if keys == nil {
		return sasl.Identity{}, errNoKeys
	}
	return identity(keys.Check(token, p.settings, time.Now()))
}

func identity(subject string, ends time.Time, err error) (sasl.Identity, error) {
	if err != nil {
		return sasl.Identity{}, fmt.Errorf("invalid token: %w", err)
	}
	return sasl.Identity{User: subject, Expires: ends}, nil
}

// awaitRefresh requests a fetch of the JWKS, waits up to refreshWaitTimeout and returns the current keys. It returns nil if no fetch has ever
// succeeded.
func (p *provider) awaitRefresh() *jwt.Keys {
	p.mu.Lock()
	refreshed := p.refreshed
	p.mu.Unlock()
	select {
	case p.refreshRequested <- struct{}{}:
	default: // a refresh is already requested
	}
	timer := time.NewTimer(refreshWaitTimeout)
	defer timer.Stop()
	select {
	case <-refreshed:
	case <-timer.C:
	}
	return p.keys.Load()
}

// watch fetches the JWKS periodically and on request, until ctx is done.
func (p *provider) watch(ctx context.Context) {
	if p.settings.Keys == "" {
		return
	}
	pause := p.interval()
	if p.keys.Load() == nil {
		pause = 0
	}
	for failures := 0; ; {
		timer := time.NewTimer(pause)
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-timer.C:
		case <-p.refreshRequested:
			timer.Stop()
		}
		select {
		case <-p.refreshRequested: // the following fetch satisfies all requests so far
		default:
		}
		err := p.refresh(ctx)
		if ctx.Err() != nil {
			return
		}
		pause, failures = p.nextDelay(err, failures)
		if !clock.Sleep(ctx, minRefreshInterval) {
			return
		}
	}
}

// nextDelay records the result of a fetch that follows the given number of consecutive failures. It returns the delay before the next fetch and the
// new number of failures. Only the first failure and the recovery are logged.
func (p *provider) nextDelay(err error, failures int) (time.Duration, int) {
	switch {
	case err == nil && failures > 0:
		p.log.Info("fetching the OAuth provider's JWKS has recovered")
	case err != nil && failures == 0 && p.lacksKeys():
		p.log.Error("failed to fetch the OAuth provider's JWKS; no token can be validated until a retry succeeds", "error", err)
	case err != nil && failures == 0:
		p.log.Warn("failed to fetch the OAuth provider's JWKS; keeping the previous keys", "error", err)
	}
	if err == nil {
		p.failure.Store(nil)
		return p.interval(), 0
	}
	p.failure.Store(&err)
	retry := backoff.Schedule{Initial: max(p.settings.Backoff, time.Millisecond), Max: max(p.settings.MaxBackoff, time.Millisecond)}
	return retry.Delay(failures + 1), failures + 1
}

// interval returns the time between periodic fetches.
func (p *provider) interval() time.Duration {
	if p.file != "" {
		return min(p.settings.Refresh, pollInterval)
	}
	return p.settings.Refresh
}

// refresh fetches the JWKS and wakes the authentications that wait for it.
func (p *provider) refresh(ctx context.Context) error {
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		close(p.refreshed)
		p.refreshed = make(chan struct{})
	}()
	text, err := p.fetch(ctx)
	if err != nil {
		return err
	}
	keys, skipped, err := jwt.ParseKeys(text)
	if err != nil {
		return err
	}
	client.WarnSkipped("sasl.oauthbearer.jwks.endpoint.url", skipped)
	p.keys.Store(&keys)
	return nil
}

// fetch returns the raw JWKS from the file or URL.
func (p *provider) fetch(ctx context.Context) ([]byte, error) {
	if p.file != "" {
		return filewait.ReadFile(p.file)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.settings.Keys, nil)
	if err != nil {
		return nil, err
	}
	status, text, err := p.remote.Do(req)
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("%s returned HTTP status %d", req.URL.Redacted(), status)
	}
	return text, err
}
