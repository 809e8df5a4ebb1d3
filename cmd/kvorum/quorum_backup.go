package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/protocol"
)

func quorumBackup() *cobra.Command {
	var from controllerFlags
	var withoutSecrets bool
	var out output
	cmd := &cobra.Command{
		Use: "backup DIR", Short: "Copy the cluster's metadata to a directory", Args: cobra.ExactArgs(1),
		Long: "Backup writes everything that the controllers have committed: topics, configs, access control entries,\n" +
			"users and quotas, but no records. DIR must be new or empty. It has a snapshot, which Kafka's tools and\n" +
			"`kvorum metadata` read, and backup.json, which says what is in it. Unless --without-secrets is given, it has\n" +
			"hashed passwords and configs such as those of key stores. Its files are for their owner only: keep copies\n" +
			"as you keep passwords.\n\nThe principal must be a super user or have CLUSTER_ACTION on the cluster.",
		Example: "  kvorum quorum backup /backup/$(date +%F)\n  kvorum quorum backup /backup/$(date +%F) -b host1:9092\n" +
			"  kvorum quorum backup /backup/$(date +%F) --bootstrap-controller host1:9093",
		RunE: func(cmd *cobra.Command, args []string) error {
			w, err := from.waysFor(cmd, protocol.KeyReadMetadataLog, "")
			if err != nil {
				return err
			}
			b, err := w.controllers.Backup(cmd.Context(), args[0], withoutSecrets)
			if err != nil {
				return err
			}
			return out.print(cmd, b, [][]string{
				{"CLUSTER", "FILE", "TOPICS", "PARTITIONS", "ACLS", "USERS", "QUOTAS"},
				{b.ClusterID, b.File, fmt.Sprint(b.Topics), fmt.Sprint(b.Partitions), fmt.Sprint(b.ACLs), fmt.Sprint(b.Users), fmt.Sprint(b.Quotas)},
			})
		},
	}
	from.add(cmd, 30*time.Second)
	cmd.Flags().BoolVar(&withoutSecrets, "without-secrets", false, "leave out users, delegation tokens and sensitive configs")
	out.add(cmd)
	return cmd
}

func quorumRestore() *cobra.Command {
	var to brokerFlags
	var only []string
	var dryRun bool
	var out output
	kinds := make([]string, len(admin.RestoredKinds))
	for i, kind := range admin.RestoredKinds {
		kinds[i] = string(kind)
	}
	cmd := &cobra.Command{
		Use: "restore DIR", Short: "Give a running cluster what it lacks of a backup's metadata", Args: cobra.ExactArgs(1),
		Long: "Restore makes the users, access control entries, quotas, configs, and topics of a backup that the cluster\n" +
			"does not have, which may be a new one. What is different there stays as it is, and nothing is deleted. Users\n" +
			"keep their passwords, and topics begin empty. Configs of single brokers do not come back, nor do delegation\n" +
			"tokens: whoever logs in can make new ones, and an old one would open a copy of the cluster, too.\n\n" +
			"An item that already exists is reported as \"same\", \"different\" or \"not compared\". A user is different if the password\n" +
			"was set after the backup. Sensitive configs are not compared, nor are passwords on Apache Kafka clusters.",
		Example: "  kvorum quorum restore /backup/2026-01-31 --brokers host1:9092 --dry-run\n" +
			"  kvorum quorum restore /backup/2026-01-31 --brokers host1:9092 --only topics",
		RunE: func(cmd *cobra.Command, args []string) error {
			chosen := admin.RestoredKinds
			if len(only) > 0 {
				chosen = nil
			}
			for _, kind := range only {
				if !slices.Contains(kinds, kind) {
					return usageError(fmt.Sprintf("--only %q is none of %s", kind, strings.Join(kinds, ", ")))
				}
				chosen = append(chosen, admin.RestoredKind(kind))
			}
			_, state, err := admin.ReadBackup(args[0])
			if err != nil {
				return err
			}
			return to.cluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				items, err := c.Restore(ctx, state, chosen, dryRun)
				rows := [][]string{{"KIND", "NAME", "STATE", ""}}
				failed := 0
				for _, i := range items {
					rows = append(rows, []string{string(i.Kind), i.Name, string(i.State), i.Why})
					if i.State == admin.RestoredNot {
						failed++
					}
				}
				if printed := out.print(cmd, items, rows); err == nil {
					err = printed
				}
				if err == nil && failed > 0 {
					err = fmt.Errorf("%d of %d were not restored", failed, len(items))
				}
				return err
			})
		},
	}
	to.add(cmd)
	cmd.Flags().StringSliceVar(&only, "only", nil, "restore these alone, separated by commas: "+strings.Join(kinds, ", "))
	addDryRun(cmd, &dryRun)
	out.add(cmd)
	return cmd
}
