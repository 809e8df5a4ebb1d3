package admin

import (
	"context"
	"time"

	"kvorum/admin/health"
)

// Health is the result of a cluster health check. See [health.Report].
type Health = health.Report

// Finding is one problem that the health check found. See [health.Finding].
type Finding = health.Finding

// Values of Finding.Of.
const (
	OfControllers = health.OfControllers
	OfBroker      = health.OfBroker
	OfPartitions  = health.OfPartitions
)

// Health checks the controllers, every broker and its disks, and every partition. See [health.Check].
func (c *Cluster) Health(ctx context.Context) (*Health, error) { return health.Check(ctx, c) }

// Certificate holds the expiry time of the TLS certificate that a node presents to this client. See [health.Certificate].
type Certificate = health.Certificate

// Certificates returns the certificate of each node, brokers first. See [health.Certificates].
func (c *Cluster) Certificates(ctx context.Context) ([]Certificate, error) {
	return health.Certificates(ctx, c)
}

// OfGroups is the Finding.Of value for findings about group coordinators. See [health.OfGroups].
const OfGroups = health.OfGroups

// OfMirrors is the Finding.Of value for findings about mirrors. See [health.OfMirrors].
const OfMirrors = health.OfMirrors

// OfTransactions is the Finding.Of value for findings about transactions. See [health.OfTransactions].
const OfTransactions = health.OfTransactions

// NodeState is the status that a node reports on its kvorum.metrics.listener. See [health.NodeState].
type NodeState = health.NodeState

// Nodes queries each address, which must be a node's kvorum.metrics.listener, and returns the results in the same order. See [health.Nodes].
func Nodes(ctx context.Context, addresses []string, within time.Duration) []NodeState {
	return health.Nodes(ctx, addresses, within)
}

// Nodes is like the Nodes function, but uses the cluster's CA and client certificate for addresses of the form https://HOST:PORT. See
// [health.ClusterNodes].
func (c *Cluster) Nodes(ctx context.Context, addresses []string, within time.Duration) []NodeState {
	return health.ClusterNodes(ctx, c, addresses, within)
}
