// Package balancing controls the balancer, which runs on the active controller: read its status, pause it, mark a broker for maintenance, or decommission
// a broker. To plan and run reassignments yourself, use [kvorum/admin/reassign].
//
// Call [New] once and keep the [Client], which remembers the route to the controller between polls. The error matches [ErrUnsupported] if the cluster has
// no balancer.
package balancing

import (
	"context"
	"errors"
	"fmt"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/protocol"
	"kvorum/protocol/balancer"
)

// ErrUnsupported is the error of every request to a cluster whose active controller has no balancer.
var ErrUnsupported = errNoBalancer

var errNoBalancer = fmt.Errorf("this cluster has no balancer: %w", conn.ErrNotServed)

// Client sends requests to the balancer of a cluster. It is not safe for concurrent use.
type Client struct {
	describe, alter conn.ControllerClient
}

// New returns a client that uses the connections of c. It sends no request.
func New(c connection.Cluster) *Client {
	return &Client{
		describe: conn.ControllerClient{Cluster: conn.Of(c), Key: protocol.KeyDescribeBalancer},
		alter:    conn.ControllerClient{Cluster: conn.Of(c), Key: protocol.KeyAlterBalancer},
	}
}

// Status returns what the balancer is doing, with the first planMoves moves of its plan; 0 selects balancer.DefaultPlanMoves. It requires the
// DESCRIBE permission on the cluster.
func (c *Client) Status(ctx context.Context, planMoves int) (*balancer.Status, error) {
	status := new(balancer.Status)
	if err := c.describe.Query(ctx, "", balancer.Query{PlanMoves: planMoves}, status); err != nil {
		return nil, requestError("describe the balancer", err)
	}
	return status, nil
}

// Alter pauses or resumes the balancer, starts or cancels a decommission, or sets or clears a maintenance mark. It requires the ALTER permission on
// the cluster.
func (c *Client) Alter(ctx context.Context, change balancer.Change) (result balancer.Result, err error) {
	subject := "balancer"
	if change.Broker != nil {
		subject = fmt.Sprint(*change.Broker)
	}
	audited := subject
	if change.ValidateOnly {
		audited = ""
	}
	if err := c.alter.Query(ctx, audited, change, &result); err != nil {
		return result, requestError(operation(change.Action, subject), err)
	}
	return result, nil
}

// operation names an action for an error message.
func operation(action balancer.Action, subject string) string {
	switch action {
	case balancer.StartDecommission:
		return "decommission broker " + subject
	case balancer.CancelDecommission:
		return "cancel the decommission of broker " + subject
	case balancer.StartMaintenance:
		return "set the maintenance mark of broker " + subject
	case balancer.EndMaintenance:
		return "clear the maintenance mark of broker " + subject
	}
	return string(action) + " the " + subject
}

func requestError(operation string, err error) error {
	if errors.Is(err, conn.ErrNotServed) {
		return ErrUnsupported
	}
	return fmt.Errorf("%s: %w", operation, err)
}
