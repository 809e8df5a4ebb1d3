package broker

import (
	"context"
	"fmt"

	"kvorum/broker/replica/follower"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/security/link"
)

// maxResponseBytes limits the size of a response from a controller or another broker. The largest responses are Fetch and FetchSnapshot responses of
// 8 MiB, and admin responses that list every partition in the cluster.
const maxResponseBytes = 128 << 20

// linkOptions returns the options for a connection to a peer under the given client ID. peer is "controller" or "broker".
func (c *Config) linkOptions(peer, clientID string) link.Options {
	return link.Options{Dial: c.Dialer.Dial, ClientID: clientID, Peer: peer, MaxResponse: maxResponseBytes, Negotiate: true}
}

// brokerDialer returns a function that connects to another broker's inter-broker listener, with a client ID that names the purpose of the connections.
func (c *Config) brokerDialer(purpose string) func(context.Context, kafka.Endpoint) (*link.Conn, error) {
	own, options := c.Node.Broker.InterBrokerListener(), c.linkOptions("broker", fmt.Sprintf("broker-%d-%s", c.Node.ID, purpose))
	return func(ctx context.Context, to kafka.Endpoint) (*link.Conn, error) {
		to.Listener, to.Security = own.Name, own.Security // as in Apache Kafka, the local config determines the security protocol
		return link.Open(ctx, to, options)
	}
}

// peers implements follower.Peers. It connects to other brokers on the listener named by inter.broker.listener.name.
type peers struct {
	listener config.Listener
	options  link.Options
}

func newPeers(cfg *Config) *peers {
	options := cfg.linkOptions("broker", fmt.Sprintf("broker-%d-fetcher", cfg.Node.ID))
	options.Reuse = true // fetched records are written to the log before the next Fetch
	return &peers{listener: cfg.Node.Broker.InterBrokerListener(), options: options}
}

// Endpoint implements follower.Peers.
func (p *peers) Endpoint() string { return p.listener.Name }

// Dial implements follower.Peers.
func (p *peers) Dial(ctx context.Context, to kafka.Endpoint) (follower.Link, error) {
	to.Security = p.listener.Security // as in Apache Kafka, the local config determines the security protocol
	c, err := link.Open(ctx, to, p.options)
	if err != nil {
		return nil, err // avoid returning a non-nil Link that holds a nil connection
	}
	return c, nil
}
