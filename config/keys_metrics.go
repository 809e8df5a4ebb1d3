package config

import "kvorum/internal/kafka"

// metricsKeys defines the security and reverse proxy configs of kvorum.metrics.listener.
var metricsKeys = table(ScopeNode, []Key{
	{Name: metricsProtocol, Type: String, Default: is("PLAINTEXT"), Valid: oneOf("PLAINTEXT", "SSL"), Effect: OnController,
		Doc: "Security protocol of kvorum.metrics.listener. With SSL, the node presents the certificate in ssl.keystore.location. With ssl.client.auth=required, " +
			"clients also need a certificate signed by a CA in ssl.truststore.location. To override an ssl.* config for this port only, use the listener name " +
			"metrics, as in listener.name.metrics.ssl.client.auth."},
	{Name: consoleURL, Type: String, Default: is(""), Effect: OnController,
		Doc: "URL at which browsers reach the console through a reverse proxy, such as https://ops.example.com/kafka. It determines the path prefix, the " +
			"OpenID Connect redirect URI and the cookie attributes. Empty means the address of each request."},
	{Name: consoleParameters, Type: List, Default: is(""), Effect: OnController,
		Doc: "Additional parameters of the console's OpenID Connect authorization request, as comma-separated NAME=VALUE pairs, such as audience=kafka."},
})

const (
	metricsProtocol   = "kvorum.metrics.security.protocol"
	consoleURL        = "kvorum.console.public.url"
	consoleParameters = "kvorum.console.oauth.parameters"
	// MetricsName is the listener name of the HTTP port in per-listener configs.
	MetricsName = "METRICS"
)

// metrics reads the configs of the HTTP listener and the console.
func (p *nodeParser) metrics(n *Node) {
	n.MetricsListener = p.address("kvorum.metrics.listener")
	if n.MetricsListener != nil && p.value(metricsProtocol).Text == kafka.SSL.String() {
		n.MetricsTLS = p.tls(&Listener{Name: MetricsName, Security: kafka.SSL})
	}
	const console, changes, registry = "kvorum.console.enable", "kvorum.console.changes.enable", "kvorum.console.registry.config"
	n.Console, n.ConsoleChanges, n.ConsoleRegistry = p.value(console).Bool, p.value(changes).Bool, p.value(registry).Text
	const name = "kvorum.console.cluster.name"
	if n.ConsoleClusterName = p.value(name).Text; n.ConsoleClusterName != "" && !n.Console {
		n.WithoutEffect = append(n.WithoutEffect, name)
	}
	if n.Console && n.MetricsListener == nil {
		p.fail(console, "kvorum.console.enable=true needs kvorum.metrics.listener, which serves the console")
	}
	if n.ConsoleChanges && !n.Console {
		n.WithoutEffect = append(n.WithoutEffect, changes)
	}
	if n.ConsoleRegistry != "" && !n.Console {
		n.WithoutEffect = append(n.WithoutEffect, registry)
	}
	var err error
	if n.ConsoleURL, err = ParsePublicURL(p.value(consoleURL).Text); err != nil {
		p.fail(consoleURL, "%s: %w", consoleURL, err)
	}
	if n.ConsoleURL.Origin != "" && !n.Console {
		n.WithoutEffect = append(n.WithoutEffect, consoleURL)
	}
	p.consoleOAuth(n)
}

// ConsoleOAuth configures the OpenID Connect provider for console login.
type ConsoleOAuth struct {
	// Issuer is the provider's URL. Client and Secret are the console's client ID and client secret. Secret is empty for a public client.
	Issuer, Client, Secret string
	// Scope is the space-separated list of scopes that the console requests.
	Scope string
	// Trusted is the path of the CA file that verifies the provider's certificate, or empty for the system CAs.
	Trusted string
	// Parameters holds additional parameters of the authorization request.
	Parameters map[string][]string
}

func (p *nodeParser) consoleOAuth(n *Node) {
	const prefix = "kvorum.console.oauth."
	const issuer, client = prefix + "issuer", prefix + "client.id"
	text := func(name string) string { return p.value(name).Text }
	o := &ConsoleOAuth{Issuer: text(issuer), Client: text(client), Secret: text(prefix + "client.secret"), Scope: text(prefix + "scope"),
		Trusted: text(prefix + "ca.file")}
	var err error
	if o.Parameters, err = ParseAuthorizationParameters(p.value(consoleParameters).List); err != nil {
		p.fail(consoleParameters, "%s: %w", consoleParameters, err)
	}
	switch {
	case n.Console && o.Issuer != "" && o.Client == "":
		p.fail(issuer, "%s is not set; set it to the console's client ID at the OpenID Connect provider", client)
	case n.Console && o.Issuer != "":
		n.ConsoleOAuth = o
	default:
		if len(o.Parameters) > 0 {
			n.WithoutEffect = append(n.WithoutEffect, consoleParameters)
		}
		for _, name := range []string{issuer, client, prefix + "client.secret", prefix + "scope", prefix + "ca.file"} {
			if text(name) != "" {
				n.WithoutEffect = append(n.WithoutEffect, name)
			}
		}
	}
}
