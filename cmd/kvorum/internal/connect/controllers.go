package connect

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/cmd/kvorum/internal/advice"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/cmd/kvorum/internal/profiles"
	"kvorum/config"
	"kvorum/protocol"
	"kvorum/security/login"
)

// defaultController is the address on which `kvorum dev` listens for controller requests.
const defaultController = "127.0.0.1:9093"

// FallbackControllers are tried if the profile has only brokers and they cannot reach the controllers. Tests replace them.
var FallbackControllers = []string{defaultController}

// ControllerFlags holds the flags of commands that connect to controllers.
type ControllerFlags struct {
	BrokerFlags // timeout and credentials
	Bootstrap   string
	// nodeFile is a node's server.properties, which has the controllers' addresses and the node's credentials.
	nodeFile string
}

// Add adds the flags to cmd, with the given default request timeout.
func (f *ControllerFlags) Add(cmd *cobra.Command, timeout time.Duration) {
	f.AddAddresses(cmd, timeout)
	cmd.SetGlobalNormalizationFunc(flagAliases)
}

// AddAddresses is like Add, for commands in which --bootstrap-server is not an alias of --brokers.
func (f *ControllerFlags) AddAddresses(cmd *cobra.Command, timeout time.Duration) {
	flags := cmd.Flags()
	flags.StringVar(&f.Bootstrap, "bootstrap-controller", defaultController,
		"comma-separated controller addresses (HOST:PORT), preferably all of them; a profile takes precedence over the default")
	flags.StringVarP(&f.Brokers, "brokers", "b", "", "reach the controllers through these comma-separated brokers, as HOST:PORT (default: from the profile)")
	flags.StringVarP(&f.nodeFile, "config", "c", "", "connect to the controllers with the addresses and the TLS and SASL settings of this server.properties")
	cmd.MarkFlagsMutuallyExclusive("brokers", "bootstrap-controller")
	cmd.MarkFlagsMutuallyExclusive("brokers", "config")
	f.addAuthFlags(flags, timeout)
}

// Access resolves the controller addresses, timeout and credentials.
func (f *ControllerFlags) Access(cmd *cobra.Command) (admin.Access, error) {
	if cmd.Flags().Changed(AsNodeFlag) {
		return f.localNodeAccess(cmd, localControllerListener)
	}
	r, err := f.Routes(cmd, "")
	return r.Controllers, err
}

// RoutesFor is like Routes, for a command that sends requests with the API key and may use FallbackControllers. Commands that change the quorum must not
// use it.
func (f *ControllerFlags) RoutesFor(cmd *cobra.Command, key protocol.Key, controllerConfig string) (Routes, error) {
	r, err := f.Routes(cmd, controllerConfig)
	if err != nil || !r.brokersOnlyProfile {
		return r, err
	}
	controllers, clusterID, declined := r.Controllers.Fallback(cmd.Context(), key, FallbackControllers)
	switch {
	case declined != nil:
		output.Fprintln(cmd.ErrOrStderr(), "kvorum:", output.Preformatted(advice.Message(declined)))
	case clusterID != "":
		output.Fprintf(cmd.ErrOrStderr(), "kvorum: the controllers cannot be reached through the brokers; using the controller at %s (cluster %s)\n",
			strings.Join(controllers.Brokers, ","), clusterID)
	}
	r.Controllers = controllers
	return r, nil
}

// Routes describes how to reach the controllers and brokers of one cluster.
type Routes struct {
	// Controllers has ThroughBrokers if only the addresses of brokers are known.
	Controllers admin.Access
	// BrokerSecurity returns the security settings for the brokers. It may prompt for a password.
	BrokerSecurity func() (*login.Settings, error)
	// Bootstrap is the comma-separated broker list from the flags or the profile. It may be empty.
	Bootstrap string
	// brokersOnlyProfile is true if no flag gave an address and the profile has no controllers.
	brokersOnlyProfile bool
}

// Routes resolves how to reach the nodes of a cluster. It uses the addresses from --bootstrap-controller, --config or --brokers, or else the profile's
// controllers, or else the profile's brokers. As with brokers, a profile's credentials apply only to its own nodes. Credentials from flags apply to
// all nodes, unless the controllers have their own properties file.
func (f *ControllerFlags) Routes(cmd *cobra.Command, controllerConfig string) (r Routes, err error) {
	a, err := f.Resolve(cmd)
	if err == nil {
		err = CheckCommandConfig(cmd, f.CommandConfig)
	}
	if err != nil {
		return r, err
	}
	var p profiles.Profile
	brokers, named := cmp.Or(f.Brokers, a.Brokers), cmd.Flags().Changed("bootstrap-controller")
	onNode := cmd.Flags().Changed("config")
	if !named && !onNode && brokers == "" || a.Profile != "" {
		if p, err = profiles.Load(env.Of(cmd), a.Profile); err != nil {
			return r, err
		}
	}
	r.Controllers = admin.Access{Brokers: strings.Split(f.Bootstrap, ","), Timeout: a.timeout}
	toControllers, toBrokers := cmp.Or(f.CommandConfig, p.ControllerConfig), cmp.Or(f.CommandConfig, p.CommandConfig)
	if controllerConfig != "" {
		r.Controllers.Security, err = SecurityOptions{}.Settings(cmd, controllerConfig)
	} else {
		r.Controllers.Security, err = a.Security.Settings(cmd, toControllers)
	}
	if err != nil {
		return r, err
	}
	shared := r.Controllers.Security
	r.Bootstrap = cmp.Or(brokers, strings.Join(p.Brokers, ","))
	r.BrokerSecurity = sync.OnceValues(func() (*login.Settings, error) { // prompts for a password only once
		if controllerConfig == "" && toBrokers == toControllers {
			return shared, nil
		}
		return a.Security.Settings(cmd, toBrokers)
	})
	switch {
	case onNode:
		err = f.asNode(cmd, &r.Controllers, named, controllerConfig+toControllers != "" || len(a.Security) > 0)
	case named:
	case brokers != "":
		err = r.throughBrokers(strings.Split(brokers, ","), p.Controllers)
	case len(p.Controllers) > 0:
		r.Controllers.Brokers = p.Controllers
		// Without settings of their own, the controllers either accept plaintext or are secured like the brokers.
		if controllerConfig+toControllers == "" && toBrokers != "" && r.Controllers.RejectsClient(cmd.Context()) {
			r.Controllers.Security, err = r.BrokerSecurity()
		}
	case len(p.Brokers) > 0:
		r.brokersOnlyProfile = true
		err = r.throughBrokers(p.Brokers, nil)
	}
	r.Controllers = withFailureDetection(cmd, r.Controllers)
	return r, err
}

// throughBrokers routes the requests for the controllers through brokers. The addresses in fallback are used if the
// brokers know no controllers, as during a migration from ZooKeeper.
func (r *Routes) throughBrokers(brokers, fallback []string) error {
	security, err := r.BrokerSecurity()
	r.Controllers = admin.Access{
		Brokers: brokers, Timeout: r.Controllers.Timeout, Security: security,
		ThroughBrokers: true, Controllers: fallback, ControllerSecurity: r.Controllers.Security,
	}
	return err
}

// asNode reads the addresses and credentials that no other flag specifies from the node's server.properties.
func (f *ControllerFlags) asNode(cmd *cobra.Command, access *admin.Access, hasAddresses, hasCredentials bool) error {
	cfg, err := configfile.ReadNode(env.Of(cmd), f.nodeFile)
	if err != nil {
		return err
	}
	if !hasAddresses {
		access.Brokers = ConfiguredControllers(cfg)
	}
	if !hasCredentials {
		access.Security, err = NodeSecurity(env.Of(cmd), cfg)
	}
	return err
}

// ConfiguredControllers returns the controller addresses in a node's configuration.
func ConfiguredControllers(cfg *config.Node) (addresses []string) {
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

// NodeSecurity returns the TLS and SASL settings with which a node connects to the controllers.
func NodeSecurity(vars env.Vars, cfg *config.Node) (*login.Settings, error) {
	return Security(vars, cfg.Peers[cfg.ControllerListener.Name], fmt.Sprintf("the configuration of node %d for listener %s", cfg.ID, cfg.ControllerListener.Name))
}

// ControllerSecurity returns the security settings for the controllers. It uses the given file, or the profile's file if the brokers also come from the
// profile, or else the brokers' settings. It also adds the profile's controllers to brokers, because brokers in ZooKeeper mode do not report them.
func (f *BrokerFlags) ControllerSecurity(cmd *cobra.Command, brokers *admin.Access, file string) (*login.Settings, error) {
	if file == "" && cmd.Flags().Changed("controller-config") {
		return nil, exit.UsageError("--controller-config must not be empty")
	}
	a, err := f.Resolve(cmd)
	if err != nil {
		return nil, err
	}
	if a.Profile != "" || f.Brokers == "" && a.Brokers == "" {
		p, err := profiles.Load(env.Of(cmd), a.Profile)
		if err != nil {
			return nil, err
		}
		brokers.Controllers = p.Controllers
		if file == "" && f.CommandConfig == "" && len(a.Security) == 0 {
			file = p.ControllerConfig
		}
	}
	if file == "" {
		return brokers.Security, nil
	}
	return f.allowNoCredentials(SecurityOptions{}.Settings(cmd, file))
}

// ControllerTimeout is the timeout for one request to a controller.
const ControllerTimeout = 5 * time.Second
