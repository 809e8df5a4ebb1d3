package cluster

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/scrub"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/protocol/scrubbing"
)

func scrubCommand(flags *connect.BrokerFlags) *cobra.Command {
	var q scrubbing.Query
	var out output.Printer
	cmd := &cobra.Command{
		Use: "scrub", Short: "Check all replicas for corruption, and wait for the repairs", Args: cobra.NoArgs,
		Long: "Read the replicas from disk, verify their checksums, and compare them with each other. The brokers\n" +
			"repair the corruption that they find. They also do this in the background, by default once a week.\n" +
			"A requested scrub runs as fast as its share of each broker allows, and at most at\n" +
			"kvorum.scrub.bytes.per.second if that config is set. Requires ALTER on the cluster.\n\n" +
			"If the command is interrupted, the scrub continues. --dry-run shows the size of the replicas, the\n" +
			"progress of a running scrub, and the known corruption.\n\n" +
			"Exits with status 2 if corruption or a mismatch remains, and with status 1 if a kvorum broker or one\n" +
			"of its replicas could not be scrubbed. See docs/operate/corruption.md.",
		Example: "  kvorum cluster scrub --dry-run\n  kvorum cluster scrub --topics orders,payments -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("topics") && len(q.Topics) == 0 || len(q.Topics) > scrubbing.MaxTopics {
				return exit.UsageError(fmt.Sprintf("--topics must list between 1 and %d topics", scrubbing.MaxTopics))
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				s, err := scrub.Start(ctx, c, q)
				if err != nil {
					return err
				}
				if q.ValidateOnly {
					output.Fprintln(cmd.ErrOrStderr(), "Dry run: no scrub was started.")
				} else if err := awaitScrub(ctx, cmd, s); err != nil {
					return fmt.Errorf("stopped waiting, but the scrub continues (--dry-run shows its progress): %w", err)
				}
				if err := out.PrintTables(cmd, s, scrubRows(s.Brokers), scrubFindingRows(s.Brokers)); err != nil {
					return err
				}
				return scrubOutcome(s.Brokers)
			})
		},
	}
	cmd.Flags().StringSliceVar(&q.Topics, "topics", nil, "comma-separated topics (default: all, including internal topics)")
	cli.AddDryRun(cmd, &q.ValidateOnly)
	out.Add(cmd)
	return cmd
}

func awaitScrub(ctx context.Context, cmd *cobra.Command, s *scrub.Scrub) error {
	progress := output.NewProgress(cmd)
	defer progress.End()
	return s.Wait(ctx, func() {
		var size, read, repairs int64
		var pending, open int
		for _, b := range s.Brokers {
			size, read, repairs = size+b.Bytes, read+max(b.Bytes-b.PendingBytes, 0), repairs+b.Repairs
			pending, open = pending+b.Pending, open+len(b.Findings)+b.OmittedFindings
		}
		progress.Update("%s %s of %s, %s left, %s, %s", output.ProgressBar(read, size), output.Bytes(read), output.Bytes(size),
			output.Count(pending, "replica"), output.Count(int(repairs), "repair"), output.Count(open, "open problem"))
	})
}

func scrubRows(brokers []scrub.Broker) [][]string {
	rows := [][]string{{"BROKER", "REPLICAS", "SIZE", "PENDING", "REPAIRS", "PROBLEMS", "OLDEST UNSCRUBBED", "NOTE"}}
	for _, b := range brokers {
		id, note := strconv.Itoa(int(b.ID)), b.Error
		if b.Unsupported {
			note = "skipped: " + scrub.ErrUnsupported.Error()
		}
		if note != "" {
			rows = append(rows, []string{id, "-", "-", "-", "-", "-", "-", note})
			continue
		}
		if b.Uncompared > 0 {
			note = output.Count(b.Uncompared, "replica") + " not compared with another in-sync replica"
		}
		rows = append(rows, []string{
			id, strconv.Itoa(b.Replicas), output.Bytes(b.Bytes), output.Bytes(b.PendingBytes), output.Decimal(b.Repairs),
			strconv.Itoa(len(b.Findings) + b.OmittedFindings), (time.Duration(b.UnscrubbedMs/1000) * time.Second).String(), output.OrDash(note),
		})
	}
	return rows
}

func scrubFindingRows(brokers []scrub.Broker) [][]string {
	rows := [][]string{{"PARTITION", "BROKER", "OFFSETS", "STATE", "DETAIL"}}
	for _, b := range brokers {
		for _, f := range b.Findings {
			rows = append(rows, []string{
				output.PartitionName(f.Topic, int32(f.Partition)), strconv.Itoa(int(b.ID)), f.Offsets(), string(f.State), output.OrDash(f.Detail),
			})
		}
	}
	if len(rows) == 1 {
		return nil
	}
	return rows
}

func scrubOutcome(brokers []scrub.Broker) (err error) {
	for _, b := range brokers {
		for _, f := range b.Findings {
			if f.State != scrubbing.Failed {
				return exit.UnhealthyError("corruption remains: `kvorum cluster health` and docs/operate/corruption.md describe what to do")
			}
			err = fmt.Errorf("the scrub is incomplete: broker %d cannot read %s: %s", b.ID, output.PartitionName(f.Topic, int32(f.Partition)), f.Detail)
		}
		if b.Error != "" {
			err = fmt.Errorf("the scrub is incomplete: broker %d: %s", b.ID, b.Error)
		}
	}
	return err
}
