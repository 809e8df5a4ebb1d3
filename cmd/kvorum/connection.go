package main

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
)

// defaultBrokers is the address that `kvorum dev` listens on.
const defaultBrokers = "127.0.0.1:9092"

// brokerFlags holds the flags of commands that connect to brokers. The order of precedence is: the flag, -X, the profile (profile.go), and the
// address of `kvorum dev`.
type brokerFlags struct {
	brokers string
	timeout time.Duration
	profile string
	options []string
	// commandConfig is the path of a client properties file.
	commandConfig string
	// registry points to --registry for commands that decode records, and is nil for other commands.
	registry *string
}

func (f *brokerFlags) add(cmd *cobra.Command) { f.addFor(cmd, 30*time.Second) }

// addFor is like add, with the given default request timeout.
func (f *brokerFlags) addFor(cmd *cobra.Command, timeout time.Duration) {
	flags := cmd.PersistentFlags()
	flags.StringVarP(&f.brokers, "brokers", "b", "", "comma-separated bootstrap brokers, as HOST:PORT (default: from the profile, or "+defaultBrokers+")")
	f.addAuthFlags(flags, timeout)
	cmd.SetGlobalNormalizationFunc(bootstrapServerAlias)
}

// bootstrapServerAlias accepts Apache Kafka's name for --brokers.
func bootstrapServerAlias(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	if name == "bootstrap-server" {
		name = "brokers"
	}
	return pflag.NormalizedName(name)
}

// addAuthFlags adds the flags for authentication and the request timeout.
func (f *brokerFlags) addAuthFlags(flags *pflag.FlagSet, timeout time.Duration) {
	flags.DurationVar(&f.timeout, "timeout", timeout, "request timeout")
	f.addProfile(flags)
	flags.StringVar(&f.commandConfig, "command-config", "", "client properties file (security.protocol, ssl.*, sasl.*), as for the Apache Kafka tools")
}

// addProfile adds --profile and -X.
func (f *brokerFlags) addProfile(flags *pflag.FlagSet) {
	flags.StringVar(&f.profile, "profile", "", "connection profile to use (default: $"+profileVariable+", or the current profile)")
	flags.StringArrayVarP(&f.options, "option", "X", nil, "rpk-style connection option, as KEY=VALUE: brokers, timeout, profile, "+
		strings.Join(securityNames, ", "))
}

// connOptions holds the -X options, after applying the flags that override them.
type connOptions struct {
	brokers, profile string
	timeout          time.Duration
	security         securityOptions
}

// resolve parses the -X options. --profile and --timeout take precedence over them.
func (f *brokerFlags) resolve(cmd *cobra.Command) (a connOptions, err error) {
	a = connOptions{timeout: f.timeout, profile: f.profile, security: securityOptions{}}
	for _, o := range f.options {
		key, value, ok := strings.Cut(o, "=")
		switch {
		case ok && key == "brokers":
			a.brokers = value
		case ok && key == "profile" && f.profile == "":
			a.profile = value
		case ok && key == "timeout" && !cmd.Flags().Changed("timeout"):
			if a.timeout, err = time.ParseDuration(value); err != nil {
				err = fmt.Errorf("is not a valid duration: %w", err)
			}
		case ok && (key == "profile" || key == "timeout"): // the flag takes precedence
		case ok && value == "" && key != "pass" && slices.Contains(securityNames, key):
			err = errors.New("has no value") // probably an unset shell variable
		case ok && slices.Contains(securityNames, key):
			a.security[key] = value
		default:
			return a, usageError(fmt.Sprintf("invalid -X option %q: expected brokers=HOST:PORT,..., timeout=DURATION, profile=NAME, %s=...",
				key, strings.Join(securityNames, "=..., ")))
		}
		if err != nil {
			return a, usageError(fmt.Sprintf("-X %q %v", o, err))
		}
	}
	return a, nil
}

// metrics returns the metrics addresses to query for node health: the given ones, or else the profile's.
func (f *brokerFlags) metrics(cmd *cobra.Command, given []string) ([]string, error) {
	if len(given) > 0 {
		return given, nil
	}
	a, err := f.resolve(cmd)
	if err != nil {
		return nil, err
	}
	p, err := chosenProfile(a.profile)
	return p.Metrics, err
}

// access resolves the broker addresses, timeout and credentials. A profile's credentials are used only for the profile's own brokers, unless the
// profile is named explicitly.
func (f *brokerFlags) access(cmd *cobra.Command) (admin.Access, error) {
	if cmd.Flags().Changed(asNodeFlag) {
		return f.localNodeAccess(cmd, localBrokerListener)
	}
	a, err := f.resolve(cmd)
	if err != nil {
		return admin.Access{}, err
	}
	if f.brokers != "" {
		a.brokers = f.brokers
	}
	file := f.commandConfig
	if err := checkCommandConfig(cmd, file); err != nil {
		return admin.Access{}, err
	}
	if a.brokers == "" || a.profile != "" {
		p, err := chosenProfile(a.profile)
		if err != nil {
			return admin.Access{}, err
		}
		a.brokers, file = cmp.Or(a.brokers, strings.Join(p.Brokers, ",")), cmp.Or(file, p.CommandConfig)
	}
	properties, err := clientProperties(file)
	if err != nil {
		return admin.Access{}, err
	}
	access := admin.Access{Brokers: strings.Split(cmp.Or(a.brokers, defaultBrokers), ","), Timeout: a.timeout}
	if access.Security, err = a.security.over(cmd, properties, file); err == nil && f.registry != nil {
		access.Schemas, err = registry(*f.registry, properties)
	}
	return access, err
}

// addRegistry adds the --registry flag to a command that decodes records.
func (f *brokerFlags) addRegistry(cmd *cobra.Command, url *string) {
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

// checkCommandConfig rejects an empty --command-config, which usually comes from an unset shell variable. Ignoring it would send traffic in plaintext that was
// meant to be secured.
func checkCommandConfig(cmd *cobra.Command, commandConfig string) error {
	if commandConfig == "" && cmd.Flags().Changed("command-config") {
		return usageError("--command-config must not be empty")
	}
	return nil
}

// topics connects to the cluster and calls do with the topic admin client.
func (f *brokerFlags) topics(cmd *cobra.Command, do func(context.Context, *admin.Topics) error) error {
	return f.cluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
		topics := c.Topics()
		defer topics.Close()
		return do(ctx, topics)
	})
}

// cluster connects to the cluster and calls do. All commands that connect to brokers use it, so that they all explain the cause of an error in the
// same way.
func (f *brokerFlags) cluster(cmd *cobra.Command, do func(context.Context, *admin.Cluster) error) error {
	a, err := f.access(cmd)
	if err != nil {
		return err
	}
	c, err := admin.Connect(cmd.Context(), a)
	if err != nil {
		return f.withProfileHint(err)
	}
	defer c.Close()
	return c.Explain(cmd.Context(), do(cmd.Context(), c))
}

// withProfileHint adds a hint to a connection error if --brokers kept the command from using the credentials of the current profile.
func (f *brokerFlags) withProfileHint(err error) error {
	if f.brokers == "" || f.profile != "" || f.commandConfig != "" || len(f.options) > 0 {
		return err
	}
	if p, failed := chosenProfile(""); failed != nil || p.CommandConfig == "" {
		return err
	}
	return fmt.Errorf("%w; -b does not use the profile's credentials, so add --profile or --command-config if the listener requires TLS or SASL", err)
}
