package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin/metadata"
	"kvorum/broker/remote/backup"
	"kvorum/broker/remote/bucket"
	"kvorum/broker/remote/object"
	"kvorum/broker/remote/restore"
	"kvorum/broker/remote/restore/plan"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/config"
	"kvorum/internal/kafka"
)

// maxShownOffsets limits the recovery points in one row of the table.
const maxShownOffsets = 6

// restoreFlags holds the flags of `kvorum cluster restore`.
type restoreFlags struct {
	from, to, sourceCluster, configFile string
	keys                                []string
	brokers                             []int32
	dryRun                              bool
	out                                 output.Printer
}

func restoreCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f restoreFlags
	cmd := &cobra.Command{
		Use: "restore --from URL", Short: "Restore a lost cluster from its tiered storage bucket", Args: cobra.NoArgs,
		Long: "Restore a lost cluster from the remote segments and the backup in its bucket. The command prints\n" +
			"each topic's recovery point and what will be lost. It connects to no broker.\n\n" +
			"Format the nodes of a new cluster, and give them a new prefix in the same bucket. Then run the\n" +
			"command once on each node, before the node's first start. The first run stores the plan under the\n" +
			"new prefix, and the other nodes use that plan. After an interruption, run the command again.\n\n" +
			"Tiered records stay in the bucket, and compacted topics are downloaded. Other topics are restored\n" +
			"empty. The source's objects are not changed.\n\n" +
			"With --dry-run and without --config, the command needs only access to the bucket. If the segments\n" +
			"are encrypted, it also needs their private key (--key) or a source broker's configuration (--config).",
		Example: "  kvorum cluster restore --from s3://bucket/prod --dry-run\n" +
			"  kvorum cluster restore --from s3://bucket/prod --config server.properties --key backup-private.pem\n" +
			"  kvorum cluster restore --from s3://bucket/prod --config server.properties --broker-ids 4,5,6",
		RunE: func(cmd *cobra.Command, _ []string) error { return explainRestore(f.run(cmd)) },
	}
	set := cmd.Flags()
	set.StringVar(&f.from, "from", "", "the source cluster's bucket and prefix, as in kvorum.remote.storage.url")
	set.StringVarP(&f.configFile, "config", "c", "", "the new node's server.properties; optional if the node is configured by environment variables")
	set.StringArrayVar(&f.keys, "key", nil, "PEM file with a private key that decrypts the backup or the segments (repeatable)")
	set.Int32SliceVar(&f.brokers, "broker-ids", nil, "comma-separated IDs of all brokers of the new cluster (default: the IDs of the source's brokers)")
	set.StringVar(&f.to, "to", "", "the new cluster's bucket and prefix, for a controller-only node")
	set.StringVar(&f.sourceCluster, "source-cluster", "", "ID of the source cluster, if several clusters have used its prefix")
	cli.AddDryRun(cmd, &f.dryRun)
	f.out.Add(cmd)
	cli.Must(cmd.MarkFlagRequired("from"))
	cmd.AddCommand(finalizeRestoreCommand(flags))
	return cmd
}

// explainRestore adds the flag or command that resolves an error.
func explainRestore(err error) error {
	switch {
	case errors.Is(err, restore.ErrSeveralClusters):
		return fmt.Errorf("%w; select one with --source-cluster", err)
	case errors.Is(err, restore.ErrBrokers):
		return fmt.Errorf("%w; list all new brokers with --broker-ids", err)
	case errors.Is(err, restore.ErrNotFormatted):
		return fmt.Errorf("%w; run `kvorum storage format` with a new cluster ID first", err)
	case errors.Is(err, backup.ErrKey):
		return fmt.Errorf("%w; specify the private key with --key", err)
	case errors.Is(err, object.ErrKey):
		return fmt.Errorf("%w; add the source's key pairs to the configuration of every new broker; to print the plan or restore a controller, "+
			"--key with the private key is enough", err)
	}
	return err
}

func (f *restoreFlags) run(cmd *cobra.Command) error {
	from, err := config.ParseRemoteStoreURL(f.from)
	if err != nil {
		return exit.UsageError(fmt.Sprintf("invalid --from: %v", err))
	}
	source := &restore.Source{Prefix: from.Prefix, ClusterID: f.sourceCluster}
	for _, path := range f.keys {
		key, err := backup.ReadPrivateKey(path)
		if err != nil {
			return fmt.Errorf("--key: %w", err)
		}
		source.Keys = append(source.Keys, key)
	}
	n := &restore.Node{Source: source, WriteMetadata: metadata.Seed}
	for _, id := range f.brokers {
		n.Brokers = append(n.Brokers, kafka.BrokerID(id))
	}
	location := from
	if f.configFile != "" || !f.dryRun {
		if location, err = f.configure(cmd, n, from); err != nil {
			return err
		}
		if f.dryRun && n.BelongsToSource() { // The configuration then provides only the credentials and the keys.
			output.Fprintf(cmd.ErrOrStderr(), "The configuration has the source's prefix, so it is not checked as the configuration of a new node.\n")
			n.Config = nil
		}
	}
	source.OnlySegmentKeys = n.Config != nil && n.Config.Broker != nil
	if source.Store, err = bucket.Open(location); err != nil {
		return err
	}
	defer func() { _ = source.Store.Close() }() // Every write is durable when it returns.
	progress := output.NewProgress(cmd)
	source.Progress = progress.Update
	result, err := f.restore(cmd.Context(), n)
	progress.End()
	if f.dryRun && errors.Is(err, restore.ErrCatalogLimit) {
		return errors.Join(f.show(cmd, n.Config, result), err)
	}
	if err != nil {
		return err
	}
	return f.show(cmd, n.Config, result)
}

// configure reads the node's configuration into n. It returns the new cluster's location, which has the credentials for the bucket.
func (f *restoreFlags) configure(cmd *cobra.Command, n *restore.Node, from config.RemoteStore) (to config.RemoteStore, err error) {
	if n.Config, err = configfile.ReadNodeToFormat(env.Of(cmd), f.configFile); err != nil {
		return to, err
	}
	switch broker := n.Config.Broker; {
	case broker == nil && f.to == "":
		return to, exit.UsageError("a controller-only node needs --to with the brokers' kvorum.remote.storage.url")
	case broker == nil:
		if to, err = config.ParseRemoteStoreURL(f.to); err != nil {
			return to, exit.UsageError(fmt.Sprintf("invalid --to: %v", err))
		}
	case f.to != "":
		return to, exit.UsageError("--to is only for a controller-only node: a broker's configuration specifies the new prefix")
	case !broker.Remote.Enabled:
		return to, errors.New("tiered storage is disabled on the new node: set kvorum.remote.storage.url to the source's bucket with a new prefix")
	default:
		options, err := object.OptionsOf(broker.Remote)
		if err != nil {
			return to, err
		}
		to, n.Source.SegmentKeys = broker.Remote.Store, options.Keys
	}
	if !from.SameStore(to) {
		return to, fmt.Errorf("the new cluster uses %s, but it can read the source's segments only from the same bucket or directory as %s: "+
			"change only the prefix, which is the parameter ?prefix= of a file URL", to, from)
	}
	n.Prefix = to.Prefix
	return to, nil
}

func (f *restoreFlags) restore(ctx context.Context, n *restore.Node) (restore.Result, error) {
	switch {
	case n.Config == nil:
		p, err := n.Source.Plan(ctx, plan.Target{Brokers: slices.Sorted(slices.Values(n.Brokers))})
		return restore.Result{Plan: p}, err
	case f.dryRun:
		return n.Plan(ctx)
	}
	return n.Run(ctx)
}

// show prints the plan. node is nil if the command ran without a node's configuration.
func (f *restoreFlags) show(cmd *cobra.Command, node *config.Node, result restore.Result) error {
	s := result.Plan.Summary()
	topics := [][]string{{"TOPIC", "RESTORED FROM", "PARTITIONS", "END OFFSETS", "RECOVERY POINT", "OFFSETS LOST"}}
	for _, t := range s.Topics {
		var ends []string
		for _, p := range t.Partitions[:min(len(t.Partitions), maxShownOffsets)] {
			ends = append(ends, output.Offset(p.End))
		}
		if len(t.Partitions) > maxShownOffsets {
			ends = append(ends, "...")
		}
		if t.Origin == plan.FromManifests {
			ends = []string{"-"}
		}
		topics = append(topics, []string{
			t.Name, string(t.Origin), fmt.Sprint(len(t.Partitions)), strings.Join(ends, ","), output.UnixMillis(t.TimeMs), output.Decimal(t.LostOffsets),
		})
	}
	facts := [][]string{
		{"source cluster", s.Source.ID}, {"last backup", output.UnixMillis(s.LastBackupMs)}, {"last metadata change", output.UnixMillis(s.MetadataAtMs)},
		{"new cluster", output.OrDash(s.Target.ID)}, {"new brokers", strings.Trim(fmt.Sprint(s.Target.Brokers), "[]")},
	}
	if s.CatalogBytes > 0 {
		facts = append(facts, []string{"catalog memory per broker", output.Bytes(s.CatalogBytes)})
	}
	tables := [][][]string{topics, facts}
	if len(result.AffectedProducers) > 0 {
		tables = append(tables, affectedRows(result.AffectedProducers))
	}
	report := struct {
		plan.Summary
		AffectedProducers []restore.AffectedProducer `json:"affected_producers,omitempty"`
	}{s, result.AffectedProducers}
	if err := f.out.PrintTables(cmd, report, tables...); err != nil || !f.out.IsTable() {
		return err
	}
	out := cmd.OutOrStdout()
	output.Fprintln(out, "")
	for _, warning := range s.Warnings {
		output.Fprintf(out, "warning: %s\n", warning)
	}
	switch {
	case result.AlreadyRestored:
		output.Fprintf(out, "\nNode %d was already restored with this plan. Nothing was changed.\n", node.ID)
	case f.dryRun:
		output.Fprintf(out, "\nNothing was changed.\n")
	default:
		output.Fprintf(out, "\nNode %d is restored. Restore the other nodes, and then start all of them.\n", node.ID)
	}
	return nil
}

func affectedRows(producers []restore.AffectedProducer) [][]string {
	rows := [][]string{{"PRODUCER THAT MAY HAVE PARTIAL TRANSACTIONS", "LAST TIMESTAMP", "TOPICS ON THIS NODE"}}
	for _, p := range producers {
		rows = append(rows, []string{output.Decimal(int64(p.ID)), output.UnixMillis(p.LastMs), strings.Join(p.Topics, ",")})
	}
	return rows
}

// finalizedText is printed after a restore has been finalized. Its argument is the name of the config.
const finalizedText = "\nThe restore is finalized: the cluster-wide config %s is true.\n\n" +
	"Brokers now delete the inherited segments that have expired or whose topics were deleted. They delete\n" +
	"the other inherited segments when retention passes them, and read them from the source's prefix until\n" +
	"then. The source's backup is never deleted. Remove the source's prefix yourself, but only after\n" +
	"retention has passed all inherited segments.\n"

func finalizeRestoreCommand(flags *connect.BrokerFlags) *cobra.Command {
	var dryRun, yes bool
	cmd := &cobra.Command{
		Use: "finalize", Short: "Confirm that the source of a restored cluster is gone", Args: cobra.NoArgs,
		Long: "Confirm that the source of a restored cluster is permanently gone, and that no other cluster was\n" +
			"restored from it. Until then, the restored cluster deletes no segment under the source's prefix.\n" +
			"Afterward, retention and topic deletion also delete those segments. The brokers first record the\n" +
			"takeover under the source's prefix. A source that still runs then stops writing and deleting there.\n\n" +
			"The command sets the cluster-wide config " + plan.DeleteInherited + ".",
		Example: "  kvorum cluster restore finalize\n  kvorum cluster restore finalize --yes",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !dryRun && !yes {
				if err := cli.Confirm(cmd, "is the source cluster permanently gone, so that its expired segments may be deleted?"); err != nil {
					return err
				}
			}
			if err := alterBrokers(cmd, flags, anyBroker, map[string]string{plan.DeleteInherited: "true"}, nil, dryRun, false); err != nil || dryRun {
				return err
			}
			output.Fprintf(cmd.OutOrStdout(), finalizedText, plan.DeleteInherited)
			return nil
		},
	}
	cli.AddYes(cmd, &yes)
	cli.AddDryRun(cmd, &dryRun)
	output.AddResults(cmd)
	return cmd
}
