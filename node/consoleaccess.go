package node

import (
	"errors"
	"net/http"
	"slices"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/security/login"
)

// ConsoleAccess describes how the console connects to the brokers. The console connects as an ordinary client and does not act as the node, so users cannot
// see or do more through it than they could directly.
type ConsoleAccess struct {
	// Listener is the name of the broker listener, and Security is its security protocol.
	Listener string
	Security kafka.SecurityProtocol
	// Mechanisms lists the SASL mechanisms for console login: login.Passwords, strongest first, and then OAUTHBEARER. It is empty if the cluster has no
	// authentication, in which case every user can do everything.
	Mechanisms []string
	// OAuth is the OpenID Connect provider for OAUTHBEARER login, or nil if there is none.
	OAuth *config.ConsoleOAuth
	// ClientPrincipal returns the principal of a request's client certificate, or "" if there is no certificate.
	ClientPrincipal func(*http.Request) (string, error)
	// Trusted holds the ssl.* client properties that verify the brokers' certificates.
	Trusted map[string]string
	// Controllers holds the client properties for connecting to the controllers. With authentication, they are this node's own credentials and may be
	// used only for logged-in users with CLUSTER_ACTION permission. Without authentication, they contain no credentials.
	Controllers map[string]string
	// Watcher holds the client properties with which the console connects as the node to the local broker, at WatcherBroker, to record cluster-wide
	// activity. WatcherBroker is empty if there is no authentication or if the node is not allowed to see everything.
	Watcher       map[string]string
	WatcherBroker string
	// WatcherName is the node's principal on that connection.
	WatcherName string
	// Brokers returns the bootstrap addresses, as HOST:PORT.
	Brokers func() []string
	// Stats returns the node's request statistics since startup.
	Stats func() RequestStats
	// Names lists the host names by which a browser can reach the console on this node.
	Names []string
	// PublicURL is the console's URL at a reverse proxy.
	PublicURL config.PublicURL
	// ClusterName names the cluster in the console, or is empty.
	ClusterName string
	// Changes reports whether the console may change the cluster.
	Changes bool
	// Registry is the path of the schema registry properties file, or empty if there is none.
	Registry string
}

var (
	errNotServing    = errors.New("the node is starting or stopping; see /ready for details")
	errConsoleFailed = errors.New("cannot create the console; see the node's log for the cause")
	errNoBrokers     = errors.New("the cluster has no brokers yet")
	errNoLogin       = errors.New("this cluster is secured, but its brokers have no listener that supports console login (SCRAM, PLAIN over TLS, or OAUTHBEARER " +
		"over TLS with kvorum.console.oauth.issuer); to authenticate with a certificate or Kerberos, run `kvorum console`")
)

// same reports whether a console created for d is also valid for other.
func (d *ConsoleAccess) same(other *ConsoleAccess) bool {
	return d.Listener == other.Listener && d.Security == other.Security && slices.Equal(d.Mechanisms, other.Mechanisms) &&
		d.WatcherBroker == other.WatcherBroker // empty until the node's broker is registered
}

// consoleAccess selects the broker listener for the console. If any listener of any broker requires SASL, users must log in even if other listeners
// are unsecured, because those are meant for nodes or are being phased out. Without SASL it prefers a TLS listener, so that the console, which has no
// client certificate, does not bypass mutual TLS.
func consoleAccess(cfg *config.Node, im *image.Image) (*ConsoleAccess, error) {
	all := listenersOf(cfg, im)
	if len(all) == 0 {
		return nil, errNoBrokers
	}
	if slices.ContainsFunc(all, func(e image.Endpoint) bool { return e.At().Security.SASL() }) || cfg.Authorizer {
		if e, mechanisms := loginListener(cfg, all); len(mechanisms) > 0 {
			return newConsoleAccess(cfg, im, e, mechanisms), nil
		}
		return nil, errNoLogin
	}
	slices.Reverse(all) // prefer the inter-broker listener, which nodes can always reach
	if i := slices.IndexFunc(all, func(e image.Endpoint) bool { return e.At().Security.TLS() }); i >= 0 {
		return newConsoleAccess(cfg, im, all[i].At(), nil), nil
	}
	return newConsoleAccess(cfg, im, all[0].At(), nil), nil
}

// loginListener returns the first listener that supports console login, preferring the first one that accepts the OpenID Connect provider's tokens.
func loginListener(cfg *config.Node, all []image.Endpoint) (at kafka.Endpoint, mechanisms []string) {
	for _, e := range all {
		here := mechanismsAt(cfg, e.At())
		byProvider := slices.Contains(here, config.OAuthBearer) && !slices.Contains(mechanisms, config.OAuthBearer)
		if len(mechanisms) == 0 || byProvider {
			at, mechanisms = e.At(), here
		}
	}
	return at, mechanisms
}

func newConsoleAccess(cfg *config.Node, im *image.Image, e kafka.Endpoint, mechanisms []string) *ConsoleAccess {
	d := &ConsoleAccess{Listener: e.Listener, Security: e.Security, Mechanisms: mechanisms, Trusted: trustedAt(cfg, e), Changes: cfg.ConsoleChanges,
		Registry: cfg.ConsoleRegistry, PublicURL: cfg.ConsoleURL, ClusterName: cfg.ConsoleClusterName}
	if at := cfg.ControllerListener; len(mechanisms) == 0 {
		d.Controllers = trustedAt(cfg, kafka.Endpoint{Listener: at.Name, Security: at.Security})
	} else {
		d.Controllers = cfg.Peers[at.Name]
		d.Watcher, d.OAuth = cfg.Peers[cfg.InterBrokerListener], cfg.ConsoleOAuth
		d.WatcherBroker, d.WatcherName = watcherEndpoint(cfg, im)
	}
	if own := im.Broker(kafka.BrokerID(cfg.ID)); own != nil {
		for _, e := range own.Endpoints {
			d.Names = append(d.Names, e.Host)
		}
	}
	for _, l := range cfg.Listeners {
		d.Names = append(d.Names, l.Advertised.Host)
	}
	d.Names = append(d.Names, cfg.MetricsListener.Host)
	return d
}

// watcherEndpoint returns the address and principal with which this node can see the whole cluster. That is its own broker, provided that the node is
// a super user or authorization is disabled.
func watcherEndpoint(cfg *config.Node, im *image.Image) (address, as string) {
	if cfg.Broker == nil {
		return "", ""
	}
	inside := cfg.Broker.InterBrokerListener()
	e, ok := im.Broker(kafka.BrokerID(cfg.ID)).Endpoint(inside.Name)
	as = principalAt(cfg, &inside)
	if !ok || cfg.Authorizer && !slices.Contains(cfg.SuperUsers, as) {
		return "", ""
	}
	return e.String(), as
}

// listenersOf returns one endpoint for each listener name that any broker has. The order follows the listeners config of this node and then of the
// other brokers, except that the inter-broker listener comes last.
func listenersOf(cfg *config.Node, im *image.Image) (all []image.Endpoint) {
	add := func(b *image.Broker) {
		for _, e := range b.Endpoints {
			if !slices.ContainsFunc(all, func(other image.Endpoint) bool { return other.Name == e.Name }) {
				all = append(all, e)
			}
		}
	}
	if own := im.Broker(kafka.BrokerID(cfg.ID)); own != nil {
		add(own)
	}
	for b := range im.Brokers() {
		add(b)
	}
	if i := slices.IndexFunc(all, func(e image.Endpoint) bool { return e.Name == cfg.InterBrokerListener }); i >= 0 {
		inside := all[i]
		all = append(slices.Delete(all, i, i+1), inside)
	}
	return all
}

// mechanismsAt returns the mechanisms available for console login on listener e. It excludes those that would send a password or token over the
// network in plaintext.
func mechanismsAt(cfg *config.Node, e kafka.Endpoint) (mechanisms []string) {
	if !e.Security.SASL() {
		return nil
	}
	own := listenerOf(cfg, e.Listener)
	known := login.Passwords
	if cfg.ConsoleOAuth != nil {
		known = append(slices.Clone(known), config.OAuthBearer)
	}
	for _, m := range known {
		if (m != config.Plain && m != config.OAuthBearer || e.Security.TLS()) && (own == nil || own.SASL == nil || slices.Contains(own.SASL.Mechanisms, m)) {
			mechanisms = append(mechanisms, m)
		}
	}
	return mechanisms
}

// listenerOf returns this node's broker listener with the given name, or nil if there is none.
func listenerOf(cfg *config.Node, name string) *config.Listener {
	if cfg.Broker == nil {
		return nil
	}
	if i := slices.IndexFunc(cfg.Broker.Listeners, func(l config.Listener) bool { return l.Name == name }); i >= 0 {
		return &cfg.Broker.Listeners[i]
	}
	return nil
}

// trustedAt returns the client properties that verify the brokers' certificates. It uses the truststore of this node's listener of the same name, or
// else the truststore that this node uses for other nodes. The result contains none of the node's credentials.
func trustedAt(cfg *config.Node, e kafka.Endpoint) map[string]string {
	if !e.Security.TLS() {
		return map[string]string{}
	}
	const check = "ssl.endpoint.identification.algorithm"
	out := map[string]string{"security.protocol": kafka.SSL.String()}
	if own := listenerOf(cfg, e.Listener); own != nil && own.TLS != nil {
		from := own.TLS.Trusted
		out["ssl.truststore.location"], out["ssl.truststore.password"], out["ssl.truststore.certificates"] = from.File, from.Password, from.PEM
		if own.TLS.SkipHostnameCheck {
			out[check] = ""
		}
		return out
	}
	for _, name := range []string{e.Listener, cfg.InterBrokerListener, cfg.ControllerListener.Name} {
		if peer := cfg.Peers[name]; peer != nil {
			for _, key := range []string{"ssl.truststore.location", "ssl.truststore.password", "ssl.truststore.certificates", check} {
				if value, set := peer[key]; set {
					out[key] = value
				}
			}
			break
		}
	}
	return out
}

// maxBootstrapBrokers is the number of bootstrap brokers that the console uses on a node without a broker.
const maxBootstrapBrokers = 3

// addressesOf returns bootstrap addresses for a listener: this node's broker if it has the listener, or else a few other active brokers.
func addressesOf(cfg *config.Node, im *image.Image, listener string) (addresses []string) {
	if e, ok := im.Broker(kafka.BrokerID(cfg.ID)).Endpoint(listener); ok {
		return []string{e.String()}
	}
	for b := range im.Brokers() {
		if e, ok := b.Endpoint(listener); ok && b.Active() && len(addresses) < maxBootstrapBrokers {
			addresses = append(addresses, e.String())
		}
	}
	return addresses
}
