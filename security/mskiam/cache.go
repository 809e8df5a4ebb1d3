package mskiam

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

const (
	// rereadInterval applies to credentials without an expiry time, which another program may rotate in a file.
	rereadInterval = time.Minute
	// staticLifetime limits the use of such credentials after their source has failed or has been removed.
	staticLifetime = 5 * time.Minute
	// minRefreshInterval keeps reconnecting clients from flooding a credential source that fails.
	minRefreshInterval = 5 * time.Second
	// refreshTimeout limits the wait for new credentials while the previous ones are valid.
	refreshTimeout = 3 * time.Second
)

// cache shares an identity between connections. Unlike the SDK's cache, it refreshes credentials early and still uses them if that fails.
type cache struct {
	resolve func(ctx context.Context, brokerRegion string) (identity, error)

	// lock guards the fields below. Unlike with a mutex, a caller can stop waiting.
	lock      chan struct{}
	current   identity
	err       error // the result of the latest refresh
	refreshAt time.Time
}

func newCache(resolve func(context.Context, string) (identity, error)) *cache {
	return &cache{resolve: resolve, lock: make(chan struct{}, 1)}
}

// get returns the identity for the next authentication.
func (c *cache) get(ctx context.Context, brokerRegion string) (identity, error) {
	select {
	case c.lock <- struct{}{}:
		defer func() { <-c.lock }()
	case <-ctx.Done():
		return identity{}, fmt.Errorf("wait for AWS credentials: %w", context.Cause(ctx))
	}
	if !time.Now().Before(c.refreshAt) {
		c.refresh(ctx, brokerRegion)
	}
	if c.err != nil && !c.valid() {
		return identity{}, c.err
	}
	return c.current, nil
}

func (c *cache) valid() bool {
	return c.current.credentials.HasKeys() && !c.current.credentials.Expired()
}

// refresh replaces the identity. The next refresh is due after half of its lifetime, so a session that expires with its credentials reauthenticates with
// newer ones.
func (c *cache) refresh(ctx context.Context, brokerRegion string) {
	limited := ctx
	if c.valid() {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, refreshTimeout)
		defer cancel()
	}
	var next identity
	if next, c.err = c.resolve(limited, brokerRegion); c.err != nil {
		if ctx.Err() == nil || c.valid() { // A caller that gave up must not fail the next caller.
			c.refreshAt = time.Now().Add(minRefreshInterval)
		}
		return
	}
	interval := rereadInterval
	if next.credentials.CanExpire {
		interval = time.Until(next.credentials.Expires) / 2
	} else {
		next.credentials.CanExpire, next.credentials.Expires = true, time.Now().Add(staticLifetime)
	}
	if next.region = cmp.Or(next.region, c.current.region); next.region == "" {
		interval = 0 // The lookup of the instance's region may have failed only briefly.
	}
	c.current, c.refreshAt = next, time.Now().Add(max(interval, minRefreshInterval))
}
