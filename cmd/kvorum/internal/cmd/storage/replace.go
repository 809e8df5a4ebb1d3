package storage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin/storage"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/config"
	"kvorum/internal/vfs"
	"kvorum/metadatalog"
	"kvorum/metadatalog/nodedir"
	"kvorum/node"
	"kvorum/quorum/raft"
)

// replaceFlags holds the flags of `kvorum storage replace-controller`.
type replaceFlags struct {
	configFile, bootstrap string
	timeout               time.Duration
	dryRun                bool
}

func replaceCommand() *cobra.Command {
	var f replaceFlags
	var out output.Printer
	cmd := &cobra.Command{
		Use:   "replace-controller -c server.properties",
		Short: "Rejoin a controller to the quorum after its disk is lost",
		Long: "Replace a controller's lost metadata directory with an empty one. Run the command on the affected\n" +
			"controller's machine, with its server.properties and empty log.dirs, while the other controllers are\n" +
			"running. Then start `kvorum server`.\n\n" +
			"The command gets the IDs from the other controllers, formats the directory if necessary, and\n" +
			"replaces the old directory with the new one in the quorum. It connects with this node's own TLS and\n" +
			"SASL settings.\n\n" +
			"A controller that formats its own storage, as in a container, rejoins without this command.\n\n" +
			"If only __cluster_metadata-0 is lost, leave the rest of log.dirs in place, so that the broker of a\n" +
			"combined node keeps its partitions.\n\n" +
			"The command fails if the old controller still responds. It requires a majority of the controllers;\n" +
			"if the majority is lost, see `kvorum quorum recover`. After a failure, it is safe to run it again.",
		Example: "  kvorum storage replace-controller -c server.properties --dry-run\n" +
			"  kvorum storage replace-controller -c server.properties\n" +
			"  kvorum storage replace-controller -c server.properties --bootstrap-controller host1:9093,host2:9093",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd, &out) },
	}
	flags := cmd.Flags()
	flags.StringVarP(&f.configFile, "config", "c", "", "the node's server.properties; optional if the node is configured by environment variables")
	flags.StringVar(&f.bootstrap, "bootstrap-controller", "", "comma-separated controller addresses, as HOST:PORT (default: from server.properties)")
	flags.DurationVar(&f.timeout, "timeout", time.Minute, "timeout for the whole operation")
	cli.AddDryRun(cmd, &f.dryRun)
	cli.AddYes(cmd, nil)
	out.Add(cmd)
	return cmd
}

func (f *replaceFlags) run(cmd *cobra.Command, out *output.Printer) error {
	cfg, err := configfile.ReadNodeToFormat(env.Of(cmd), f.configFile)
	if err != nil {
		return err
	}
	if len(cfg.Listeners) == 0 {
		return fmt.Errorf("%s: no controller listener is configured", f.configFile)
	}
	replace := &storage.Replace{
		NodeID: cfg.ID, LogDirs: cfg.LogDirs, MetadataLogDir: cfg.MetadataLogDir, ListenerName: cfg.Listeners[0].Name,
		Bootstrap: f.bootstrap, Timeout: min(connect.ControllerTimeout, f.timeout),
	}
	if replace.Bootstrap == "" {
		replace.Bootstrap = otherControllers(cfg)
	}
	if replace.Security, err = connect.NodeSecurity(env.Of(cmd), cfg); err != nil {
		return err
	}
	if err := checkNotMember(cfg); err != nil {
		return err
	}
	if err := f.confirm(cmd, replace); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), f.timeout)
	defer cancel()
	plan, err := replace.Plan(ctx)
	if err != nil {
		return err
	}
	if !f.dryRun {
		if err := replace.Format(plan); err != nil {
			return err
		}
		if err := joinQuorum(ctx, cfg, plan.Voters()); err != nil {
			return err
		}
		plan.Replaced = true
	}
	return out.Print(cmd, plan, replaceRows(plan))
}

// confirm asks for confirmation on a terminal. It makes its own plan, because the old controller may return while the prompt waits.
func (f *replaceFlags) confirm(cmd *cobra.Command, replace *storage.Replace) error {
	if !cli.Prompts(cmd) {
		return nil
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), f.timeout)
	defer cancel()
	plan, err := replace.Plan(ctx)
	if err != nil {
		return err
	}
	return cli.Confirm(cmd, fmt.Sprintf("Permanently replace directory %s of controller %d with %s in cluster %s?",
		plan.OldDirectoryID, plan.NodeID, plan.Directory, plan.ClusterID))
}

func replaceRows(plan *storage.ReplacePlan) [][]string {
	result, id := "would be replaced", plan.NewDirectoryID.String()
	switch {
	case plan.Replaced:
		result = "replaced: start it with `kvorum server`"
	case plan.Format:
		result, id = "would be formatted and replaced", "-"
	}
	return [][]string{
		{"CONTROLLER", "DIRECTORY", "OLD DIRECTORY ID", "NEW DIRECTORY ID", "RESULT"},
		{strconv.Itoa(int(plan.NodeID)), plan.Directory, plan.OldDirectoryID.String(), id, result},
	}
}

// otherControllers returns the addresses of the other controllers in server.properties, separated by commas.
func otherControllers(cfg *config.Node) string {
	var own []string
	for _, l := range cfg.Listeners {
		own = append(own, l.Advertised.String(), l.Bind.String())
	}
	for _, v := range cfg.Voters {
		if v.ID == cfg.ID {
			own = append(own, v.Endpoint.String())
		}
	}
	return strings.Join(slices.DeleteFunc(connect.ConfiguredControllers(cfg), func(a string) bool { return slices.Contains(own, a) }), ",")
}

// checkNotMember returns an error if the directory is already a member of a quorum.
func checkNotMember(cfg *config.Node) error {
	dir := filepath.Join(cfg.MetadataLogDir, nodedir.MetadataDir)
	member, err := raft.HasMembership(dir)
	if err != nil {
		return err
	}
	if member {
		return fmt.Errorf("%[1]s is already a member of the quorum: start the controller with `kvorum server`; if `kvorum server` reports lost data, move %[1]s "+
			"out of the log directory and run this command again", dir)
	}
	return nil
}

// joinQuorum asks the running controllers to add the formatted directory to the quorum.
func joinQuorum(ctx context.Context, cfg *config.Node, voters []nodedir.Voter) (err error) {
	logger, err := cli.NewLogger(os.Stderr, "warn", cli.TextLogs)
	if err != nil {
		return err
	}
	lock, err := vfs.Default.Lock(filepath.Join(cfg.MetadataLogDir, nodedir.LockFile))
	if err != nil {
		return fmt.Errorf("lock %s: %w; stop the node first, or let it rejoin by itself", cfg.MetadataLogDir, err)
	}
	defer lock.Close()
	identity, meta, err := node.ReadController(cfg)
	if err != nil {
		return err
	}
	identity.Voters = voters // A directory that was already formatted can lack the active controller.
	raftConfig, err := node.RaftConfig(cfg, meta, node.JoiningIdentity(identity), logger)
	if err != nil {
		return err
	}
	store, err := metadatalog.Open(filepath.Join(raftConfig.Dir, nodedir.StoreDir), metadatalog.Options{Log: logger})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	return raft.Replace(ctx, raftConfig, store)
}
