package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/config"
	"kvorum/protocol"
	"kvorum/security/login"
)

// defaultController is the address on which `kvorum dev` listens for controller requests.
const defaultController = "127.0.0.1:9093"

// fallbackControllers are tried if the profile has only brokers and they cannot reach the controllers. Tests replace them.
var fallbackControllers = []string{defaultController}

// controllerFlags holds the flags of commands that connect to controllers.
type controllerFlags struct {
	brokerFlags // timeout and credentials
	bootstrap   string
	// nodeFile is a node's server.properties, which has the controllers' addresses and the node's credentials.
	nodeFile string
}

func (f *controllerFlags) add(cmd *cobra.Command, timeout time.Duration) {
	f.addAddresses(cmd, timeout)
	cmd.SetGlobalNormalizationFunc(bootstrapServerAlias)
}

// addAddresses is like add, for commands in which --bootstrap-server is not an alias of --brokers.
func (f *controllerFlags) addAddresses(cmd *cobra.Command, timeout time.Duration) {
	flags := cmd.Flags()
	flags.StringVar(&f.bootstrap, "bootstrap-controller", defaultController,
		"comma-separated controller addresses (HOST:PORT), preferably all of them; a profile takes precedence over the default")
	flags.StringVarP(&f.brokers, "brokers", "b", "", "reach the controllers through these comma-separated brokers, as HOST:PORT (default: from the profile)")
	flags.StringVarP(&f.nodeFile, "config", "c", "", "connect to the controllers with the addresses and the TLS and SASL settings of this server.properties")
	cmd.MarkFlagsMutuallyExclusive("brokers", "bootstrap-controller")
	cmd.MarkFlagsMutuallyExclusive("brokers", "config")
	f.addAuthFlags(flags, timeout)
}

// access resolves the controller addresses, timeout and credentials.
func (f *controllerFlags) access(cmd *cobra.Command) (admin.Access, error) {
	if cmd.Flags().Changed(asNodeFlag) {
		return f.localNodeAccess(cmd, localControllerListener)
	}
	w, err := f.clusterRoutes(cmd, "")
	return w.controllers, err
}

// routesFor is like clusterRoutes, for a command that sends requests with the API key and may use fallbackControllers. Commands that change the quorum must not
// use it.
func (f *controllerFlags) routesFor(cmd *cobra.Command, key protocol.Key, controllerConfig string) (clusterRoutes, error) {
	w, err := f.clusterRoutes(cmd, controllerConfig)
	if err != nil || !w.brokersOnlyProfile {
		return w, err
	}
	controllers, clusterID, declined := w.controllers.Fallback(cmd.Context(), key, fallbackControllers)
	switch {
	case declined != nil:
		fprintln(cmd.ErrOrStderr(), "kvorum:", preformatted(withAdvice(declined)))
	case clusterID != "":
		fprintf(cmd.ErrOrStderr(), "kvorum: the controllers cannot be reached through the brokers; using the controller at %s (cluster %s)\n",
			strings.Join(controllers.Brokers, ","), clusterID)
	}
	w.controllers = controllers
	return w, nil
}

// clusterRoutes describes how to reach the controllers and brokers of one cluster.
type clusterRoutes struct {
	// controllers has ThroughBrokers if only the addresses of brokers are known.
	controllers admin.Access
	// brokers returns the security settings for the brokers. It may prompt for a password.
	brokers func() (*login.Settings, error)
	// bootstrap is the comma-separated broker list from the flags or the profile. It may be empty.
	bootstrap string
	// brokersOnlyProfile is true if no flag gave an address and the profile has no controllers.
	brokersOnlyProfile bool
}

// clusterRoutes resolves how to reach the nodes of a cluster. It uses the addresses from --bootstrap-controller, --config or --brokers, or else the profile's
// controllers, or else the profile's brokers. As with brokers, a profile's credentials apply only to its own nodes. Credentials from flags apply to
// all nodes, unless the controllers have their own properties file.
func (f *controllerFlags) clusterRoutes(cmd *cobra.Command, controllerConfig string) (w clusterRoutes, err error) {
	a, err := f.resolve(cmd)
	if err == nil {
		err = checkCommandConfig(cmd, f.commandConfig)
	}
	if err != nil {
		return w, err
	}
	var p profile
	brokers, named := cmp.Or(f.brokers, a.brokers), cmd.Flags().Changed("bootstrap-controller")
	onNode := cmd.Flags().Changed("config")
	if !named && !onNode && brokers == "" || a.profile != "" {
		if p, err = chosenProfile(a.profile); err != nil {
			return w, err
		}
	}
	w.controllers = admin.Access{Brokers: strings.Split(f.bootstrap, ","), Timeout: a.timeout}
	toControllers, toBrokers := cmp.Or(f.commandConfig, p.ControllerConfig), cmp.Or(f.commandConfig, p.CommandConfig)
	if controllerConfig != "" {
		w.controllers.Security, err = securityOptions{}.settings(cmd, controllerConfig)
	} else {
		w.controllers.Security, err = a.security.settings(cmd, toControllers)
	}
	if err != nil {
		return w, err
	}
	shared := w.controllers.Security
	w.bootstrap = cmp.Or(brokers, strings.Join(p.Brokers, ","))
	w.brokers = sync.OnceValues(func() (*login.Settings, error) { // prompts for a password only once
		if controllerConfig == "" && toBrokers == toControllers {
			return shared, nil
		}
		return a.security.settings(cmd, toBrokers)
	})
	switch {
	case onNode:
		err = f.asNode(&w.controllers, named, controllerConfig+toControllers != "" || len(a.security) > 0)
	case named:
	case brokers != "":
		err = w.throughBrokers(strings.Split(brokers, ","), p.Controllers)
	case len(p.Controllers) > 0:
		w.controllers.Brokers = p.Controllers
		// Without settings of their own, the controllers either accept plaintext or are secured like the brokers.
		if controllerConfig+toControllers == "" && toBrokers != "" && w.controllers.RejectsClient(cmd.Context()) {
			w.controllers.Security, err = w.brokers()
		}
	case len(p.Brokers) > 0:
		w.brokersOnlyProfile = true
		err = w.throughBrokers(p.Brokers, nil)
	}
	return w, err
}

// throughBrokers routes the requests for the controllers through brokers. The addresses in fallback are used if the
// brokers know no controllers, as during a migration from ZooKeeper.
func (w *clusterRoutes) throughBrokers(brokers, fallback []string) error {
	security, err := w.brokers()
	w.controllers = admin.Access{
		Brokers: brokers, Timeout: w.controllers.Timeout, Security: security,
		ThroughBrokers: true, Controllers: fallback, ControllerSecurity: w.controllers.Security,
	}
	return err
}

// asNode reads the addresses and credentials that no other flag specifies from the node's server.properties.
func (f *controllerFlags) asNode(access *admin.Access, hasAddresses, hasCredentials bool) error {
	cfg, err := readNode(f.nodeFile)
	if err != nil {
		return err
	}
	if !hasAddresses {
		access.Brokers = configuredControllers(cfg)
	}
	if !hasCredentials {
		access.Security, err = nodeSecurity(cfg)
	}
	return err
}

// configuredControllers returns the controller addresses in a node's configuration.
func configuredControllers(cfg *config.Node) (addresses []string) {
	for _, e := range cfg.BootstrapServers {
		addresses = append(addresses, e.String())
	}
	for _, v := range cfg.Voters {
		if !slices.Contains(addresses, v.Endpoint.String()) {
			addresses = append(addresses, v.Endpoint.String())
		}
	}
	return addresses
}

// nodeSecurity returns the TLS and SASL settings with which a node connects to the controllers.
func nodeSecurity(cfg *config.Node) (*login.Settings, error) {
	return secured(cfg.Peers[cfg.ControllerListener.Name], fmt.Sprintf("the configuration of node %d for listener %s", cfg.ID, cfg.ControllerListener.Name))
}
