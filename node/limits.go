package node

import (
	"context"

	"kvorum/listener/quota"
	"kvorum/metadatalog/image"
)

// limitAddresses applies the per-IP connection rate quotas in the metadata (kafka-configs --entity-type ips) to the controller listeners until ctx is
// canceled.
func (c *controllerRole) limitAddresses(ctx context.Context) {
	for inForce := image.Empty(); ; {
		changed := c.ctl.WaitState()
		if im := c.ctl.State().Image; !im.SameClientQuotas(inForce) {
			c.quotas.Publish(quota.OfAddresses(im))
			inForce = im
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
