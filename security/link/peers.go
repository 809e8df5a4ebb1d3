package link

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
)

// Cluster tells a Dialer which nodes it may have to connect to.
type Cluster struct {
	ID   string
	Self kafka.NodeID
	// Peers returns the current endpoints, including this node's own. It must be safe for concurrent use and must not block.
	Peers func() []Peer
}

// Peer is one endpoint of a node.
type Peer struct {
	kafka.Endpoint
	// Node is kafka.NoNode for a bootstrap address, which may lead to any node of the cluster.
	Node kafka.NodeID
	// Version changes when the node restarts.
	Version int64
	// Required is true if the node is running and this node must be able to reach it. On Kubernetes, the name of a stopped node does not resolve.
	Required bool
	// OnDemand is true if Watch must ignore the endpoint.
	OnDemand bool
}

// errUnidentified means that the node at a remembered address runs Apache Kafka.
var errUnidentified = errors.New("the node at the last known address does not identify itself")

// rememberedConn is a connection to the last known address of a name that does not resolve. Open verifies the peer before it returns the connection.
type rememberedConn struct {
	net.Conn
	dialer *Dialer
}

// nodesAt returns the nodes that an endpoint belongs to. If there are none, a remembered address cannot be verified.
func (d *Dialer) nodesAt(to kafka.Endpoint) (nodes []kafka.NodeID) {
	if cluster := d.cluster.Load(); cluster != nil {
		for _, p := range cluster.Peers() {
			if p.Host == to.Host && p.Port == to.Port {
				nodes = append(nodes, p.Node)
			}
		}
	}
	return nodes
}

// verifyPeer checks that c leads to the node that its endpoint belongs to. TLS does not prove that, because nodes may share a certificate.
func (d *Dialer) verifyPeer(ctx context.Context, c *Conn) error {
	req := NewAPIVersionsRequest()
	protocol.QueryIdentity(req)
	resp, err := c.exchange(ctx, req)
	if err != nil {
		return err
	}
	clusterID, node, ok := protocol.IdentityIn(resp.(*kmsg.ApiVersionsResponse))
	if !ok {
		return errUnidentified
	}
	// NoNode is below every node ID, so it is the maximum only if the endpoint is nothing but a bootstrap address.
	expected := d.nodesAt(c.to)
	if clusterID != d.cluster.Load().ID || len(expected) == 0 || !slices.Contains(expected, node) && slices.Max(expected) != kafka.NoNode {
		return fmt.Errorf("connect to %s %s: the DNS lookup failed, and the last known address %s now belongs to node %d of cluster %.100q",
			c.options.Peer, c.to, c.socket.RemoteAddr(), node, clusterID)
	}
	d.names.Confirm(c.to.Host, c.socket)
	return nil
}
