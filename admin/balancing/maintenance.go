package balancing

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/protocol/balancer"
)

// markTimeout limits how long a mark can delay a broker's restart while no controller is active.
const markTimeout = 10 * time.Second

// MarkMaintenance keeps the balancer from starting moves until ClearMaintenance, and reports whether the broker now has a mark. The mark is stored in
// every mode, because auto mode or a decommission can begin during the maintenance. It is not an error if the cluster needs no mark: it has no
// balancer, a migration from ZooKeeper already holds the balancer, or the broker is not registered.
func (c *Client) MarkMaintenance(ctx context.Context, broker int32) (marked bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	_, err = c.Alter(ctx, balancer.Change{Action: balancer.StartMaintenance, Broker: &broker})
	if errors.Is(err, ErrUnsupported) || errors.Is(err, kerr.UnsupportedVersion) || errors.Is(err, kerr.BrokerIDNotRegistered) {
		return false, nil
	}
	return err == nil, err
}

// ClearMaintenance removes the maintenance mark of a broker, and reports whether it found one. If it also returns an error, the mark may remain.
func (c *Client) ClearMaintenance(ctx context.Context, broker int32) (found bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	status, err := c.Status(ctx, 1)
	switch {
	case errors.Is(err, ErrUnsupported):
		return false, nil
	case err != nil || !Marked(status, broker):
		return false, err
	}
	_, err = c.Alter(ctx, balancer.Change{Action: balancer.EndMaintenance, Broker: &broker})
	return true, err
}
