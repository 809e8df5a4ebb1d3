package admin

import (
	"context"
	"time"
)

// Certificate holds the expiry time of the TLS certificate that a node presents to this client.
type Certificate struct {
	Node    int32     `json:"node"`
	Address string    `json:"address"`
	Ends    time.Time `json:"ends"`
}

// Certificates returns the certificate of each node, brokers first. Nodes that present no certificate are omitted. The result is empty if the client
// does not use TLS.
func (c *Cluster) Certificates(ctx context.Context) ([]Certificate, error) {
	all := []Certificate{}
	if c.access.Security.TLS("") == nil {
		return all, nil
	}
	nodes, err := c.registered(ctx)
	if err != nil {
		return nil, err
	}
	quorum := c.quorumThrough(ctx, c.access.Brokers[0])
	nodes = append(nodes, quorum.dedicatedControllers(nodes)...)
	ends := make([]time.Time, len(nodes))
	eachBroker(nodes, func(i int, b *BrokerInfo) { ends[i] = c.certificateExpiry(ctx, b.address()) })
	for i := range nodes {
		if !ends[i].IsZero() {
			all = append(all, Certificate{nodes[i].ID, nodes[i].address(), ends[i]})
		}
	}
	return all, nil
}
