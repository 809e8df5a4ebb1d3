package awscreds

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
)

const (
	// RereadInterval applies to credentials without an expiry time, which another program may rotate in a file.
	RereadInterval = 10 * time.Second
	// minRefreshInterval keeps callers from flooding a credential source that fails.
	minRefreshInterval = 5 * time.Second
	// refreshTimeout limits the wait for new credentials while the previous ones are valid.
	refreshTimeout = 3 * time.Second
	// urgentLifetime is the remaining lifetime at which a refresh may take a quarter of it, so that a slow source also succeeds in time.
	urgentLifetime = 2 * time.Minute
	// instanceGrace extends the credentials of an instance's role while they cannot be refreshed. They last about six hours, but the SDK reports at most one.
	instanceGrace = 5 * time.Hour
)

// Cache shares credentials between requests. Unlike the SDK's cache, it refreshes credentials early and still uses them if that fails.
type Cache struct {
	staticLifetime time.Duration
	// refreshing is held during a refresh. Unlike with a mutex, a caller can stop waiting.
	refreshing chan struct{}
	state      atomic.Pointer[cacheState]
}

type cacheState struct {
	credentials aws.Credentials
	err         error // the result of the latest refresh
	refreshAt   time.Time
}

// NewCache returns an empty cache. staticLifetime limits the use of credentials without an expiry time since they were last read. 0 is no limit.
func NewCache(staticLifetime time.Duration) *Cache {
	c := &Cache{staticLifetime: staticLifetime, refreshing: make(chan struct{}, 1)}
	c.state.Store(new(cacheState))
	return c
}

// Current returns the latest credentials, which may be empty or expired.
func (c *Cache) Current() aws.Credentials { return c.state.Load().credentials }

// Get returns the credentials for the next request. It calls resolve, never concurrently, if a refresh is due. While the credentials are valid, only
// the caller that refreshes them waits.
func (c *Cache) Get(ctx context.Context, resolve aws.CredentialsProviderFunc) (aws.Credentials, error) {
	if s := c.state.Load(); s.valid() {
		select {
		case c.refreshing <- struct{}{}:
		default:
			return s.credentials, nil
		}
	} else {
		select {
		case c.refreshing <- struct{}{}:
		case <-ctx.Done():
			return aws.Credentials{}, fmt.Errorf("wait for AWS credentials: %w", context.Cause(ctx))
		}
	}
	defer func() { <-c.refreshing }()
	s := c.state.Load()
	if !time.Now().Before(s.refreshAt) {
		s = s.refreshed(ctx, resolve, c.staticLifetime)
		c.state.Store(s)
	}
	if s.err != nil && !s.valid() {
		return aws.Credentials{}, s.err
	}
	return s.credentials, nil
}

func (s *cacheState) valid() bool {
	c := s.credentials
	if s.err != nil && c.Source == ec2rolecreds.ProviderName {
		c.Expires = c.Expires.Add(instanceGrace)
	}
	return c.HasKeys() && !c.Expired()
}

// refreshed returns the state after a refresh. The next refresh is due after half of the lifetime, so a session that expires with its credentials
// reauthenticates with newer ones.
func (s *cacheState) refreshed(ctx context.Context, resolve aws.CredentialsProviderFunc, staticLifetime time.Duration) *cacheState {
	limited := ctx
	if s.valid() {
		timeout := refreshTimeout
		if left := time.Until(s.credentials.Expires); left < urgentLifetime {
			timeout = max(timeout, left/4)
		}
		if deadline, ok := ctx.Deadline(); ok {
			timeout = min(timeout, time.Until(deadline)/2) // The caller needs the remaining time for its request.
		}
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	next, err := resolve(limited)
	switch {
	case err == nil && next.CanExpire:
		return &cacheState{next, nil, time.Now().Add(max(time.Until(next.Expires)/2, minRefreshInterval))}
	case err == nil:
		next.CanExpire, next.Expires = staticLifetime > 0, time.Now().Add(staticLifetime)
		return &cacheState{next, nil, time.Now().Add(RereadInterval)}
	case ctx.Err() != nil && !s.valid(): // A caller that gave up must not fail the next caller.
		return &cacheState{s.credentials, err, s.refreshAt}
	}
	return &cacheState{s.credentials, err, time.Now().Add(max(time.Until(s.credentials.Expires)/20, minRefreshInterval))}
}
