// Package connect defines the connection flags, and resolves them with the profile and the client properties to the addresses and credentials that
// package admin connects with.
package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kvorum/admin"
	"kvorum/admin/schemas"
	"kvorum/cmd/kvorum/internal/advice"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/profiles"
)

// DefaultBrokers is the address that `kvorum dev` listens on.
const DefaultBrokers = "127.0.0.1:9092"

// BrokerFlags holds the flags of commands that connect to brokers. The order of precedence is: the flag, -X, the profile, and the
// address of `kvorum dev`.
type BrokerFlags struct {
	Brokers string
	Timeout time.Duration
	profile string
	options []string
	// CommandConfig is the path of a client properties file.
	CommandConfig string
	// Registry points to --registry for commands that decode records, and is nil for other commands.
	Registry *string
	// UsersLogIn specifies that the command authenticates with the credentials of its users, so the client properties need none.
	UsersLogIn bool
}

// Add adds the flags to cmd and its subcommands.
func (f *BrokerFlags) Add(cmd *cobra.Command) { f.AddWithTimeout(cmd, defaultTimeout) }

// AddWithTimeout is like Add, with the given default request timeout.
func (f *BrokerFlags) AddWithTimeout(cmd *cobra.Command, timeout time.Duration) {
	flags := cmd.PersistentFlags()
	flags.StringVarP(&f.Brokers, "brokers", "b", "", "comma-separated bootstrap brokers, as HOST:PORT (default: from the profile, or "+DefaultBrokers+")")
	f.addAuthFlags(flags, timeout)
	cmd.SetGlobalNormalizationFunc(flagAliases)
}

// flagAliases accepts the names that the Apache Kafka tools have for --brokers and --replicas.
func flagAliases(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	switch name {
	case "bootstrap-server":
		name = "brokers"
	case "replication-factor":
		name = "replicas"
	}
	return pflag.NormalizedName(name)
}

// addAuthFlags adds the flags for authentication and the request timeout.
func (f *BrokerFlags) addAuthFlags(flags *pflag.FlagSet, timeout time.Duration) {
	flags.DurationVar(&f.Timeout, "timeout", timeout, "request timeout")
	f.AddProfile(flags)
	flags.StringVar(&f.CommandConfig, "command-config", "", "client properties file (security.protocol, ssl.*, sasl.*), as for the Apache Kafka tools")
}

// AddProfile adds --profile and -X.
func (f *BrokerFlags) AddProfile(flags *pflag.FlagSet) {
	flags.StringVar(&f.profile, "profile", "", "connection profile to use (default: $"+profiles.Variable+", or the current profile)")
	flags.StringArrayVarP(&f.options, "option", "X", nil, "rpk-style connection option, as KEY=VALUE: brokers, timeout, profile, "+
		strings.Join(securityNames, ", "))
}

// Options holds the -X options, after applying the flags that override them.
type Options struct {
	Brokers, Profile string
	timeout          time.Duration
	Security         SecurityOptions
}

// Resolve parses the -X options. --profile and --timeout take precedence over them.
func (f *BrokerFlags) Resolve(cmd *cobra.Command) (a Options, err error) {
	a = Options{timeout: f.Timeout, Profile: f.profile, Security: SecurityOptions{}}
	for _, o := range f.options {
		key, value, ok := strings.Cut(o, "=")
		switch {
		case ok && key == "brokers":
			a.Brokers = value
		case ok && key == "profile" && f.profile == "":
			a.Profile = value
		case ok && key == "timeout" && !cmd.Flags().Changed("timeout"):
			if a.timeout, err = time.ParseDuration(value); err != nil {
				err = fmt.Errorf("is not a valid duration: %w", err)
			}
		case ok && (key == "profile" || key == "timeout"): // the flag takes precedence
		case ok && value == "" && key != "pass" && slices.Contains(securityNames, key):
			err = errors.New("has no value") // probably an unset shell variable
		case ok && slices.Contains(securityNames, key):
			a.Security[key] = value
		default:
			return a, exit.UsageError(fmt.Sprintf("invalid -X option %q: expected brokers=HOST:PORT,..., timeout=DURATION, profile=NAME, %s=...",
				key, strings.Join(securityNames, "=..., ")))
		}
		if err != nil {
			return a, exit.UsageError(fmt.Sprintf("-X %q %v", o, err))
		}
	}
	return a, nil
}

// Metrics returns the metrics addresses to query for node health: the given ones, or else the profile's.
func (f *BrokerFlags) Metrics(cmd *cobra.Command, given []string) ([]string, error) {
	if len(given) > 0 {
		return given, nil
	}
	a, err := f.Resolve(cmd)
	if err != nil {
		return nil, err
	}
	p, err := profiles.Load(env.Of(cmd), a.Profile)
	return p.Metrics, err
}

// Access resolves the broker addresses, timeout and credentials. A profile's credentials are used only for the profile's own brokers, unless the
// profile is named explicitly.
func (f *BrokerFlags) Access(cmd *cobra.Command) (admin.Access, error) {
	a, err := f.resolveAccess(cmd)
	return withFailureDetection(cmd, a), err
}

func (f *BrokerFlags) resolveAccess(cmd *cobra.Command) (admin.Access, error) {
	if cmd.Flags().Changed(AsNodeFlag) {
		return f.localNodeAccess(cmd, localBrokerListener)
	}
	a, err := f.Resolve(cmd)
	if err != nil {
		return admin.Access{}, err
	}
	if f.Brokers != "" {
		a.Brokers = f.Brokers
	}
	file := f.CommandConfig
	if err := CheckCommandConfig(cmd, file); err != nil {
		return admin.Access{}, err
	}
	if a.Brokers == "" || a.Profile != "" {
		p, err := profiles.Load(env.Of(cmd), a.Profile)
		if err != nil {
			return admin.Access{}, err
		}
		a.Brokers, file = cmp.Or(a.Brokers, strings.Join(p.Brokers, ",")), cmp.Or(file, p.CommandConfig)
	}
	properties, err := configfile.ClientProperties(file)
	if err != nil {
		return admin.Access{}, err
	}
	access := admin.Access{Brokers: strings.Split(cmp.Or(a.Brokers, DefaultBrokers), ","), Timeout: a.timeout}
	if access.Security, err = f.allowNoCredentials(a.Security.fromProperties(cmd, properties, file)); err == nil && f.Registry != nil {
		access.Schemas, err = registry(*f.Registry, properties)
	}
	return access, err
}

// AddRegistry adds the --registry flag to a command that decodes records.
func (f *BrokerFlags) AddRegistry(cmd *cobra.Command, url *string) {
	cmd.Flags().StringVar(url, "registry", "", "schema registry URL for decoding keys and values (default: "+schemas.URLKey+" in the client properties file)")
}

// registry returns a client for the given schema registry, or else for the registry in the client properties. The credentials in the properties are
// not used if the properties name a different registry.
func registry(given string, properties map[string]string) (*schemas.Registry, error) {
	if given == "" {
		return schemas.Open(properties)
	}
	p := map[string]string{}
	if own := properties[schemas.URLKey]; own == "" || own == given {
		maps.Copy(p, properties)
	}
	p[schemas.URLKey] = given
	return schemas.Open(p)
}

// CheckCommandConfig rejects an empty --command-config, which usually comes from an unset shell variable. Ignoring it would send traffic in plaintext that was
// meant to be secured.
func CheckCommandConfig(cmd *cobra.Command, commandConfig string) error {
	if commandConfig == "" && cmd.Flags().Changed("command-config") {
		return exit.UsageError("--command-config must not be empty")
	}
	return nil
}

// WithCluster connects to the cluster and calls do. All commands that connect to brokers use it, so that they all explain the cause of an error in the
// same way.
func (f *BrokerFlags) WithCluster(cmd *cobra.Command, do func(context.Context, *admin.Cluster) error) error {
	a, err := f.Access(cmd)
	if err != nil {
		return err
	}
	c, err := admin.Connect(cmd.Context(), a)
	if err != nil {
		return f.withProfileHint(cmd, err)
	}
	defer c.Close()
	return advice.Explain(c.Explain(cmd.Context(), do(cmd.Context(), c)))
}

// withProfileHint adds a hint to a connection error if --brokers kept the command from using the credentials of the current profile.
func (f *BrokerFlags) withProfileHint(cmd *cobra.Command, err error) error {
	if f.Brokers == "" || f.profile != "" || f.CommandConfig != "" || len(f.options) > 0 {
		return err
	}
	if p, failed := profiles.Load(env.Of(cmd), ""); failed != nil || p.CommandConfig == "" {
		return err
	}
	return fmt.Errorf("%w; -b does not use the profile's credentials, so add --profile or --command-config if the listener requires TLS or SASL", err)
}

// ProfileMetrics returns the profile's metrics addresses if the command connects to the profile's cluster.
func (f *BrokerFlags) ProfileMetrics(cmd *cobra.Command) ([]string, error) {
	a, err := f.Resolve(cmd)
	if err != nil || f.Brokers+a.Brokers != "" && a.Profile == "" {
		return nil, err
	}
	p, err := profiles.Load(env.Of(cmd), a.Profile)
	return p.Metrics, err
}

// CompletionAccess returns the connection settings that the command would use, with the same security. It returns an error instead of prompting for a
// password, because the user cannot see a prompt during completion.
func CompletionAccess(cmd *cobra.Command) (admin.Access, error) {
	var f BrokerFlags
	f.profile, _ = cmd.Flags().GetString("profile")
	f.options, _ = cmd.Flags().GetStringArray("option")
	f.CommandConfig, _ = cmd.Flags().GetString("command-config")
	for _, name := range []string{"brokers", "bootstrap-server"} { // the compat tools use the second name
		if given, err := cmd.Flags().GetString(name); err == nil && given != "" {
			f.Brokers = given
		}
	}
	options, err := f.Resolve(cmd)
	if err == nil && options.Security["user"] != "" && options.Security["pass"] == "" {
		err = errors.New("cannot prompt for a password during completion")
	}
	if err != nil {
		return admin.Access{}, err
	}
	return f.resolveAccess(cmd)
}
