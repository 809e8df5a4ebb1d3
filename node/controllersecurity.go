package node

import (
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/listener/secure"
	"kvorum/metadatalog/image"
	"kvorum/security"
)

// openCertificates loads the keys and certificates of the controller's TLS listeners, and sets up authentication for its SASL listeners.
func (c *controllerRole) openCertificates() error {
	c.certificates, c.logins = map[string]*secure.Server{}, map[string]*secure.Logins{}
	known := secure.CredentialSource{Image: func() *image.Image { return c.ctl.State().Image }, Cluster: c.meta.ClusterID}
	for i := range c.cfg.Listeners {
		l := &c.cfg.Listeners[i]
		if l.SASL != nil {
			logins, err := secure.OpenLogins(l, known, c.options.Logger)
			if err != nil {
				return err
			}
			c.logins[l.Name] = logins
		}
		if l.TLS == nil {
			continue
		}
		server, err := secure.OpenForNodes(l, c.options.Logger)
		if err != nil {
			return err
		}
		c.certificates[l.Name] = server
	}
	c.monitorListeners(slices.Collect(maps.Values(c.certificates)), slices.Collect(maps.Values(c.logins)))
	return nil
}

// tls returns the TLS state of the named listener, or nil if the listener does not use TLS.
func (c *controllerRole) tls(name string) listener.TLS {
	if server := c.certificates[name]; server != nil {
		return server
	}
	return nil
}

// authenticate returns the authenticator factory of the named listener, or nil if the listener does not use SASL.
func (c *controllerRole) authenticate(name string) func() listener.Authenticator {
	if logins := c.logins[name]; logins != nil {
		return logins.New
	}
	return nil
}

// isNode reports whether a connection to a SASL listener comes from another node. A broker's client ID for a controller is its node ID.
func (c *controllerRole) isNode(p listener.Peer) bool {
	if _, err := strconv.ParseUint(p.ClientID, 10, 31); err != nil && !p.ClaimsToBeNode() {
		return false
	}
	return c.authorizer == nil || c.authorizer.Allowed(c.ctl.State().Image, security.Action{
		Principal: p.Principal.String(), Host: kafka.HostText(p.Addr.Addr()), Secured: true,
		Operation: int8(kmsg.ACLOperationClusterAction), ResourceType: int8(kmsg.ACLResourceTypeCluster), Resource: kafka.ClusterResource,
	})
}
