package broker

import (
	"fmt"

	"kvorum/config"
	"kvorum/internal/problem"
	"kvorum/listener"
	"kvorum/metadatalog/image"
)

// isNode reports whether a connection comes from another node.
func (b *Broker) isNode(p listener.Peer) bool {
	return p.Listener == b.cfg.Node.Broker.InterBrokerListener().Name && p.ClaimsToBeNode() && b.handlers.MayBeNode(b.visible.Load(), p)
}

// nodeUser returns the listener.Config.NodeUser of a listener.
func (b *Broker) nodeUser(listener string) func() string {
	if len(b.cfg.Node.Broker.Listeners) > 1 {
		return nil
	}
	return func() string { return b.cfg.Dialer.User(listener) }
}

// reviewSessions ends the sessions whose credentials are no longer valid.
func (b *Broker) reviewSessions() {
	for _, l := range b.listeners {
		l.Review()
	}
}

// changesCredentials reports whether a change can end a session.
func changesCredentials(c *image.Changes) bool {
	for range c.ScramCredentials() {
		return true
	}
	for range c.DelegationTokens() {
		return true
	}
	return false
}

// plainPasswordProblems names the nodes that are connected with an earlier PLAIN password. Only this broker knows its PLAIN users, whereas each node
// compares its SCRAM password with the metadata itself.
func (b *Broker) plainPasswordProblems() (all []problem.Problem) {
	for _, l := range b.listeners {
		for _, p := range l.NodesWithReplacedPassword(config.Plain) {
			all = append(all, problem.OutdatedPassword(fmt.Sprintf("the node at %s", p.Addr.Addr()), p.Principal.Name, p.Listener))
		}
	}
	return all
}
