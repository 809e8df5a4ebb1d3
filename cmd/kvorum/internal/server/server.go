// Package server implements `kvorum server` and `kvorum dev`. It loads the configuration, formats new directories on the first start, and runs package
// node with the web console.
package server

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/cmd/version"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/config/external"
	"kvorum/node"
	"kvorum/security/login"
)

// serverFlags holds the flags of `kvorum server`.
type serverFlags struct {
	config    string
	logs      logFlags
	overrides []string
}

// Command returns the `kvorum server` command.
func Command() *cobra.Command {
	var f serverFlags
	cmd := &cobra.Command{
		Use:   "server [FILE] [--override KEY=VALUE]...",
		Short: "Run a broker, a controller or a combined node",
		Long: "Run a broker, a controller or a combined node, configured with Kafka's config names. FILE is its\n" +
			"server.properties, which you can also specify with --config.\n\n" +
			"The order of precedence is --override, environment variables, server.properties, and the defaults.\n" +
			"Environment variables are named as for the Apache Kafka container image: KAFKA_ followed by the\n" +
			"config name in upper case, with _ for a dot, __ for an underscore and ___ for a dash.\n\n" +
			"The node's directories must be formatted with `kvorum storage format`. Alternatively, set CLUSTER_ID\n" +
			"to format new directories automatically on the first start.",
		Example: "  kvorum server server.properties\n  kvorum server server.properties --log-format json\n" +
			"  kvorum server --config server.properties --override log.retention.hours=24\n" +
			"  CLUSTER_ID=$(kvorum storage random-uuid) KAFKA_NODE_ID=1 KAFKA_PROCESS_ROLES=broker,controller \\\n" +
			"    KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093 KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER \\\n" +
			"    KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9093 KAFKA_LOG_DIRS=./data kvorum server",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				if args[0] == "" || cmd.Flags().Changed("config") {
					return exit.UsageError("specify one server.properties file, either as the argument or with --config")
				}
				f.config = args[0]
			}
			signal.Ignore(syscall.SIGPIPE) // Otherwise the node exits when the log collector closes its pipe.
			return f.logs.withLogger(os.Stderr, func(logger *slog.Logger) error { return f.run(cmd.Context(), logger) })
		},
	}
	cmd.Flags().StringVarP(&f.config, "config", "c", "", "the node's server.properties; optional if the node is configured by environment variables")
	cmd.Flags().StringArrayVar(&f.overrides, "override", nil, "config as KEY=VALUE, overriding environment variables and the file (repeatable)")
	f.logs.add(cmd, "info")
	return cli.Declare(cli.Serves, cmd)
}

func (f *serverFlags) run(ctx context.Context, logger *slog.Logger) error {
	s, err := configfile.ReadSettings(env.FromContext(ctx), f.config, f.overrides)
	if err != nil {
		return err
	}
	reduceStartupGC(startGCDuration)
	logger = external.RedactingLogger(logger, s.Node.Resolver.Redact).With("node", int32(s.Node.ID))
	login.SetLogger(logger)
	defer login.SetLogger(nil)
	version.Current().Log(logger)
	logSettings(&s, logger)
	logListeners(logger, s.Node)
	if err := formatOnFirstStart(&s, logger); err != nil {
		return withDirectoryHint(&s, err)
	}
	err = limitShutdown(ctx, func() error {
		return node.Run(ctx, s.Node, node.Options{
			Logger: logger, LogFailure: f.logs.failure, Ready: func(s node.Serving) { logServing(logger, s) }, Console: NewConsole,
		})
	})
	return s.Node.Resolver.RedactError(withDirectoryHint(&s, err))
}
