package admin

import (
	"context"
	"time"
)

// Certificate is when the certificate ends that a node shows to this client.
type Certificate struct {
	Node    int32     `json:"node"`
	Address string    `json:"address"`
	Ends    time.Time `json:"ends"`
}

// Certificates asks the nodes for their certificates, the brokers first. Those that show none are left out: all of them,
// where this client does not want any.
func (c *Cluster) Certificates(ctx context.Context) ([]Certificate, error) {
	all := []Certificate{}
	if c.access.Security.TLS("") == nil {
		return all, nil
	}
	nodes, err := c.registered(ctx)
	if err != nil {
		return nil, err
	}
	quorum := c.askForControllers(ctx, c.access.Brokers[0])
	nodes = append(nodes, quorum.beside(nodes)...)
	ends := make([]time.Time, len(nodes))
	eachBroker(nodes, func(i int, b *BrokerInfo) { ends[i] = c.certificateEnd(ctx, b.address()) })
	for i := range nodes {
		if !ends[i].IsZero() {
			all = append(all, Certificate{nodes[i].ID, nodes[i].address(), ends[i]})
		}
	}
	return all, nil
}
