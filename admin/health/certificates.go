package health

import (
	"context"
	"time"

	"kvorum/admin/cluster"
	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
)

// Certificate holds the expiry time of the TLS certificate that a node presents to this client.
type Certificate struct {
	Node    int32     `json:"node"`
	Address string    `json:"address"`
	Ends    time.Time `json:"ends"`
}

// Certificates returns the certificate of each node, brokers first. Nodes that present no certificate are omitted. The result is empty if the client
// does not use TLS.
func Certificates(ctx context.Context, cl connection.Cluster) ([]Certificate, error) {
	c := conn.Of(cl)
	all := []Certificate{}
	if c.Access.Security.TLS("") == nil {
		return all, nil
	}
	nodes, err := cluster.Registered(ctx, c)
	if err != nil {
		return nil, err
	}
	quorum := quorumThrough(ctx, c, c.Access.Brokers[0])
	nodes = append(nodes, quorum.dedicatedControllers(nodes)...)
	ends := make([]time.Time, len(nodes))
	conn.EachBroker(nodes, func(i int, b *cluster.BrokerInfo) { ends[i] = certificateExpiry(ctx, c, b.Address()) })
	for i := range nodes {
		if !ends[i].IsZero() {
			all = append(all, Certificate{nodes[i].ID, nodes[i].Address(), ends[i]})
		}
	}
	return all, nil
}
