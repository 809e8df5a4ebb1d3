package mskiam

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"kvorum/security/awscreds"
)

// staticLifetime limits the use of credentials without an expiry time after their source has failed or has been removed.
const staticLifetime = 5 * time.Minute

// cache shares an identity between connections.
type cache struct {
	options     options
	credentials *awscreds.Cache
	// region is nil while it is unknown.
	region atomic.Pointer[string]
}

func newCache(o options) *cache {
	return &cache{options: o, credentials: awscreds.NewCache(staticLifetime)}
}

// get returns the identity for the next authentication.
func (c *cache) get(ctx context.Context, brokerRegion string) (id identity, err error) {
	refreshed := false
	id.credentials, err = c.credentials.Get(ctx, func(ctx context.Context) (found aws.Credentials, err error) {
		refreshed = true
		id, err = c.options.resolve(ctx, brokerRegion)
		return id.credentials, err
	})
	if err == nil && !refreshed && brokerRegion == "" && c.region.Load() == nil { // The lookup of the instance's region may have failed only briefly.
		if cfg, err := awscreds.Load(ctx, "", c.options.loadOptions()...); err == nil {
			id.region = regionOf(ctx, cfg)
		}
	}
	if id.region != "" {
		c.region.Store(new(id.region))
	} else if known := c.region.Load(); known != nil {
		id.region = *known
	}
	return id, err
}
