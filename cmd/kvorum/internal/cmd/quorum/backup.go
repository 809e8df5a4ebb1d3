package quorum

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/metadata"
	"kvorum/admin/restore"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/protocol"
)

func backupCommand() *cobra.Command {
	var from connect.ControllerFlags
	var withoutSecrets bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "backup DIR", Short: "Back up the cluster metadata to a directory", Args: cobra.ExactArgs(1),
		Long: "Back up all committed cluster metadata: topics, configs, ACLs, users and quotas. The backup does not\n" +
			"include records. DIR must be empty or not exist.\n\n" +
			"The backup consists of a metadata snapshot, which Kafka's tools and `kvorum metadata` can read, and\n" +
			"a manifest, backup.json. Unless you use --without-secrets, it contains password hashes and sensitive\n" +
			"configs such as keystore passwords. The files are readable only by their owner. Protect copies as\n" +
			"you would protect passwords.\n\n" +
			"The principal must be a super user or have CLUSTER_ACTION on the cluster.",
		Example: "  kvorum quorum backup /backup/$(date +%F-%H%M%S)\n  kvorum quorum backup /backup/$(date +%F-%H%M%S) -b host1:9092\n" +
			"  kvorum quorum backup /backup/$(date +%F-%H%M%S) --bootstrap-controller host1:9093",
		RunE: func(cmd *cobra.Command, args []string) error {
			w, err := from.RoutesFor(cmd, protocol.KeyReadMetadataLog, "")
			if err != nil {
				return err
			}
			b, err := metadata.CreateBackup(cmd.Context(), w.Controllers, args[0], withoutSecrets)
			if err != nil {
				return err
			}
			return out.Print(cmd, b, [][]string{
				{"CLUSTER", "FILE", "TOPICS", "PARTITIONS", "ACLS", "USERS", "QUOTAS"},
				{b.ClusterID, b.File, fmt.Sprint(b.Topics), fmt.Sprint(b.Partitions), fmt.Sprint(b.ACLs), fmt.Sprint(b.Users), fmt.Sprint(b.Quotas)},
			})
		},
	}
	from.Add(cmd, 30*time.Second)
	cmd.Flags().BoolVar(&withoutSecrets, "without-secrets", false, "exclude users, delegation tokens and sensitive configs")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func restoreCommand() *cobra.Command {
	var to connect.BrokerFlags
	var only []string
	var dryRun bool
	var out output.Printer
	kinds := make([]string, len(restore.Kinds))
	for i, kind := range restore.Kinds {
		kinds[i] = string(kind)
	}
	cmd := &cobra.Command{
		Use: "restore DIR", Short: "Restore missing metadata from a backup into a running cluster", Args: cobra.ExactArgs(1),
		Long: "Create the users, ACLs, quotas, configs, topics and guardrails in a backup that are missing from a\n" +
			"running cluster, which can be a new cluster. Existing items are never changed or deleted. Users keep\n" +
			"their passwords, and topics are created empty.\n\n" +
			"Per-broker configs and delegation tokens are not restored. Users can create new tokens, and an old\n" +
			"token would also grant access to a copy of the cluster.\n\n" +
			"An item that already exists is reported as \"same\", \"different\" or \"not compared\". A user is\n" +
			"different if the password was set after the backup. Sensitive configs are not compared, nor are\n" +
			"passwords on Apache Kafka clusters.",
		Example: "  kvorum quorum restore /backup/2026-01-31 --brokers host1:9092 --dry-run\n" +
			"  kvorum quorum restore /backup/2026-01-31 --brokers host1:9092 --only topics",
		RunE: func(cmd *cobra.Command, args []string) error {
			chosen := restore.Kinds
			if len(only) > 0 {
				chosen = nil
			}
			for _, kind := range only {
				if !slices.Contains(kinds, kind) {
					return exit.UsageError(fmt.Sprintf("invalid --only %q: must be one of %s", kind, strings.Join(kinds, ", ")))
				}
				chosen = append(chosen, restore.Kind(kind))
			}
			_, state, err := metadata.ReadBackup(args[0])
			if err != nil {
				return err
			}
			return to.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				items, err := restore.FromBackup(ctx, c, state, chosen, dryRun)
				rows := [][]string{{"KIND", "NAME", "STATE", ""}}
				failed := 0
				for _, i := range items {
					rows = append(rows, []string{string(i.Kind), i.Name, string(i.State), i.Why})
					if i.State == restore.RestoredNot {
						failed++
					}
				}
				if printed := out.Print(cmd, items, rows); err == nil {
					err = printed
				}
				if err == nil && failed > 0 {
					err = fmt.Errorf("%d of %d items were not restored", failed, len(items))
				}
				return err
			})
		},
	}
	to.Add(cmd)
	cmd.Flags().StringSliceVar(&only, "only", nil, "restore only these comma-separated kinds: "+strings.Join(kinds, ", "))
	cli.AddDryRun(cmd, &dryRun)
	out.Add(cmd)
	return cmd
}
