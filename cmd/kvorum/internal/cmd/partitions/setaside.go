package partitions

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/connection"
	"kvorum/admin/setaside"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/output"
)

func setAsideCommand(flags *connect.BrokerFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "set-aside", Short: "List, export and delete records that replicas set aside before truncation", Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
		Long: "List, export and delete set-aside records. Before a replica truncates records that may have been\n" +
			"committed, it copies them to a file.\n\n" +
			"Copies of records that are known to have been committed remain until you delete them, and\n" +
			"`kvorum cluster health` reports them. Other copies expire. See docs/operate/set-aside-records.md.",
	}
	export := exportCommand(flags, setaside.List, "set-aside", "a set-aside copy")
	export.Short = "Print set-aside records"
	cmd.AddCommand(setAsideListCommand(flags), export, setAsideDeleteCommand(flags))
	return cmd
}

// lister lists either the set-aside records or the stray logs of a cluster.
type lister func(context.Context, connection.Cluster) (setaside.Listing, error)

// withListing connects to the cluster and passes the result of a lister to run.
func withListing(cmd *cobra.Command, f *connect.BrokerFlags, of lister, run func(context.Context, *admin.Cluster, setaside.Listing) error) error {
	return f.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
		list, err := of(ctx, c)
		if err != nil {
			return err
		}
		return run(ctx, c, list)
	})
}

func setAsideRows(copies []setaside.Entry) [][]string {
	rows := [][]string{{"ID", "BROKER", "PARTITION", "OFFSETS", "COMMITTED", "SIZE", "SET ASIDE AT"}}
	for _, a := range copies {
		committed := "unknown"
		if a.Committed {
			committed = "yes"
		}
		offsets := fmt.Sprintf("%d-%d", a.StartOffset, a.EndOffset-1)
		if a.EndOffset <= a.StartOffset {
			offsets = "unreadable"
		}
		rows = append(rows, []string{
			a.ID, fmt.Sprint(a.Broker), a.TopicPartition().String(), offsets, committed, output.Bytes(a.Bytes), output.Time(time.UnixMilli(a.CreatedMs)),
		})
	}
	return rows
}

func setAsideListCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "list [TOPIC...]", Short: "List the set-aside records of all brokers",
		Long: "List the set-aside records of all brokers, one row per copy. Brokers that set aside the same records\n" +
			"show the same ID. COMMITTED is yes if some of the records were below the replica's high watermark.\n\n" +
			"Exits with status 1 if a broker does not respond, because the list may be incomplete.",
		Example: "  kvorum partitions set-aside list\n  kvorum partitions set-aside list orders -o json",
		RunE: func(cmd *cobra.Command, topics []string) error {
			return withListing(cmd, flags, setaside.List, func(_ context.Context, _ *admin.Cluster, list setaside.Listing) error {
				copies := slices.DeleteFunc(list.Copies, func(a setaside.Entry) bool { return len(topics) > 0 && !slices.Contains(topics, a.Topic) })
				return errors.Join(out.PrintOr(cmd, noneFound("set-aside records", list), copies, setAsideRows(copies)), list.Incomplete)
			})
		},
	}
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// noneFound returns the text for an empty list.
func noneFound(what string, list setaside.Listing) string {
	if list.Incomplete != nil {
		return "The brokers that responded have no " + what + "."
	}
	return "No " + what + " found."
}

// exportCommand returns the export command of a group of commands. what names one entry of the group.
func exportCommand(flags *connect.BrokerFlags, of lister, group, what string) *cobra.Command {
	var layout string
	var segment bool
	cmd := &cobra.Command{
		Use: "export ID", Args: cobra.ExactArgs(1),
		Long: "Print the records of " + what + " in the formats of `kvorum topic consume`, including records of\n" +
			"aborted and open transactions. Requires READ on the topic.\n\n" + output.RecordFormatHelp,
		Example: "  kvorum partitions " + group + " export 5f0c2a9e71b3d846 > records.jsonl\n" +
			"  kvorum partitions " + group + " export 5f0c2a9e71b3d846 -f '%o %k %v\\n'\n" +
			"  kvorum partitions " + group + " export 5f0c2a9e71b3d846 --segment > 00000000000000000000.log",
		RunE: func(cmd *cobra.Command, args []string) error {
			format, err := output.RecordFormatter(cmd.OutOrStdout(), "--format", layout)
			if err != nil {
				return err
			}
			return withListing(cmd, flags, of, func(ctx context.Context, c *admin.Cluster, list setaside.Listing) error {
				copies, err := list.WithID(args[0])
				if err != nil {
					return err
				}
				if segment {
					return setaside.Copy(ctx, c, copies[0], cmd.OutOrStdout())
				}
				w := bufio.NewWriter(cmd.OutOrStdout())
				var line []byte
				err = setaside.Export(ctx, c, copies[0], func(p *kgo.FetchPartition, r *kgo.Record) (err error) {
					if line, err = format(line[:0], p, r); err == nil {
						_, err = w.Write(line)
					}
					return err
				})
				return errors.Join(err, w.Flush())
			})
		},
	}
	cmd.Flags().StringVarP(&layout, "format", "f", output.JSON, "record format; json prints one object per line")
	cmd.Flags().BoolVar(&segment, "segment", false, "write the raw record batches as a log segment, for kafka-dump-log.sh")
	output.AddRecordOutput(cmd, "o")
	cmd.MarkFlagsMutuallyExclusive("format", "segment")
	cmd.MarkFlagsMutuallyExclusive("output", "segment")
	return cli.Declare(cli.ReadOnly, cmd)
}

type setAsideDeleteFlags struct {
	dryRun, yes bool
	out         output.Printer
	rows        func([]setaside.Entry) [][]string
}

func setAsideDeleteCommand(flags *connect.BrokerFlags) *cobra.Command {
	f := setAsideDeleteFlags{rows: setAsideRows}
	cmd := &cobra.Command{
		Use: "delete ID...", Short: "Permanently delete set-aside records", Args: cobra.MinimumNArgs(1),
		Long: "Permanently delete the set-aside copies with these IDs from every broker, and list them. They may be\n" +
			"the only remaining copies of acknowledged records, so export them first. Requires DELETE on the\n" +
			"topic.",
		Example: "  kvorum partitions set-aside delete 5f0c2a9e71b3d846 --dry-run\n  kvorum partitions set-aside delete 5f0c2a9e71b3d846 --yes",
		RunE: func(cmd *cobra.Command, ids []string) error {
			return withListing(cmd, flags, setaside.List, func(ctx context.Context, c *admin.Cluster, list setaside.Listing) error {
				return f.run(ctx, cmd, c, list, ids)
			})
		},
	}
	cli.AddDryRun(cmd, &f.dryRun)
	cli.AddYes(cmd, &f.yes)
	f.out.Add(cmd)
	return cmd
}

func (f *setAsideDeleteFlags) run(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, list setaside.Listing, ids []string) error {
	var copies []setaside.Entry
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		found, err := list.WithID(id)
		if err != nil {
			return err
		}
		copies = append(copies, found...)
	}
	if f.dryRun {
		output.Fprintln(cmd.ErrOrStderr(), "Dry run: these copies would be deleted.")
		return errors.Join(f.out.Print(cmd, copies, f.rows(copies)), list.Incomplete)
	}
	if !f.yes {
		if err := errors.Join(output.WriteTable(cmd.ErrOrStderr(), f.rows(copies)), cli.Confirm(cmd, "Permanently delete these records?")); err != nil {
			return err
		}
	}
	failures := list.Incomplete
	copies = slices.DeleteFunc(copies, func(a setaside.Entry) bool {
		err := setaside.Delete(ctx, c, a)
		failures = errors.Join(failures, err)
		return err != nil
	})
	if len(copies) > 0 && f.out.IsTable() {
		output.Fprintln(cmd.ErrOrStderr(), "These copies were deleted.")
	}
	return errors.Join(f.out.PrintOr(cmd, "Nothing was deleted.", copies, f.rows(copies)), failures)
}
