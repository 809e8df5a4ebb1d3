package connect

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kvorum/admin"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/config"
	"kvorum/listener"
)

const (
	// AsNodeFlag makes a command connect to the local node with that node's own credentials. Probes and hooks use it, so that one command line works with any
	// security configuration and a container needs no separate client credentials.
	AsNodeFlag = "as-node"
	// containerConfig is the value of AsNodeFlag that selects the configuration that `kvorum server` reads without --config.
	containerConfig = "container"
)

// AddAsNode adds the --as-node flag.
func AddAsNode(flags *pflag.FlagSet) {
	flags.String(AsNodeFlag, "", "connect to the local node with its own credentials, from the server.properties `FILE` or the container's configuration")
	flags.Lookup(AsNodeFlag).NoOptDefVal = containerConfig
}

// LocalNode reads the configuration that --as-node selects.
func LocalNode(cmd *cobra.Command) (*config.Node, error) {
	file := cmd.Flag(AsNodeFlag).Value.String()
	if file == containerConfig {
		file = ""
	}
	cfg, err := configfile.ReadNode(env.Of(cmd), file)
	if err != nil {
		return nil, fmt.Errorf("--as-node[=FILE]: %w", err)
	}
	return cfg, nil
}

// localNodeAccess returns the access for --as-node. pick selects the node's listener.
func (f *BrokerFlags) localNodeAccess(cmd *cobra.Command, pick func(*config.Node) (config.Listener, error)) (admin.Access, error) {
	for _, other := range []string{"brokers", "bootstrap-controller", "command-config", "config", "profile", "option"} {
		if cmd.Flags().Changed(other) {
			return admin.Access{}, exit.UsageError("--as-node cannot be combined with --" + other + ": the node's configuration supplies the address and credentials")
		}
	}
	cfg, err := LocalNode(cmd)
	if err != nil {
		return admin.Access{}, err
	}
	l, err := pick(cfg)
	if err != nil {
		return admin.Access{}, err
	}
	at := l.Advertised // The node's certificate is valid for this host, and usually not for localhost.
	if at.Host == "" {
		if at.Host, err = listener.Hostname(); err != nil {
			return admin.Access{}, err
		}
	}
	security, err := Security(env.Of(cmd), cfg.Peers[l.Name], fmt.Sprintf("the configuration of node %d for listener %s", cfg.ID, l.Name))
	return admin.Access{Brokers: []string{at.String()}, Timeout: f.Timeout, Security: security}, err
}

func localBrokerListener(cfg *config.Node) (config.Listener, error) {
	if cfg.Broker == nil {
		return config.Listener{}, exit.UsageError(fmt.Sprintf("--as-node: node %d is not a broker: run this command on a broker", cfg.ID))
	}
	return cfg.Broker.InterBrokerListener(), nil
}

func localControllerListener(cfg *config.Node) (config.Listener, error) {
	if !cfg.Controller {
		return config.Listener{}, exit.UsageError(fmt.Sprintf("--as-node: node %d is not a controller: run this command on a controller, or use --config", cfg.ID))
	}
	return cfg.Listeners[0], nil
}
