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

// defaultBrokers is where `kvorum dev` listens.
const defaultBrokers = "127.0.0.1:9092"

// brokerFlags are the flags of commands that talk to brokers. What is asked for
// counts in this order: the flag, -X, the profile (profile.go), `kvorum dev`.
type brokerFlags struct {
	brokers string
	timeout time.Duration
	profile string
	options []string
	// commandConfig is a file with a client's properties.
	commandConfig string
	// registry is --registry of commands that decode records, nil for the others.
	registry *string
}

func (f *brokerFlags) add(cmd *cobra.Command) { f.addFor(cmd, 30*time.Second) }

// addFor is add for commands that wait so long for each answer.
func (f *brokerFlags) addFor(cmd *cobra.Command, timeout time.Duration) {
	flags := cmd.PersistentFlags()
	flags.StringVarP(&f.brokers, "brokers", "b", "", "brokers to ask first, HOST:PORT separated by commas (default: the profile's, or "+defaultBrokers+")")
	f.addLogin(flags, timeout)
	cmd.SetGlobalNormalizationFunc(bootstrapServerAlias)
}

// bootstrapServerAlias accepts Apache Kafka's name for --brokers.
func bootstrapServerAlias(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	if name == "bootstrap-server" {
		name = "brokers"
	}
	return pflag.NormalizedName(name)
}

// addLogin adds the flags that say as whom others are asked, and how long.
func (f *brokerFlags) addLogin(flags *pflag.FlagSet, timeout time.Duration) {
	flags.DurationVar(&f.timeout, "timeout", timeout, "how long to wait for each answer")
	f.addProfile(flags)
	flags.StringVar(&f.commandConfig, "command-config", "", "file with a client's properties (security.protocol, ssl.*, sasl.*), as for Apache Kafka's tools")
}

// addProfile adds --profile and -X.
func (f *brokerFlags) addProfile(flags *pflag.FlagSet) {
	flags.StringVar(&f.profile, "profile", "", "profile to use (default: $"+profileVariable+", or the one in use)")
	flags.StringArrayVarP(&f.options, "option", "X", nil, "KEY=VALUE as rpk takes them: brokers, timeout, profile, "+strings.Join(securityNames, ", "))
}

// asked is what -X says, with the flags that go before it.
type asked struct {
	brokers, profile string
	timeout          time.Duration
	security         securityOptions
}

// settle reads -X, before which --profile and --timeout go.
func (f *brokerFlags) settle(cmd *cobra.Command) (a asked, err error) {
	a = asked{timeout: f.timeout, profile: f.profile, security: securityOptions{}}
	for _, o := range f.options {
		key, value, ok := strings.Cut(o, "=")
		switch {
		case ok && key == "brokers":
			a.brokers = value
		case ok && key == "profile" && f.profile == "":
			a.profile = value
		case ok && key == "timeout" && !cmd.Flags().Changed("timeout"):
			if a.timeout, err = time.ParseDuration(value); err != nil {
				err = fmt.Errorf("has no length of time: %w", err)
			}
		case ok && (key == "profile" || key == "timeout"): // the flag counts
		case ok && value == "" && key != "pass" && slices.Contains(securityNames, key):
			err = errors.New("has no value") // most likely a variable that is not set
		case ok && slices.Contains(securityNames, key):
			a.security[key] = value
		default:
			return a, usageError(fmt.Sprintf("-X %q is none of brokers=HOST:PORT,..., timeout=DURATION, profile=NAME and %s=...",
				key, strings.Join(securityNames, "=..., ")))
		}
		if err != nil {
			return a, usageError(fmt.Sprintf("-X %q %v", o, err))
		}
	}
	return a, nil
}

// metrics settles which nodes are asked for their health: those that are given, or
// the profile's.
func (f *brokerFlags) metrics(cmd *cobra.Command, given []string) ([]string, error) {
	if len(given) > 0 {
		return given, nil
	}
	a, err := f.settle(cmd)
	if err != nil {
		return nil, err
	}
	p, err := chosenProfile(a.profile)
	return p.Metrics, err
}

// access settles which brokers are asked, how long, and as whom. A profile's way to log in is
// for its own brokers: for others it has to be named.
func (f *brokerFlags) access(cmd *cobra.Command) (admin.Access, error) {
	a, err := f.settle(cmd)
	if err != nil {
		return admin.Access{}, err
	}
	if f.brokers != "" {
		a.brokers = f.brokers
	}
	file := f.commandConfig
	if err := namesFile(cmd, file); err != nil {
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

// addRegistry has the command decode records.
func (f *brokerFlags) addRegistry(cmd *cobra.Command, url *string) {
	cmd.Flags().StringVar(url, "registry", "", "URL of the schema registry by which keys and values are decoded (default: "+schemas.URLKey+" of the file "+
		"with a client's properties)")
}

// registry is the way to a schema registry: the given one, or that of a client's properties. Their logins are for their own.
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

// namesFile refuses a --command-config that is empty, as of a variable that is not set: what was
// to be secured would go out in clear.
func namesFile(cmd *cobra.Command, commandConfig string) error {
	if commandConfig == "" && cmd.Flags().Changed("command-config") {
		return usageError("--command-config names no file")
	}
	return nil
}

// topics gives the administrator of topics to what a command does.
func (f *brokerFlags) topics(cmd *cobra.Command, do func(context.Context, *admin.Topics) error) error {
	return f.cluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
		topics := c.Topics()
		defer topics.Close()
		return do(ctx, topics)
	})
}

// cluster gives the way to the cluster to what a command does. All commands that talk to
// brokers pass here, so that each says alike what its error comes of.
func (f *brokerFlags) cluster(cmd *cobra.Command, do func(context.Context, *admin.Cluster) error) error {
	a, err := f.access(cmd)
	if err != nil {
		return err
	}
	c, err := admin.Connect(cmd.Context(), a)
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Explain(cmd.Context(), do(cmd.Context(), c))
}
