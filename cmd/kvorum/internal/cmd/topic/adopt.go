package topic

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/topics"
	"kvorum/admin/undelete"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/output"
)

type adoptFlags struct {
	how          undelete.Adoption
	transactions string
	configs      []string
	out          output.Printer
}

func adoptCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f adoptFlags
	cmd := &cobra.Command{
		Use: "adopt TOPIC|ID", Short: "Recreate a topic that the metadata has lost from its stray logs", Args: cobra.ExactArgs(1),
		Long: "Recreate a topic from its stray logs, with its topic ID, records and offsets. After a quorum recovery\n" +
			"from a backup, the topics that were created later exist only as stray logs.\n" +
			"`kvorum partitions strays list` lists them.\n\n" +
			"The brokers that have the logs become the replicas, and the most complete log leads. The topic's\n" +
			"configs are lost, so it gets unlimited retention and no compaction until you change them.\n\n" +
			"Requires ALTER on the cluster and CREATE on the topic. See docs/operate/stray-logs.md.",
		Example: "  kvorum topic adopt invoices --dry-run\n  kvorum topic adopt invoices\n  kvorum topic adopt invoices --as invoices-old\n" +
			"  kvorum topic adopt invoices --replicas 3 -c cleanup.policy=compact",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if f.how.Transactions, err = transactionEnd(f.transactions); err != nil {
				return err
			}
			if f.how.Configs, err = cli.KeyValues(f.configs); err != nil {
				return err
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				if err := f.run(ctx, cmd, c, args[0]); err != nil {
					return fmt.Errorf("adopt topic %s: %w", args[0], err)
				}
				return nil
			})
		},
	}
	cmd.Flags().StringVar(&f.how.As, "as", "", "adopt the topic under this name")
	cmd.Flags().BoolVar(&f.how.Replace, "replace", false, "delete the existing topic with the same name")
	cmd.Flags().BoolVar(&f.how.AcceptLoss, "accept-loss", false, "continue if a broker does not list its stray logs, or if a partition has no log")
	cmd.Flags().IntVarP(&f.how.ReplicationFactor, "replicas", "r", 0, "minimum replication factor; 0 uses the most logs that a partition has")
	cmd.Flags().StringArrayVarP(&f.configs, "topic-config", "c", nil, "topic config, as KEY=VALUE (repeatable)")
	cmd.Flags().StringVar(&f.transactions, "transactions", "", "how to end the open transactions that no coordinator knows: commit or abort")
	cli.AddDryRun(cmd, &f.how.DryRun)
	cli.AddYes(cmd, nil)
	f.out.Add(cmd)
	return cmd
}

func (f *adoptFlags) run(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, nameOrID string) error {
	preview := f.how
	preview.DryRun = true
	topic, err := undelete.AdoptTopic(ctx, c, nameOrID, preview)
	if err != nil {
		return err
	}
	if f.how.Replace {
		reportRestorable(ctx, cmd, c, []string{topic.Name})
		if err := cli.ConfirmOnCluster(ctx, cmd, c, "Delete the current topic "+topic.Name+" and replace it with the adopted one"); err != nil {
			return err
		}
	}
	if f.how.DryRun {
		output.Fprintf(cmd.ErrOrStderr(), "Dry run: topic %s (ID %s) would be adopted.\n", topic.Name, topic.ID)
	} else if topic, err = undelete.AdoptTopic(ctx, c, topic.ID.String(), f.how); err == nil {
		output.Fprintf(cmd.ErrOrStderr(), "Adopted topic %s (ID %s). Set its configs with `kvorum topic config set`.\n", topic.Name, topic.ID)
	} else if topic == nil {
		return err
	}
	rows := [][]string{{"PARTITION", "REPLICAS", "STRAY LOGS", "START", "END"}}
	for _, p := range topic.Partitions {
		replicas := strings.ReplaceAll(strings.Trim(fmt.Sprint(p.Replicas), "[]"), " ", ",")
		rows = append(rows, []string{fmt.Sprint(p.Partition), replicas, fmt.Sprint(p.Logs), fmt.Sprint(p.StartOffset), fmt.Sprint(p.EndOffset)})
	}
	return errors.Join(f.out.PrintTables(cmd, topic, rows, configTable([]topics.Topic{{Name: topic.Name, Configs: topic.Configs}})), err)
}
