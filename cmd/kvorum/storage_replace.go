package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/config"
	"kvorum/metadatalog"
	"kvorum/metadatalog/nodedir"
	"kvorum/node"
	"kvorum/quorum/raft"
)

// askTimeout is how long a controller may take to answer a question.
const askTimeout = 5 * time.Second

// replaceFlags are the flags of storage replace-controller.
type replaceFlags struct {
	configFile, bootstrap string
	timeout               time.Duration
	dryRun                bool
}

func storageReplace() *cobra.Command {
	var f replaceFlags
	var out output
	cmd := &cobra.Command{
		Use:   "replace-controller -c server.properties",
		Short: "Replace a controller's lost disk with a new one",
		Long: "Replace-controller makes an empty directory the controller that server.properties names,\n" +
			"in the place of the one whose disk is lost. Run it on the lost controller's machine, with\n" +
			"its server.properties and log.dirs empty, while the other controllers run; then start\n" +
			"`kvorum server`. It asks the others for the ids, formats the directory unless it is\n" +
			"formatted already, and has the quorum remove the old directory and add the new one.\n\n" +
			"If only __cluster_metadata-0 is lost, leave the rest of log.dirs in place: the broker of a\n" +
			"combined node keeps its partitions.\n\n" +
			"It connects to the other controllers with this node's own TLS and SASL settings.\n\n" +
			"It refuses while the lost controller still answers. After a failure run it again. It needs\n" +
			"a majority of the controllers: a quorum that has lost more cannot do this.",
		Example: "  kvorum storage replace-controller -c server.properties --dry-run\n" +
			"  kvorum storage replace-controller -c server.properties\n" +
			"  kvorum storage replace-controller -c server.properties --bootstrap-controller host1:9093,host2:9093",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd, &out) },
	}
	flags := cmd.Flags()
	flags.StringVarP(&f.configFile, "config", "c", "", "the node's server.properties; not needed where variables say it all")
	flags.StringVar(&f.bootstrap, "bootstrap-controller", "", "controllers to ask, HOST:PORT separated by commas (default: those of server.properties)")
	flags.DurationVar(&f.timeout, "timeout", time.Minute, "how long to try")
	addDryRun(cmd, &f.dryRun)
	out.add(cmd)
	return cmd
}

func (f *replaceFlags) run(cmd *cobra.Command, out *output) error {
	cfg, err := readNode(f.configFile)
	if err != nil {
		return err
	}
	if len(cfg.Listeners) == 0 {
		return fmt.Errorf("%s: no controller listener is configured", f.configFile)
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), f.timeout)
	defer cancel()
	replace := &admin.Replace{
		NodeID: cfg.ID, LogDirs: cfg.LogDirs, MetadataLogDir: cfg.MetadataLogDir, ListenerName: cfg.Listeners[0].Name,
		Bootstrap: f.bootstrap, Timeout: min(askTimeout, f.timeout),
	}
	if replace.Bootstrap == "" {
		replace.Bootstrap = otherControllers(cfg)
	}
	if replace.Security, err = nodeSecurity(cfg); err != nil {
		return err
	}
	if err := refuseMember(cfg); err != nil {
		return err
	}
	plan, err := replace.Plan(ctx)
	if err != nil {
		return err
	}
	if !f.dryRun {
		if err := replace.Format(plan); err != nil {
			return err
		}
		if err := joinQuorum(ctx, cfg); err != nil {
			return err
		}
		plan.Replaced = true
	}
	return out.print(cmd, plan, replaceRows(plan))
}

func replaceRows(plan *admin.ReplacePlan) [][]string {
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

// otherControllers are the controllers that server.properties names.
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
	return strings.Join(slices.DeleteFunc(configuredControllers(cfg), func(a string) bool { return slices.Contains(own, a) }), ",")
}

// refuseMember refuses a directory that has a place in a quorum already.
func refuseMember(cfg *config.Node) error {
	dir := filepath.Join(cfg.MetadataLogDir, nodedir.MetadataDir)
	member, err := raft.HasPlace(dir)
	if err != nil {
		return err
	}
	if member {
		return fmt.Errorf("%[1]s has its place in the quorum already: start it with `kvorum server`; "+
			"if `kvorum server` says that it has lost data, move %[1]s out of the log directory and run this command again", dir)
	}
	return nil
}

// joinQuorum has the running controllers take the formatted directory in.
func joinQuorum(ctx context.Context, cfg *config.Node) (err error) {
	logger, err := newLogger("warn")
	if err != nil {
		return err
	}
	identity, meta, err := node.ReadController(cfg)
	if err != nil {
		return err
	}
	raftConfig, err := node.RaftConfig(cfg, meta, identity, logger)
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
