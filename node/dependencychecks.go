package node

import (
	"context"
	"fmt"
	"maps"

	"kvorum/broker"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/problem"
	"kvorum/listener/secure"
	"kvorum/security/expiry"
	"kvorum/security/login"
)

// monitorDependencies registers the checks that every node has, and runs all checks until stop is called. https is nil unless the HTTP listener uses TLS.
func (n *running) monitorDependencies(ctx context.Context, https *secure.Server) (stop func()) {
	d, id := &n.dependencies, n.cfg.ID
	d.add("audit log", func() []problem.Problem { return n.trails.Problems(id) })
	d.add("log output", n.logOutputProblems)
	d.add("log directories", n.logDirProblems)
	d.add("DNS and KDC", n.dialer.Problems)
	d.poll("peer credentials", func() []problem.Problem { return n.dialer.CheckCredentials(id) })
	d.poll("static configs", func() []problem.Problem { return n.providerProblems(n.cfg.Resolver.Unavailable()) })
	if https != nil {
		n.monitorListeners([]*secure.Server{https}, nil)
	}
	for service, key := range map[string]string{"the OTLP receiver": "kvorum.telemetry.otlp.ca.file", "the OAuth provider": "kvorum.console.oauth.ca.file"} {
		n.monitorClient(service, map[string]string{"ssl.truststore.location": n.cfg.Static[key]})
	}
	if m := n.cfg.Migration; m != nil {
		n.monitorClient("ZooKeeper", m.ZooKeeper.TLS)
	}
	return clock.StartAfter(ctx, 0, func(ctx context.Context) { d.run(ctx, n.options.Logger, n.dependencyProblems) })
}

// dependencyProblems returns the problems of all external dependencies, without the values of config providers. It does not block.
func (n *running) dependencyProblems() []problem.Problem {
	all, redact := n.dependencies.problems(), n.cfg.Resolver.Redact
	if b := n.monitoredBroker.Load(); b != nil {
		redact = b.Redact
	}
	for i := range all {
		all[i].Summary = redact(all[i].Summary)
	}
	return all
}

// monitorClient monitors the stores of a TLS client that loads them only once.
func (n *running) monitorClient(service string, stores map[string]string) {
	properties := map[string]string{"security.protocol": "SSL"}
	maps.Copy(properties, stores)
	settings, err := login.FromProperties(properties)
	if err != nil {
		return // The client itself reports an unusable file.
	}
	use := expiry.Use{Connections: "connections to " + service, Reload: expiry.OnRestart}
	n.dependencies.add("client of "+service, func() []problem.Problem { return settings.CredentialProblems(n.cfg.ID, use) })
}

func (n *running) monitorListeners(servers []*secure.Server, logins []*secure.Logins) {
	d, id := &n.dependencies, n.cfg.ID
	for _, s := range servers {
		d.add("certificates of "+s.Listener(), func() []problem.Problem { return s.Problems(id) })
	}
	for _, l := range logins {
		d.add("OAuth provider of "+l.Listener(), func() []problem.Problem { return l.OAuthProblems(id) })
		d.poll("keytab of "+l.Listener(), func() []problem.Problem { return l.KeytabProblems(id) })
	}
}

func (n *running) monitorBroker(b *broker.Broker) {
	n.monitoredBroker.Store(b)
	n.dependencies.poll("mirror credentials", b.MirrorCredentialProblems)
	n.dependencies.poll("dynamic configs", func() []problem.Problem { return n.providerProblems(b.UnavailableConfigs()) })
	n.monitorListeners(b.ListenerSecurity())
}

// forgetBroker removes the checks of a broker that has stopped while its node keeps running. Its listeners no longer reload anything.
func (n *running) forgetBroker() {
	n.monitoredBroker.Store(nil)
	names := []string{"mirror credentials", "dynamic configs"}
	for _, l := range n.cfg.Broker.Listeners {
		names = append(names, "certificates of "+l.Name, "OAuth provider of "+l.Name, "keytab of "+l.Name)
	}
	for _, name := range names {
		n.dependencies.poll(name, func() []problem.Problem { return nil })
	}
}

func (n *running) providerProblems(configs []config.Unresolved) (all []problem.Problem) {
	for _, u := range configs {
		all = append(all, problem.Problem{
			Kind: problem.ConfigProviderUnavailable, Impact: u.Impact, Remedy: "restore the file on that node",
			Summary: fmt.Sprintf("node %d can no longer read %s from its config provider: %s", n.cfg.ID, u.Name, u.Reason),
		})
	}
	return all
}

func (n *running) logDirProblems() []problem.Problem {
	if !n.cfg.DefaultLogDir {
		return nil
	}
	return []problem.Problem{{
		Kind: problem.DefaultLogDir, Summary: fmt.Sprintf("node %d stores its data in %s, because log.dirs is not set", n.cfg.ID, n.cfg.LogDirs[0]),
		Impact: "the operating system can delete the data at a reboot or when it cleans up temporary files",
		Remedy: "stop the node, move the directory to a persistent disk, set log.dirs to the new path, and start the node",
	}}
}

func (n *running) logOutputProblems() []problem.Problem {
	if n.options.LogFailure == nil {
		return nil
	}
	err := n.options.LogFailure()
	if err == nil {
		return nil
	}
	return []problem.Problem{{
		Kind: problem.LogOutputUnavailable, Summary: fmt.Sprintf("node %d cannot write its log to standard error: %v", n.cfg.ID, err),
		Impact: "the node drops log lines once its buffer is full; clients are not affected",
		Remedy: "check the log collector or the disk of the log file; restart the node if its pipe was closed",
	}}
}
