package node

import (
	"context"
	"encoding/binary"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/security/link"
)

// watchPeers keeps the addresses of the other nodes, and the Kerberos tickets for them, current until ctx is done.
func (n *running) watchPeers(ctx context.Context, c *controllerRole) error {
	n.dialer.Watch(ctx, link.Cluster{ID: n.meta.ClusterID, Self: n.cfg.ID, Peers: func() []link.Peer {
		if c == nil { // A broker cannot tell whether the controller that it last knew still runs.
			return peersOf(n.cfg, n.monitoredBroker.Load().Image(), kafka.NoNode)
		}
		state := c.ctl.State()
		if b := n.monitoredBroker.Load(); b != nil {
			return peersOf(n.cfg, b.Image(), state.Leader)
		}
		return peersOf(n.cfg, state.Image, state.Leader)
	}})
	return nil
}

// peersOf returns the endpoints that a node may connect to, from its configuration and from the metadata.
func peersOf(cfg *config.Node, im *image.Image, activeController kafka.NodeID) (peers []link.Peer) {
	for _, address := range cfg.BootstrapServers {
		peers = append(peers, link.Peer{Endpoint: cfg.ControllerListener.At(address), Node: kafka.NoNode})
	}
	for _, v := range cfg.Voters {
		peers = append(peers, link.Peer{Endpoint: cfg.ControllerListener.At(v.Endpoint), Node: v.ID, Required: v.ID == activeController})
	}
	for _, v := range cfg.Raft.Voters {
		peers = append(peers, link.Peer{Endpoint: kafka.Endpoint{Host: v.Host, Port: v.Port}, Node: v.ID, Required: v.ID == activeController})
	}
	for c := range im.Controllers() {
		for _, e := range c.Endpoints {
			if e.Name == cfg.ControllerListener.Name {
				peers = append(peers, link.Peer{Endpoint: e.At(), Node: c.ID, Version: int64(binary.BigEndian.Uint32(c.IncarnationID[:]))})
			}
		}
	}
	for b := range im.Brokers() {
		for _, e := range b.Endpoints {
			peers = append(peers, link.Peer{
				Endpoint: e.At(), Node: kafka.NodeID(b.ID), Version: int64(b.Epoch),
				Required: !b.Fenced && cfg.Broker != nil,    // a dedicated controller works without reaching the brokers
				OnDemand: e.Name != cfg.InterBrokerListener, // the name of a client listener may resolve only for clients
			})
		}
	}
	return peers
}
