package server

import (
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin/storage"
	"kvorum/cmd/kvorum/internal/cli"
	storagecmd "kvorum/cmd/kvorum/internal/cmd/storage"
	"kvorum/cmd/kvorum/internal/cmd/version"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/cmd/kvorum/internal/redact"
	"kvorum/config"
	"kvorum/config/external"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/nodedir"
	"kvorum/node"
)

// devFlags holds the flags of `kvorum dev`.
type devFlags struct {
	dir            string
	ephemeral      bool
	port           uint16
	controllerPort uint16
	listen         string
	advertise      string
	release        string
	logs           logFlags
	consolePort    uint16
	noConsole      bool
	overrides      []string
	tiered         string
	// movablePorts points to the ports that the user did not specify.
	movablePorts []*uint16
}

// devShutdownTimeout limits the controlled shutdown of `kvorum dev`. The only controller is in the same process, so it responds either immediately or
// not at all.
const devShutdownTimeout = 2 * time.Second

// DevCommand returns the `kvorum dev` command.
func DevCommand() *cobra.Command {
	var f devFlags
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a single-node cluster for local development",
		Long: "Run a single-node cluster for local development. The command formats the data directory on first\n" +
			"use, and runs a controller and a broker in one process. Any Kafka client can connect immediately.\n" +
			"Topics are created automatically on first use.\n\n" +
			"The node serves the web console on the loopback interface, and prints its URL. If the default port of the\n" +
			"console or the controller is in use, the node picks a free port. Raft always uses a free port on the\n" +
			"loopback interface.\n\n" +
			"By default the broker listens only on the loopback interface. To accept connections from containers\n" +
			"or other machines, set --listen, and set --advertise to the host name that those clients use. There\n" +
			"is no authentication: any client that can reach the broker can read, change and delete all data.\n\n" +
			"With --tiered-storage, topics can set remote.storage.enable=true. Pass the flag on every start,\n" +
			"because tiered topics are offline without it. S3 credentials come from AWS_ACCESS_KEY_ID and\n" +
			"AWS_SECRET_ACCESS_KEY, or from the other standard AWS sources.",
		Example: "  kvorum dev\n  kvorum dev --ephemeral\n  kvorum dev --tiered-storage\n  kvorum dev --dir ./data --port 9192\n" +
			"  kvorum dev --override num.partitions=3 --override auto.create.topics.enable=false\n" +
			"  kvorum dev --listen 0.0.0.0 --advertise host.docker.internal",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			for flag, port := range map[string]*uint16{"controller-port": &f.controllerPort, "console-port": &f.consolePort} {
				if !cmd.Flags().Changed(flag) {
					f.movablePorts = append(f.movablePorts, port)
				}
			}
			return f.logs.withLogger(os.Stderr, func(logger *slog.Logger) error { return f.run(cmd, logger) })
		},
	}
	cmd.Flags().StringVar(&f.dir, "dir", "", "data directory (default: kvorum/dev in the user's data directory)")
	cmd.Flags().BoolVar(&f.ephemeral, "ephemeral", false, "use a temporary data directory that is deleted on exit")
	cmd.Flags().Uint16Var(&f.port, "port", 9092, "broker port")
	cmd.Flags().Uint16Var(&f.controllerPort, "controller-port", defaultControllerPort, "controller port on 127.0.0.1; 0 picks a free port")
	cmd.Flags().Uint16Var(&f.consolePort, "console-port", defaultConsolePort, "port of the web console and the metrics on 127.0.0.1; 0 picks a free port")
	cmd.Flags().BoolVar(&f.noConsole, "no-console", false, "do not serve the web console and the metrics")
	cmd.Flags().StringArrayVar(&f.overrides, "override", nil, "config as KEY=VALUE, as in server.properties (repeatable)")
	cmd.Flags().StringVar(&f.listen, "listen", loopback, "address for the broker to listen on; 0.0.0.0 listens on all interfaces")
	cmd.Flags().StringVar(&f.advertise, "advertise", "", "HOST or HOST:PORT to advertise to clients (default: the --listen address, or this machine's host name)")
	cmd.Flags().StringVarP(&f.release, "release-version", "r", "", "Kafka release or metadata.version for a new cluster (default: the latest)")
	f.logs.add(cmd, "warn")
	cmd.Flags().StringVar(&f.tiered, "tiered-storage", "",
		"enable tiered storage in the data directory, or with --tiered-storage=URL at an s3://, azblob:// or file:// URL")
	cmd.Flags().Lookup("tiered-storage").NoOptDefVal = localStore
	cmd.MarkFlagsMutuallyExclusive("dir", "ephemeral")
	cmd.MarkFlagsMutuallyExclusive("console-port", "no-console")
	return cli.Declare(cli.Serves, cmd)
}

func (f *devFlags) run(cmd *cobra.Command, logger *slog.Logger) (err error) {
	switch {
	case f.ephemeral:
		if f.dir, err = os.MkdirTemp(env.Of(cmd).TempDir(), "kvorum-dev-"); err != nil {
			return fmt.Errorf("create a temporary directory: %w", err)
		}
		defer func() { err = errors.Join(err, os.RemoveAll(f.dir)) }()
	case f.dir == "":
		if f.dir, err = dataDirectory(env.Of(cmd)); err != nil {
			return err
		}
	}
	reduceStartupGC(startGCDuration)
	logger = external.RedactingLogger(logger, redact.Text)
	version.Current().Log(logger)
	return f.explain(f.serve(cmd, logger))
}

// serve runs the node, and starts it again with another port if a default port is in use.
func (f *devFlags) serve(cmd *cobra.Command, logger *slog.Logger) error {
	f.avoidChosenPorts()
	for first := true; ; first = false {
		cfg, err := f.node()
		if err != nil {
			return err
		}
		if first {
			warnOfIgnoredConfigs(logger, cfg)
		}
		if err := f.format(cfg); err != nil {
			return err
		}
		logListeners(logger, cfg)
		err = node.Run(cmd.Context(), cfg, node.Options{
			Logger: logger, LogFailure: f.logs.failure, ShutdownTimeout: devShutdownTimeout, Console: NewConsole,
			Ready: func(s node.Serving) {
				if logServing(logger, s); s.Client == nil { // The broker was decommissioned, which the node has logged.
					return
				}
				for _, warning := range f.warnings(cfg) {
					if f.logs.format == cli.JSONLogs {
						logger.Warn(warning)
					} else {
						output.Fprintln(cmd.ErrOrStderr(), "Warning:", warning)
					}
				}
				output.Fprintln(cmd.OutOrStdout(), output.JoinLines(f.banner(cfg, s)))
			},
		})
		if !f.yieldPort(err) {
			return err
		}
	}
}

// banner returns the lines that tell the user how to use the cluster.
func (f *devFlags) banner(cfg *config.Node, s node.Serving) []string {
	broker := advertisedAddress(cfg, s)
	lines := []string{fmt.Sprintf("Kafka clients can connect to %s (cluster %s, data in %s). Press Ctrl-C to stop.", broker, s.ClusterID, f.dir)}
	if cfg.Console {
		scheme := "http"
		if cfg.MetricsTLS != nil {
			scheme = "https"
		}
		lines = append(lines, fmt.Sprintf("  Web console: %s://%s/", scheme, s.HTTP))
	}
	if f.controllerPort == 0 {
		lines = append(lines, fmt.Sprintf("  Controller:  %s", s.Controller))
	}
	return append(lines, fmt.Sprintf("  Try next:    %s topic create orders -b %s", invocation(os.Args[0]), output.ShellQuote(broker)))
}

// goRunProgram matches the paths from which `go run` starts a program: its work directory, or its build cache.
var goRunProgram = regexp.MustCompile(`/go-build\d+/b\d+/exe/[^/]+$|/[0-9a-f]{64}-d/[^/]+$`)

// invocation returns the command that starts program again, because it may not be on the PATH.
func invocation(program string) string {
	if goRunProgram.MatchString(filepath.ToSlash(program)) {
		return "go run ./cmd/kvorum"
	}
	return output.ShellQuote(program)
}

// dataDirectory returns the default data directory of `kvorum dev`.
func dataDirectory(vars env.Vars) (string, error) {
	base := vars.Get("XDG_DATA_HOME")
	if base == "" {
		home, err := vars.HomeDir()
		if err != nil {
			return "", fmt.Errorf("find the user's data directory: %w: use --dir or --ephemeral", err)
		}
		base = filepath.Join(home, ".local", "share")
	}
	return filepath.Join(base, "kvorum", "dev"), nil
}

// format formats the data directory unless it is already formatted.
func (f *devFlags) format(cfg *config.Node) error {
	if _, err := nodedir.ReadMeta(cfg.MetadataLogDir); err == nil || !errors.Is(err, nodedir.ErrNotFormatted) {
		return err
	}
	id, err := kafka.RandomUUID(rand.Reader)
	if err != nil {
		return err
	}
	format := &storage.Format{
		ClusterID: id.String(), NodeID: cfg.ID, LogDirs: cfg.LogDirs, MetadataLogDir: cfg.MetadataLogDir, Controller: true,
		Voters: []nodedir.Voter{{ID: cfg.ID, Host: loopback, Port: f.controllerPort, Listener: cfg.Listeners[0].Name}},
	}
	if format.Bootstrap, err = storagecmd.BootstrapRecords(f.release, false); err != nil {
		return err
	}
	_, err = format.Run()
	return err
}
