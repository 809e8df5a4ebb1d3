package balancing

import (
	"context"
	"errors"

	"kvorum/protocol/balancer"
)

// MarkMaintenance keeps the balancer from starting moves until ClearMaintenance, and reports whether the broker now has a mark. It writes nothing if
// the cluster has no balancer or the balancer executes no moves. If the balancer is enabled during the maintenance, it recognizes the broker by its
// position in the replica lists.
func (c *Client) MarkMaintenance(ctx context.Context, broker int32) (marked bool, err error) {
	status, err := c.Status(ctx, 1)
	switch {
	case errors.Is(err, ErrUnsupported):
		return false, nil
	case err != nil:
		return false, err
	case Marked(status, broker):
		return true, nil
	case !Executes(status):
		return false, nil
	}
	_, err = c.Alter(ctx, balancer.Change{Action: balancer.StartMaintenance, Broker: &broker})
	return err == nil, err
}

// ClearMaintenance removes the maintenance mark of a broker, and reports whether it found one. If it also returns an error, the mark may remain.
func (c *Client) ClearMaintenance(ctx context.Context, broker int32) (found bool, err error) {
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
