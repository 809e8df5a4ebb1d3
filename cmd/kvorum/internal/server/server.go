// Package server implements `kvorum server` and `kvorum dev`. It loads the configuration, formats new directories on the first start, and runs package
// node with the web console.
package server

import (
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/cmd/version"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/config/external"
	"kvorum/internal/logbuffer"
	"kvorum/node"
	"kvorum/security/login"
)

// serverFlags holds the flags of `kvorum server`.
type serverFlags struct {
	config, level string
	overrides     []string
}

// Command returns the `kvorum server` command.
func Command() *cobra.Command {
	var f serverFlags
	cmd := &cobra.Command{
		Use:   "server [--config server.properties] [--override KEY=VALUE]...",
		Short: "Run a broker, a controller or a combined node",
		Long: "Run a broker, a controller or a combined node, configured with Kafka's config names.\n\n" +
			"The order of precedence is --override, environment variables, server.properties, and the defaults.\n" +
			"Environment variables are named as for the Apache Kafka container image: KAFKA_ followed by the\n" +
			"config name in upper case, with _ for a dot, __ for an underscore and ___ for a dash.\n\n" +
			"The node's directories must be formatted with `kvorum storage format`. Alternatively, set CLUSTER_ID\n" +
			"to format new directories automatically on the first start.",
		Example: "  kvorum server --config server.properties\n" +
			"  kvorum server --config server.properties --override log.retention.hours=24\n" +
			"  CLUSTER_ID=$(kvorum storage random-uuid) KAFKA_NODE_ID=1 KAFKA_PROCESS_ROLES=broker,controller \\\n" +
			"    KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093 KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER \\\n" +
			"    KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9093 KAFKA_LOG_DIRS=./data kvorum server",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	cmd.Flags().StringVarP(&f.config, "config", "c", "", "the node's server.properties; optional if the node is configured by environment variables")
	cmd.Flags().StringArrayVar(&f.overrides, "override", nil, "config as KEY=VALUE, overriding environment variables and the file (repeatable)")
	cmd.Flags().StringVar(&f.level, "log-level", "info", "log level: debug, info, warn or error")
	return cmd
}

func (f *serverFlags) run(cmd *cobra.Command) error {
	stderr := logbuffer.New(os.Stderr, func(lines int) {
		slog.New(slog.NewTextHandler(os.Stderr, nil)).Warn("dropped log lines while standard error was blocked", "lines", lines)
	})
	defer stderr.Close()
	logger, err := cli.NewLogger(stderr, f.level)
	if err != nil {
		return err
	}
	s, err := configfile.ReadSettings(f.config, f.overrides)
	if err != nil {
		return err
	}
	reduceStartupGC(startGCDuration)
	logger = external.RedactingLogger(logger, s.Node.Resolver.Redact).With("node", int32(s.Node.ID))
	login.SetLogger(logger)
	defer login.SetLogger(nil)
	version.Current().Log(logger)
	logSettings(&s, logger)
	if err := formatOnFirstStart(&s, logger); err != nil {
		return withDirectoryHint(&s, err)
	}
	return s.Node.Resolver.RedactError(withDirectoryHint(&s, node.Run(cmd.Context(), s.Node, node.Options{
		Logger: logger, Ready: func(node.Serving) { logger.Info("serving") }, Console: NewConsole,
	})))
}
