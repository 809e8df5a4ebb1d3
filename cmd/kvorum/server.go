package main

import (
	"io"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"kvorum/config"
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

func serverCommand() *cobra.Command {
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
	logger, err := newLoggerTo(stderr, f.level)
	if err != nil {
		return err
	}
	s, err := readSettings(f.config, f.overrides)
	if err != nil {
		return err
	}
	reduceStartupGC(startGCDuration)
	logger = external.RedactingLogger(logger, s.node.Resolver.Redact).With("node", int32(s.node.ID))
	login.SetLogger(logger)
	defer login.SetLogger(nil)
	thisBuild().log(logger)
	s.log(logger)
	if err := formatFirst(&s, logger); err != nil {
		return s.explain(err)
	}
	return s.node.Resolver.RedactError(s.explain(node.Run(cmd.Context(), s.node, node.Options{
		Logger: logger, Ready: func(node.Serving) { logger.Info("serving") }, Console: nodeConsole,
	})))
}

// warnOfIgnoredConfigs logs the lines of server.properties that have no effect or an unexpected effect, so that no config is ignored silently.
func warnOfIgnoredConfigs(logger *slog.Logger, cfg *config.Node) {
	for _, p := range cfg.Repeated {
		if p.From != "" {
			logger.Info("config in the file is overridden", "key", p.Name, "by", p.From, "line", p.Earlier[len(p.Earlier)-1][0])
			continue
		}
		logger.Warn("config is set more than once, using the last line", "key", p.Name, "line", p.Line, "earlier_line", p.Earlier[len(p.Earlier)-1][0])
	}
	for _, key := range cfg.WithoutEffect {
		if why, ok := config.Removed(key); ok {
			logger.Warn("ignoring config that was removed from Kafka", "key", key, "reason", why)
			continue
		}
		if instead := config.Replacement(key); instead != "" {
			logger.Warn("ignoring config that has no effect on this node", "key", key, "use_instead", instead)
			continue
		}
		logger.Warn("ignoring config that has no effect on this node", "key", key)
	}
	for _, p := range config.CustomAssignors(cfg.Static) {
		logger.Warn("ignoring custom assignor; groups on kvorum brokers use the built-in assignors", "key", p.Name, "assignor", p.Value)
	}
	for _, user := range cfg.CommaSeparatedPrincipals() {
		logger.Warn("comma-separated users are treated as one user name; separate users with semicolons", "user", user)
	}
}

func newLogger(level string) (*slog.Logger, error) { return newLoggerTo(os.Stderr, level) }

func newLoggerTo(w io.Writer, level string) (*slog.Logger, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, usageError("invalid --log-level: must be debug, info, warn or error")
	}
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: l, ReplaceAttr: plainErrors})), nil
}

// plainErrors logs only the message of an error. Some error types would otherwise also print a stack trace.
func plainErrors(_ []string, a slog.Attr) slog.Attr {
	if err, ok := a.Value.Any().(error); ok {
		a.Value = slog.StringValue(err.Error())
	}
	return a
}
