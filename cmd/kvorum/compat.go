package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/config"
	"kvorum/internal/textfile"
)

// compatCommand groups reimplementations of the Apache Kafka command-line tools, for existing scripts. Each tool accepts the same options and prints
// the same output as in Kafka 4.3. The tools send requests directly with franz-go, because their output needs response fields that kvorum's own
// commands do not use.
func compatCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "compat", Short: "Run drop-in replacements for the Apache Kafka command-line tools", Args: cobra.NoArgs, RunE: needSubcommand,
		Long: "Run drop-in replacements for the Apache Kafka command-line tools. They accept the same options and\n" +
			"print the same output as the tools in Apache Kafka 4.3, so a script can call\n" +
			"`kvorum compat kafka-topics` instead of kafka-topics.sh.",
	}
	cmd.AddCommand(compatTopics(), compatGetOffsets(), compatDeleteRecords(), compatConfigs(), compatGroups(), compatAllGroups(), compatShareGroups(),
		compatStreamsGroups(), compatQuorum(),
		compatAPIVersions(), compatReassign(), compatProducer(), compatConsumer(), compatACLs(), compatTokens(), compatTransactions(), compatFeatures())
	return cmd
}

// compatTool holds the flags and connection state that all tools share.
type compatTool struct {
	bootstrap     string
	commandConfig string
	endless       bool              // the tool runs until interrupted, with no overall timeout
	properties    map[string]string // from --command-config
	before        func() error      // processes the tool's own options before connecting; may be nil
	access        admin.Access
	client        *kgo.Client
	admin         *kadm.Client
	out           io.Writer // the tool's standard output
}

// compatTimeout is the default.api.timeout.ms of the Apache Kafka tools.
const compatTimeout = 60 * time.Second

// compatVersion is the Apache Kafka release that the tools emulate. --version prints it.
const compatVersion = "4.3.1"

// command creates the command for a tool. instead names the native kvorum command to suggest if an option is not supported.
func (t *compatTool) command(name, short, instead, example string, run func(context.Context, *cobra.Command) error) *cobra.Command {
	cmd := &cobra.Command{
		Use: name, Short: short, Example: example, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err = checkCommandConfig(cmd, t.commandConfig); err != nil {
				return err
			}
			if t.properties, err = clientProperties(t.commandConfig); err != nil {
				return err
			}
			t.out = cmd.OutOrStdout()
			if t.before != nil {
				if err = t.before(); err != nil {
					return err
				}
			}
			ctx := cmd.Context()
			if !t.endless {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, compatTimeout)
				defer cancel()
			}
			t.access = admin.Access{Brokers: strings.Split(t.bootstrap, ","), Timeout: compatTimeout}
			if t.access.Security, err = secured(t.properties, t.commandConfig); err != nil {
				return err
			}
			if t.client, _, err = t.access.Open(ctx); err != nil {
				return err
			}
			defer t.client.Close()
			t.admin = kadm.NewClient(t.client)
			return run(ctx, cmd)
		},
	}
	cmd.Flags().StringVar(&t.bootstrap, "bootstrap-server", "", "comma-separated broker addresses (HOST:PORT)")
	cmd.Flags().StringVar(&t.commandConfig, "command-config", "", commandConfigUsage)
	must(cmd.MarkFlagRequired("bootstrap-server"))
	addVersionFlag(cmd, compatVersion)
	cmd.SetFlagErrorFunc(flagError(name, instead))
	return cmd
}

const commandConfigUsage = "client properties file"

// clientProperties reads the --command-config file and resolves its placeholders. It returns nil if no file is given. The tools use the security
// properties and ignore those that tune the Java client.
func clientProperties(file string) (map[string]string, error) {
	if file == "" {
		return nil, nil
	}
	found, err := resolvedProperties(file, nil)
	if err != nil {
		return nil, err
	}
	return found.Map(), nil
}

func readProperties(file string) (config.Properties, error) {
	text, err := textfile.ReadProperties(file)
	if err != nil {
		return nil, err
	}
	found, err := config.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return found, nil
}

// flagError returns a flag error handler that suggests an alternative to an unsupported option.
func flagError(name, instead string) func(*cobra.Command, error) error {
	return func(cmd *cobra.Command, err error) error {
		if withAdvice := explainFlag(cmd, err); !errors.As(err, new(*pflag.NotExistError)) || strings.Contains(withAdvice.Error(), "did you mean") {
			return withAdvice
		}
		return fmt.Errorf("%w: this replacement for %s.sh does not support the option; see the help of `%s` for an alternative", err, name, instead)
	}
}

// action is a flag that selects what a tool does, such as --list.
type action struct {
	chosen     *bool
	name, help string
}

// actions adds action flags to cmd and requires exactly one of them.
func actions(cmd *cobra.Command, all ...action) { actionsOr(cmd, nil, all...) }

// actionsOr is like actions for a tool that also has actions that take a value. names lists those flags, which must already be defined.
func actionsOr(cmd *cobra.Command, names []string, all ...action) {
	for _, a := range all {
		cmd.Flags().BoolVar(a.chosen, a.name, false, a.help)
		names = append(names, a.name)
	}
	cmd.MarkFlagsOneRequired(names...)
	cmd.MarkFlagsMutuallyExclusive(names...)
}

// exitCode makes the process exit with exitError, without a message, after a tool has printed its own error.
type exitCode struct{}

func (exitCode) Error() string { return "the tool failed" }
