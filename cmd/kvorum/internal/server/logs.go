package server

import (
	"errors"
	"io"
	"log/slog"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/advice"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/logbuffer"
	"kvorum/cmd/kvorum/internal/redact"
	"kvorum/config"
	"kvorum/config/external"
	"kvorum/node"
)

// logFlags holds the flags that configure a node's log.
type logFlags struct {
	level, format string
	// failure is node.Options.LogFailure. withLogger sets it.
	failure func() error
}

func (f *logFlags) add(cmd *cobra.Command, level string) {
	cmd.Flags().StringVar(&f.level, "log-level", level, "log level: debug, info, warn or error")
	cmd.Flags().StringVar(&f.format, "log-format", cli.TextLogs, "log format: text, or json for one object per line")
}

// withLogger calls run with a logger that writes to stderr. It is also the default logger while run is running, so that the lines of libraries have
// the same format. With JSON logs, the error of run is logged instead of printed.
func (f *logFlags) withLogger(stderr io.Writer, run func(*slog.Logger) error) error {
	unbuffered, err := cli.NewLogger(stderr, "warn", f.format)
	if err != nil {
		return err
	}
	buffer := logbuffer.New(stderr, func(lines int) { unbuffered.Warn("dropped log lines while standard error was blocked", "lines", lines) })
	defer buffer.Close()
	f.failure = buffer.Failure
	logger, err := cli.NewLogger(buffer, f.level, f.format)
	if err != nil {
		return err
	}
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(external.RedactingLogger(logger, redact.Text))
	if err = run(logger); err != nil && f.format == cli.JSONLogs {
		logger.Error("exiting", "error", advice.Message(err))
		return errors.Join(exit.SilentError{}, err)
	}
	return err
}

// logListeners logs the addresses that the node is about to bind. It does so before the node starts, because startup can wait for other nodes.
func logListeners(logger *slog.Logger, cfg *config.Node) {
	var roles, bound, advertised []string
	add := func(role string, listeners []config.Listener) {
		roles = append(roles, role)
		for _, l := range listeners {
			bound = append(bound, l.Name+"://"+l.Bind.String())
			advertised = append(advertised, l.Name+"://"+l.Advertised.String())
		}
	}
	if cfg.Broker != nil {
		add("broker", cfg.Broker.Listeners)
	}
	if cfg.Controller {
		add("controller", cfg.Listeners)
	}
	attrs := []any{"roles", strings.Join(roles, ",")}
	addresses := func(key string, list ...string) { attrs = append(attrs, key, redact.Text(strings.Join(list, ","))) }
	addresses("listeners", bound...)
	addresses("advertised_listeners", advertised...)
	if cfg.Controller && cfg.Raft.Listener != nil {
		addresses("raft_listener", cfg.Raft.Listener.String())
	}
	if cfg.MetricsListener != nil {
		addresses("metrics_listener", cfg.MetricsListener.String())
	}
	logger.Info("configured listeners", attrs...)
}

// logServing logs that the node is ready.
func logServing(logger *slog.Logger, s node.Serving) { logger.Info("serving", "cluster", s.ClusterID) }
