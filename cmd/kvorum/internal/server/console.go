package server

import (
	"fmt"
	"time"

	"kvorum/admin"
	"kvorum/admin/schemas"
	"kvorum/cmd/kvorum/internal/advice"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/console"
	"kvorum/node"
	"kvorum/security/login"
	"kvorum/security/oidc"
)

// consoleRequestTimeout is the timeout for requests from a node's console to the cluster.
const consoleRequestTimeout = 10 * time.Second

// NewConsole creates the web console that a node serves.
func NewConsole(d *node.ConsoleAccess) (node.Console, error) {
	o := console.Options{
		Login: d.Mechanisms, AllowAnonymous: len(d.Mechanisms) == 0, AsNode: len(d.Mechanisms) > 0, Brokers: d.Brokers, AllowedHosts: d.Names,
		CertPrincipal: d.ClientPrincipal, WatcherName: d.WatcherName, PublicURL: d.PublicURL, ClusterName: d.ClusterName,
		AllowChanges: d.Changes, Remedies: advice.AddCommands, Served: func() console.Served { return console.Served(d.Stats()) },
		Access: admin.Access{Timeout: consoleRequestTimeout},
	}
	var err error
	if o.Access.Security, err = login.NewReloading(d.Trusted); err != nil {
		return nil, err
	}
	if o.ControllerSecurity, err = login.NewReloading(d.Controllers); err != nil {
		return nil, err
	}
	if d.OAuth != nil {
		if o.OAuth, err = oidc.New(oidc.Settings(*d.OAuth)); err != nil {
			return nil, fmt.Errorf("kvorum.console.oauth.issuer: %w", err)
		}
	}
	registered, err := configfile.ClientProperties(d.Registry)
	if err != nil {
		return nil, err
	}
	if o.Access.Schemas, err = schemas.Open(registered); err != nil {
		return nil, err
	}
	if d.WatcherBroker != "" {
		o.Watcher = &admin.Access{Brokers: []string{d.WatcherBroker}, Timeout: consoleRequestTimeout}
		o.Watcher.Security, err = login.NewReloading(d.Watcher)
	}
	return console.New(o), err
}
