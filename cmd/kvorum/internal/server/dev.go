package server

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin/storage"
	"kvorum/cmd/kvorum/internal/cli"
	storagecmd "kvorum/cmd/kvorum/internal/cmd/storage"
	"kvorum/cmd/kvorum/internal/cmd/version"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/config"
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
	level          string
	tiered         string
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
			"By default the broker listens only on the loopback interface. To accept connections from containers\n" +
			"or other machines, set --listen, and set --advertise to the host name that those clients use. There\n" +
			"is no authentication: any client that can reach the broker can read, change and delete all data.\n\n" +
			"With --tiered-storage, topics can set remote.storage.enable=true. Pass the flag on every start,\n" +
			"because tiered topics are offline without it. S3 credentials come from AWS_ACCESS_KEY_ID and\n" +
			"AWS_SECRET_ACCESS_KEY, or from the other standard AWS sources.",
		Example: "  kvorum dev\n  kvorum dev --ephemeral\n  kvorum dev --tiered-storage\n  kvorum dev --dir ./data --port 9192 --controller-port 9193\n" +
			"  kvorum dev --listen 0.0.0.0 --advertise host.docker.internal",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	cmd.Flags().StringVar(&f.dir, "dir", "", "data directory (default: kvorum/dev in the user's data directory)")
	cmd.Flags().BoolVar(&f.ephemeral, "ephemeral", false, "use a temporary data directory that is deleted on exit")
	cmd.Flags().Uint16Var(&f.port, "port", 9092, "broker port")
	cmd.Flags().Uint16Var(&f.controllerPort, "controller-port", 9093, "controller port on 127.0.0.1")
	cmd.Flags().StringVar(&f.listen, "listen", loopback, "address for the broker to listen on; 0.0.0.0 listens on all interfaces")
	cmd.Flags().StringVar(&f.advertise, "advertise", "", "HOST or HOST:PORT to advertise to clients (default: the --listen address, or this machine's host name)")
	cmd.Flags().StringVarP(&f.release, "release-version", "r", "", "Kafka release or metadata.version for a new cluster (default: the latest)")
	cmd.Flags().StringVar(&f.level, "log-level", "warn", "log level: debug, info, warn or error")
	cmd.Flags().StringVar(&f.tiered, "tiered-storage", "",
		"enable tiered storage in the data directory, or with --tiered-storage=URL in s3://bucket/prefix or file:///path")
	cmd.Flags().Lookup("tiered-storage").NoOptDefVal = localStore
	cmd.MarkFlagsMutuallyExclusive("dir", "ephemeral")
	return cmd
}

func (f *devFlags) run(cmd *cobra.Command) (err error) {
	logger, err := cli.NewLogger(os.Stderr, f.level)
	if err != nil {
		return err
	}
	switch {
	case f.ephemeral:
		if f.dir, err = os.MkdirTemp("", "kvorum-dev-"); err != nil {
			return fmt.Errorf("create a temporary directory: %w", err)
		}
		defer func() { err = errors.Join(err, os.RemoveAll(f.dir)) }()
	case f.dir == "":
		if f.dir, err = dataDirectory(); err != nil {
			return err
		}
	}
	cfg, err := f.node()
	if err != nil {
		return err
	}
	if err := f.format(cfg); err != nil {
		return err
	}
	reduceStartupGC(startGCDuration)
	version.Current().Log(logger)
	err = node.Run(cmd.Context(), cfg, node.Options{
		Logger: logger, ShutdownTimeout: devShutdownTimeout,
		Ready: func(s node.Serving) {
			f.warn(cmd.ErrOrStderr())
			output.Fprintf(cmd.OutOrStdout(), "Kafka clients can connect to %s (cluster %s, data in %s). Press Ctrl-C to stop.\n", advertisedAddress(cfg, s),
				s.ClusterID,
				f.dir)
		},
	})
	if errors.Is(err, syscall.EADDRINUSE) {
		err = fmt.Errorf("%w: another `kvorum dev` or Kafka may be running: stop it, or choose other ports with --port and --controller-port", err)
	}
	return err
}

// dataDirectory returns the default data directory of `kvorum dev`.
func dataDirectory() (string, error) {
	base := os.Getenv("XDG_DATA_HOME")
	if base == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", fmt.Errorf("find the user's data directory: %w: use --dir or --ephemeral", err)
		}
		base = filepath.Join(home, ".local", "share")
	}
	return filepath.Join(base, "kvorum", "dev"), nil
}

// node returns the node's configuration, built from the flags instead of a server.properties file.
func (f *devFlags) node() (*config.Node, error) {
	listeners, err := f.listeners()
	if err != nil {
		return nil, err
	}
	tiering, err := f.tiering()
	if err != nil {
		return nil, err
	}
	properties, err := config.Parse("process.roles=broker,controller\nnode.id=1\n" + listeners + tiering +
		"controller.quorum.bootstrap.servers=" + f.controller() + "\ncontroller.listener.names=CONTROLLER\n" +
		"offsets.topic.replication.factor=1\ngroup.initial.rebalance.delay.ms=0\n" +
		"transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n" +
		"share.coordinator.state.topic.replication.factor=1\nshare.coordinator.state.topic.min.isr=1\n" +
		"log.dirs=" + filepath.ToSlash(filepath.Join(f.dir, "node-1")) + "\n")
	if err != nil {
		return nil, err
	}
	return config.ParseNode(properties)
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
