package partitions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/setaside"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

func straysCommand(flags *connect.BrokerFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "strays", Short: "List, export and delete the logs that brokers keep but do not serve", Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
		Long: "List, export and delete stray logs. A stray log is a partition directory that the metadata does not\n" +
			"assign to its broker, or that the broker has replaced.\n\n" +
			"A broker removes a stray log only if it can prove that the log is obsolete. The others remain until\n" +
			"you delete them or run `kvorum topic adopt`. See docs/operate/stray-logs.md.",
	}
	export := exportCommand(flags, setaside.ListStrays, "strays", "a stray log")
	export.Short = "Print the records of a stray log"
	cmd.AddCommand(straysListCommand(flags), export, straysDeleteCommand(flags))
	return cmd
}

func strayRows(strays []setaside.Entry) [][]string {
	rows := [][]string{{"ID", "BROKER", "PARTITION", "TOPIC ID", "OFFSETS", "SIZE", "REASON", "SINCE"}}
	for _, a := range strays {
		offsets, reason, topicID := "-", string(a.Stray.Reason), "-"
		if a.EndOffset > a.StartOffset {
			offsets = fmt.Sprintf("%d-%d", a.StartOffset, a.EndOffset-1)
		}
		if !a.Stray.Readable {
			reason += ", unreadable end"
		}
		if a.Stray.Unique {
			reason += ", leader lacks records"
		}
		if !a.TopicID.IsZero() {
			topicID = a.TopicID.String()
		}
		rows = append(rows, []string{
			a.ID, fmt.Sprint(a.Broker), a.TopicPartition().String(), topicID, offsets, output.Bytes(a.Bytes), reason, output.Time(time.UnixMilli(a.CreatedMs)),
		})
	}
	return rows
}

// ofTopic reports whether a stray belongs to the topic with a name or an ID.
func ofTopic(a setaside.Entry, nameOrID string) bool {
	return a.Topic == nameOrID || a.TopicID.String() == nameOrID
}

func straysListCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "list [TOPIC...]", Short: "List the stray logs of all brokers",
		Long: "List the stray logs of all brokers, one row per directory. A topic can be specified by name or ID.\n\n" +
			"Exits with status 1 if a broker does not respond, because the list may be incomplete.",
		Example: "  kvorum partitions strays list\n  kvorum partitions strays list orders -o json",
		RunE: func(cmd *cobra.Command, topics []string) error {
			return withListing(cmd, flags, setaside.ListStrays, func(_ context.Context, _ *admin.Cluster, list setaside.Listing) error {
				strays := slices.DeleteFunc(list.Copies, func(a setaside.Entry) bool {
					return len(topics) > 0 && !slices.ContainsFunc(topics, func(topic string) bool { return ofTopic(a, topic) })
				})
				if err := list.Unsupported(); err != nil {
					output.Fprintf(cmd.ErrOrStderr(), "note: %v, and do not list their stray logs\n", err)
				}
				return errors.Join(out.PrintOr(cmd, noneFound("stray logs", list), strays, strayRows(strays)), list.Incomplete)
			})
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

func straysDeleteCommand(flags *connect.BrokerFlags) *cobra.Command {
	f := setAsideDeleteFlags{rows: strayRows}
	var topics []string
	cmd := &cobra.Command{
		Use: "delete [ID...]", Short: "Permanently delete stray logs",
		Long: "Permanently delete the stray logs with these IDs, or all stray logs of the topics in --topics, and\n" +
			"list them. They may be the only remaining copies of acknowledged records, so export or adopt them\n" +
			"first. Requires DELETE on the topic, and ALTER on the cluster if the topic no longer exists.",
		Example: "  kvorum partitions strays delete 9d41c07be2a6f583 --dry-run\n  kvorum partitions strays delete --topics invoices --yes",
		RunE: func(cmd *cobra.Command, ids []string) error {
			if len(ids)+len(topics) == 0 {
				return exit.UsageError("specify the IDs of stray logs, or --topics")
			}
			return withListing(cmd, flags, setaside.ListStrays, func(ctx context.Context, c *admin.Cluster, list setaside.Listing) error {
				for _, topic := range topics {
					before := len(ids)
					for _, a := range list.Copies {
						if ofTopic(a, topic) {
							ids = append(ids, a.ID)
						}
					}
					if len(ids) == before {
						return errors.Join(fmt.Errorf("no broker lists stray logs of topic %s", topic), list.Incomplete)
					}
				}
				return f.run(ctx, cmd, c, list, ids)
			})
		},
	}
	cmd.Flags().StringSliceVar(&topics, "topics", nil, "comma-separated names or IDs of topics whose stray logs to delete")
	cli.AddDryRun(cmd, &f.dryRun)
	cli.AddYes(cmd, &f.yes)
	f.out.Add(cmd)
	return cmd
}
