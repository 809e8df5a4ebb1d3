// Package storage implements `kvorum storage`, which formats, inspects and verifies a node's directories.
package storage

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin/storage"
	"kvorum/cmd/kvorum/internal/advice"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
	"kvorum/metadatalog/record"
	"kvorum/node"
	"kvorum/quorum/controller"
	"kvorum/security"
)

// Command returns the `kvorum storage` command.
func Command() *cobra.Command {
	cmd := &cobra.Command{Use: "storage", Short: "Format, inspect and verify a node's log directories", Args: cobra.NoArgs, RunE: cli.NeedSubcommand}
	cmd.AddCommand(formatCommand(), infoCommand(), randomUUIDCommand(), replaceCommand(), locateCommand(), verifyCommand(), replayCommand(), remoteCommand(),
		moveMetadataCommand(), forgetHistoryCommand())
	return cmd
}

func randomUUIDCommand() *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "random-uuid", Short: "Generate a random UUID for a cluster ID or a directory ID", Args: cobra.NoArgs,
		Example: "  kvorum storage random-uuid",
		RunE: func(cmd *cobra.Command, _ []string) error {
			id, err := kafka.RandomUUID(rand.Reader)
			if err != nil {
				return err
			}
			return out.Print(cmd, map[string]string{"uuid": id.String()}, [][]string{{id.String()}})
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// formatFlags holds the flags of `kvorum storage format`, which are the same as in kafka-storage.sh.
type formatFlags struct {
	clusterID, configFile string
	standalone            bool
	initialControllers    string
	noInitialControllers  bool
	releaseVersion        string
	features, scram       []string
	ignoreFormatted       bool
	imports               []string
	secure                []string
	firstPort             uint16
	dryRun                bool
}

func formatCommand() *cobra.Command {
	var f formatFlags
	var out output.Printer
	cmd := &cobra.Command{
		Use: "format {-t CLUSTER_ID -c server.properties [--standalone | --initial-controllers LIST | --no-initial-controllers] | " +
			"--import DIR... | --secure DIR,...}",
		Short: "Format a node's log directories before its first start",
		Long: "Format the log directories that server.properties specifies. Format all controllers of a cluster\n" +
			"with the same cluster ID and the same list of controllers. A broker-only node needs only the cluster\n" +
			"ID.\n\n" +
			"With --no-initial-controllers, the controller joins a running cluster. It replicates from the\n" +
			"controllers in kvorum.raft.voters as an observer until `kvorum quorum add` makes it a voter.\n\n" +
			"With --import, the controller takes over the metadata of a stopped Apache Kafka KRaft quorum.\n" +
			"Specify the metadata directories of a majority of its controllers, or copies of them, and use the\n" +
			"same directories on every controller. The directories are not modified.\n\n" +
			"With --secure, the command sets up a new cluster with TLS, authentication and ACLs in the node\n" +
			"directories that `kvorum tls issue` created. It writes each node's server.properties, formats its\n" +
			"log directory, and creates the first user. With --dry-run, it prints the files instead.\n\n" +
			"For a migration from ZooKeeper (zookeeper.metadata.migration.enable), format the controllers with\n" +
			"the cluster ID from the /cluster/id znode, and with the release version in the brokers'\n" +
			"inter.broker.protocol.version.",
		Example: "  kvorum storage format -t $(kvorum storage random-uuid) -c server.properties --standalone\n" +
			"  kvorum storage format -t ID -c server.properties \\\n" +
			"    --initial-controllers 1@host1:9093:DIR1,2@host2:9093:DIR2,3@host3:9093:DIR3\n" +
			"  kvorum storage format -t ID -c server.properties --standalone --release-version 3.9 --dry-run\n" +
			"  kvorum storage format -t ID -c server.properties --no-initial-controllers\n" +
			"  kvorum storage format -c server.properties --import /old/1 --import /old/2 --import /old/3 --dry-run\n" +
			"  kvorum storage format --secure node-1,node-2,node-3",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd, &out) },
	}
	flags := cmd.Flags()
	flags.StringVarP(&f.clusterID, "cluster-id", "t", "", "cluster ID")
	flags.StringVarP(&f.configFile, "config", "c", "", "the node's server.properties; optional if the node is configured by environment variables")
	flags.BoolVarP(&f.standalone, "standalone", "s", false, "make this node the only controller")
	flags.StringVarP(&f.initialControllers, "initial-controllers", "I", "", "all initial controllers, as ID@HOST:PORT:DIRECTORY-ID,...")
	flags.BoolVarP(&f.noInitialControllers, "no-initial-controllers", "N", false, "format this controller to join a running cluster")
	flags.StringVarP(&f.releaseVersion, "release-version", "r", "",
		"initial Kafka release or metadata.version, such as 3.9 or 4.3-IV0 (default: the latest, or 3.9 with zookeeper.metadata.migration.enable)")
	flags.StringArrayVarP(&f.features, "feature", "f", nil, "initial level of another feature, as NAME=LEVEL (repeatable)")
	flags.StringArrayVarP(&f.scram, "add-scram", "S", nil,
		"initial SCRAM credential, such as SCRAM-SHA-256=[name=USER,password=PASSWORD]; the password can be file:PATH or env:NAME (repeatable)")
	flags.BoolVarP(&f.ignoreFormatted, "ignore-formatted", "g", false, "skip directories that are already formatted")
	flags.StringArrayVar(&f.imports, "import", nil,
		"import the log directory of a stopped Apache Kafka controller, or a directory written by quorum recover (repeat for each controller)")
	flags.StringSliceVar(&f.secure, "secure", nil, "set up a secured cluster in these comma-separated node directories, created by kvorum tls issue")
	flags.Uint16Var(&f.firstPort, "first-port", 9091, "with --secure, the first of each node's four consecutive ports: inter-broker, client, controller and Raft")
	cli.AddDryRun(cmd, &f.dryRun)
	out.Add(cmd)
	cmd.MarkFlagsOneRequired("cluster-id", "import", "secure")
	cmd.MarkFlagsMutuallyExclusive("standalone", "initial-controllers", "no-initial-controllers")
	for _, flag := range []string{"standalone", "no-initial-controllers", "release-version", "feature", "add-scram", "ignore-formatted"} {
		cmd.MarkFlagsMutuallyExclusive("import", flag)
	}
	for _, flag := range []string{"config", "standalone", "initial-controllers", "no-initial-controllers", "ignore-formatted", "import"} {
		cmd.MarkFlagsMutuallyExclusive("secure", flag)
	}
	return cmd
}

func (f *formatFlags) run(cmd *cobra.Command, out *output.Printer) error {
	if len(f.imports) > 0 {
		return f.runImport(cmd, out)
	}
	for i, one := range f.scram {
		var err error
		if f.scram[i], err = withPassword(cmd, one); err != nil {
			return err
		}
	}
	if len(f.secure) > 0 {
		return f.runSecure(cmd, out)
	}
	cfg, err := configfile.ReadNodeToFormat(env.Of(cmd), f.configFile)
	if err != nil {
		return err
	}
	format, err := f.format(cfg)
	if err != nil {
		return err
	}
	results, err := format.Plan()
	if err == nil && results[0].Formatted { // The metadata log directory is new.
		noteIgnoredOptions(cmd, format)
		err = checkFirstStart(cmd, cfg, format.ClusterID, format.Voters)
	}
	if err == nil && !f.dryRun {
		results, err = format.Run()
	}
	if err != nil {
		return err
	}
	rows := [][]string{{"DIRECTORY", "DIRECTORY ID", "RESULT"}}
	for _, r := range results {
		result, id := "already formatted", r.DirectoryID.String()
		switch {
		case r.Formatted && f.dryRun:
			result, id = "would be formatted", "-"
		case r.Formatted:
			result = "formatted"
		}
		rows = append(rows, []string{r.Directory, id, result})
	}
	return out.Print(cmd, results, rows)
}

// scramPassword matches the password in an --add-scram value.
var scramPassword = regexp.MustCompile(`([\[,]password=)([^,\]]+)`)

// withPassword resolves a file: or env: reference in the password of an --add-scram value.
func withPassword(cmd *cobra.Command, text string) (string, error) {
	at := scramPassword.FindStringSubmatchIndex(text)
	if at == nil {
		return text, nil
	}
	password, err := cli.ReadSecret(env.Of(cmd), cmd.ErrOrStderr(), "password", text[at[4]:at[5]])
	if err == nil && strings.ContainsAny(password, ",]") {
		err = errors.New("an --add-scram password cannot contain a comma or a ]: choose another password, and change it after the cluster has started")
	}
	return text[:at[4]] + password + text[at[5]:], err
}

// format builds the format operation from server.properties and the flags.
func (f *formatFlags) format(cfg *config.Node) (*storage.Format, error) {
	// One script often formats every node, so these options are validated even on a node that ignores them.
	bootstrap, err := f.bootstrap(cfg.Migration != nil)
	if err != nil {
		return nil, err
	}
	format := &storage.Format{
		ClusterID: f.clusterID, NodeID: cfg.ID, LogDirs: cfg.LogDirs, MetadataLogDir: cfg.MetadataLogDir,
		Controller: cfg.Controller, IgnoreFormatted: f.ignoreFormatted,
	}
	if !cfg.Controller {
		return format, f.checkBroker()
	}
	if f.noInitialControllers {
		format.Joins = true
		return format, f.checkJoiner(cfg)
	}
	format.Bootstrap = bootstrap
	if len(cfg.Listeners) == 0 {
		return nil, fmt.Errorf("%s: no controller listener is configured", f.configFile)
	}
	format.Voters, err = f.voters(cfg)
	return format, err
}

// voters returns the initial voters from the flags. For a formatted controller that only gets an additional directory, it returns the controller's
// existing voters.
func (f *formatFlags) voters(cfg *config.Node) ([]nodedir.Voter, error) {
	listener := cfg.Listeners[0]
	if f.standalone {
		host, err := node.AdvertisedHost(listener)
		return []nodedir.Voter{{ID: cfg.ID, Host: host, Port: listener.Advertised.Port, Listener: listener.Name}}, err
	}
	if f.initialControllers != "" {
		return nodedir.ParseVoters(f.initialControllers, listener.Name)
	}
	if f.ignoreFormatted {
		if own, err := nodedir.ReadIdentity(filepath.Join(cfg.MetadataLogDir, nodedir.MetadataDir)); err == nil {
			return own.Voters, nil
		}
	}
	if len(cfg.Voters) == max(len(cfg.Raft.Voters), 1) { // As in Apache Kafka, controller.quorum.voters makes the options unnecessary.
		return InitialVoters(cfg, f.clusterID)
	}
	return nil, exit.UsageError("a controller requires --standalone, --initial-controllers, --no-initial-controllers or --import")
}

// checkJoiner rejects a joining controller whose configuration lists no other controller to contact.
func (f *formatFlags) checkJoiner(cfg *config.Node) error {
	if len(cfg.Raft.Voters) < 2 {
		return fmt.Errorf("%s: kvorum.raft.voters must list this controller and the controllers that it joins, as id@host:port", f.configFile)
	}
	return nil
}

// checkBroker validates the quorum options on a broker-only node.
func (f *formatFlags) checkBroker() (err error) {
	if f.standalone {
		return exit.UsageError("--standalone requires a controller, but this is a broker-only node: remove the option, or add controller to process.roles")
	}
	if f.initialControllers != "" {
		_, err = nodedir.ParseVoters(f.initialControllers, "")
	}
	return err
}

// noteIgnoredOptions names the options that have no effect because the node is not an initial controller.
func noteIgnoredOptions(cmd *cobra.Command, format *storage.Format) {
	given := slices.DeleteFunc([]string{"initial-controllers", "release-version", "feature", "add-scram"},
		func(flag string) bool { return !cmd.Flags().Changed(flag) })
	if len(given) > 0 && len(format.Voters) == 0 {
		output.Fprintf(cmd.ErrOrStderr(), "note: ignoring --%s: this node gets the cluster's metadata from the controllers\n", strings.Join(given, ", --"))
	}
}

// checkFirstStart rejects a node that could not start, while the operator can still format it with other options.
// A file that cannot be opened causes only a warning, because an init container or another user may format the node before its keys are available.
func checkFirstStart(cmd *cobra.Command, cfg *config.Node, clusterID string, voters []nodedir.Voter) error {
	if err := node.CheckFirstQuorum(cfg, clusterID, voters); err != nil {
		return cannotStart(cfg, err)
	}
	for _, err := range node.CheckFiles(cfg) {
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
			return cannotStart(cfg, err)
		}
		output.Fprintf(cmd.ErrOrStderr(), "warning: the node cannot start until it can read this file: %s\n",
			output.Preformatted(advice.Message(cfg.Resolver.RedactError(err))))
	}
	return nil
}

func cannotStart(cfg *config.Node, err error) error {
	return fmt.Errorf("not formatting, because node %d would fail to start: %w", cfg.ID, cfg.Resolver.RedactError(err))
}

// bootstrap returns the records that initialize an empty metadata log, according to the flags.
func (f *formatFlags) bootstrap(migrates bool) ([]record.Message, error) {
	level, features, err := f.levels(migrates)
	if err != nil {
		return nil, err
	}
	if migrates {
		if err := controller.CheckMigrationVersion(level); err != nil {
			return nil, err
		}
	}
	var credentials []*record.UserScramCredentialRecord
	for _, s := range f.scram {
		c, err := security.ParseAddScram(s, rand.Reader)
		if err != nil {
			return nil, fmt.Errorf("--add-scram: %w", err)
		}
		credentials = append(credentials, &record.UserScramCredentialRecord{
			Name: c.User, Mechanism: int8(c.Mechanism), Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: c.Iterations,
		})
	}
	return controller.NewBootstrap(level, features, credentials)
}

// levels parses --release-version and --feature. For a migration from ZooKeeper, the default is the latest level that ZooKeeper-mode brokers support.
func (f *formatFlags) levels(migrates bool) (image.MetadataVersion, map[string]int16, error) {
	level, features := image.MaxMetadataVersion, map[string]int16{}
	if migrates {
		level = image.MV39IV0
	}
	if f.releaseVersion != "" {
		var err error
		if level, err = image.ParseMetadataVersion(f.releaseVersion); err != nil {
			return 0, nil, err
		}
	}
	for _, item := range f.features {
		name, text, ok := strings.Cut(item, "=")
		n, err := strconv.ParseInt(text, 10, 16)
		switch {
		case !ok || err != nil:
			return 0, nil, exit.UsageError(fmt.Sprintf("invalid --feature %q: expected NAME=LEVEL", item))
		case name != image.FeatureMetadataVersion:
			features[name] = int16(n)
		case f.releaseVersion != "":
			return 0, nil, exit.UsageError("--release-version and --feature metadata.version=... cannot be used together")
		default:
			level = image.MetadataVersion(n)
		}
	}
	return level, features, nil
}

// dirInfo describes one directory in the output of `kvorum storage info`.
type dirInfo struct {
	Directory   string `json:"directory"`
	Formatted   bool   `json:"formatted"`
	ClusterID   string `json:"cluster_id,omitempty"`
	NodeID      int32  `json:"node_id"`
	DirectoryID string `json:"directory_id,omitempty"`
	Controller  bool   `json:"controller"` // the directory holds a kvorum controller's metadata log
	Problem     string `json:"problem,omitempty"`
}

func infoCommand() *cobra.Command {
	var configFile string
	var out output.Printer
	cmd := &cobra.Command{
		Use: "info -c server.properties", Short: "Show the format status and IDs of a node's log directories", Args: cobra.NoArgs,
		Example: "  kvorum storage info -c server.properties\n  kvorum storage info -c server.properties -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := configfile.ReadNode(env.Of(cmd), configFile)
			if err != nil {
				return err
			}
			var infos []dirInfo
			rows := [][]string{{"DIRECTORY", "CLUSTER", "NODE", "DIRECTORY ID", "CONTROLLER", "PROBLEM"}}
			healthy := true
			for _, dir := range cfg.Directories() {
				info := inspectDir(dir)
				healthy = healthy && info.Problem == ""
				infos = append(infos, info)
				rows = append(rows, []string{info.Directory, info.ClusterID, strconv.Itoa(int(info.NodeID)), info.DirectoryID,
					strconv.FormatBool(info.Controller), info.Problem})
			}
			if err := out.Print(cmd, infos, rows); err != nil {
				return err
			}
			if !healthy {
				return exit.UnhealthyError("at least one directory is not usable")
			}
			return nil
		},
	}
	cmd.Flags().StringVarP(&configFile, "config", "c", "", "the node's server.properties; optional if the node is configured by environment variables")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func inspectDir(dir string) dirInfo {
	info := dirInfo{Directory: dir, NodeID: int32(kafka.NoNode)}
	meta, err := nodedir.ReadMeta(dir)
	if err != nil {
		info.Problem = err.Error()
		return info
	}
	info.Formatted, info.ClusterID, info.NodeID, info.DirectoryID = true, meta.ClusterID, int32(meta.NodeID), meta.DirectoryID.String()
	_, err = nodedir.ReadIdentity(filepath.Join(dir, nodedir.MetadataDir))
	info.Controller = err == nil
	return info
}
