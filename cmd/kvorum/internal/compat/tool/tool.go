// Package tool holds what the `kvorum compat` tools share: connection options, clients and action flags.
package tool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/kafkatools"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
)

// Base holds the flags and connection state that all tools share.
type Base struct {
	bootstrap     string
	CommandConfig string
	Endless       bool              // the tool runs until interrupted, with no overall timeout
	Properties    map[string]string // from --command-config
	Before        func() error      // processes the tool's own options before connecting; may be nil
	Access        admin.Access
	Cluster       *kafkatools.Cluster // uses Client
	Client        *kgo.Client
	Admin         *kadm.Client
	Out           io.Writer // the tool's standard output
}

// Timeout is the default.api.timeout.ms of the Apache Kafka tools.
const Timeout = 60 * time.Second

// Version is the Apache Kafka release that the tools emulate. --version prints it.
const Version = "4.3.1"

// Command creates the command for a tool. instead names the native kvorum command to suggest if an option is not supported.
func (t *Base) Command(name, short, instead, example string, run func(context.Context, *cobra.Command) error) *cobra.Command {
	cmd := &cobra.Command{
		Use: name, Short: short, Example: example, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err = connect.CheckCommandConfig(cmd, t.CommandConfig); err != nil {
				return err
			}
			if t.Properties, err = configfile.ClientProperties(t.CommandConfig); err != nil {
				return err
			}
			t.Out = cmd.OutOrStdout()
			if t.Before != nil {
				if err = t.Before(); err != nil {
					return err
				}
			}
			ctx := cmd.Context()
			if !t.Endless {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, Timeout)
				defer cancel()
			}
			t.Access = admin.Access{Brokers: strings.Split(t.bootstrap, ","), Timeout: Timeout}
			if t.Access.Security, err = connect.Security(env.Of(cmd), t.Properties, t.CommandConfig); err != nil {
				return err
			}
			if t.Client, _, err = t.Access.Open(ctx); err != nil {
				return err
			}
			defer t.Client.Close()
			t.Cluster, t.Admin = kafkatools.NewCluster(t.Client, t.Access), kadm.NewClient(t.Client)
			return run(ctx, cmd)
		},
	}
	cmd.Flags().StringVar(&t.bootstrap, "bootstrap-server", "", "comma-separated broker addresses (HOST:PORT)")
	cmd.Flags().StringVar(&t.CommandConfig, "command-config", "", CommandConfigUsage)
	cli.Must(cmd.MarkFlagRequired("bootstrap-server"))
	cli.AddVersionFlag(cmd, Version)
	cmd.SetFlagErrorFunc(FlagError(name, instead))
	return cmd
}

// CommandConfigUsage is the help text of --command-config.
const CommandConfigUsage = "client properties file"

// FlagError returns a flag error handler that suggests an alternative to an unsupported option.
func FlagError(name, instead string) func(*cobra.Command, error) error {
	return func(cmd *cobra.Command, err error) error {
		if withAdvice := cli.ExplainFlag(cmd, err); !errors.As(err, new(*pflag.NotExistError)) || strings.Contains(withAdvice.Error(), "did you mean") {
			return withAdvice
		}
		return fmt.Errorf("%w: this replacement for %s.sh does not support the option; see the help of `%s` for an alternative", err, name, instead)
	}
}

// Action is a flag that selects what a tool does, such as --list.
type Action struct {
	Selected   *bool
	Name, Help string
}

// Actions adds action flags to cmd and requires exactly one of them.
func Actions(cmd *cobra.Command, all ...Action) { ActionsOr(cmd, nil, all...) }

// ActionsOr is like Actions for a tool that also has actions that take a value. names lists those flags, which must already be defined.
func ActionsOr(cmd *cobra.Command, names []string, all ...Action) {
	for _, a := range all {
		cmd.Flags().BoolVar(a.Selected, a.Name, false, a.Help)
		names = append(names, a.Name)
	}
	cmd.MarkFlagsOneRequired(names...)
	cmd.MarkFlagsMutuallyExclusive(names...)
}

// ParseBroker parses a broker ID. It returns nil for the empty name of the default entity.
func ParseBroker(name string) ([]int32, error) {
	if name == "" {
		return nil, nil
	}
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return nil, exit.UsageError(fmt.Sprintf("--entity-name %q is no broker's id", name))
	}
	return []int32{int32(id)}, nil
}
