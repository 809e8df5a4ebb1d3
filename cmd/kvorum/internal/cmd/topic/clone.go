package topic

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/clone"
	"kvorum/admin/records"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/output"
)

// cloneFlags holds the flags of `kvorum topic clone`.
type cloneFlags struct {
	to          connect.TargetFlags
	replicas    int
	compression string
	maxBytes    int64
	dryRun      bool
	out         output.Printer
}

func cloneCommand(flags *connect.BrokerFlags) *cobra.Command {
	var f cloneFlags
	cmd := &cobra.Command{
		Use: "clone TOPIC [COPY]", Short: "Copy a topic's configs and records to a new topic or another cluster", Args: cobra.RangeArgs(1, 2),
		Long: "Create the topic COPY and copy the configs and records of TOPIC to it. In another cluster, COPY\n" +
			"defaults to the same name.\n\n" +
			"The command copies the records that exist when it starts. It preserves their keys, values, headers,\n" +
			"timestamps, partitions and order, and skips records of open or aborted transactions. Offsets in the\n" +
			"copy start at 0.\n\n" +
			"If the command is interrupted, run it again to resume. It first checks that the existing records in\n" +
			"COPY match the start of TOPIC. No other producer may write to COPY until the command completes.\n" +
			"Retention or compaction can remove old records before they are copied.",
		Example: "  kvorum topic clone orders orders-test --dry-run\n  kvorum topic clone orders orders-test\n" +
			"  kvorum topic clone orders --to-profile staging --replicas 1",
		RunE: func(cmd *cobra.Command, names []string) error {
			return f.to.WithClusters(cmd, flags, names, func(ctx context.Context, from, to *admin.Cluster) error {
				return f.run(ctx, cmd, from, to, names)
			})
		},
	}
	f.to.Add(cmd)
	cmd.Flags().IntVarP(&f.replicas, "replicas", "r", -1, "replication factor of a new copy (also --replication-factor); -1 uses the source topic's")
	cmd.Flags().StringVarP(&f.compression, "compression", "z", "zstd", "compression codec: none, gzip, snappy, lz4 or zstd")
	cmd.Flags().Int64Var(&f.maxBytes, "max-message-bytes", 0, "maximum uncompressed record size (default: max.message.bytes of the copy)")
	cli.AddDryRun(cmd, &f.dryRun)
	f.out.Add(cmd)
	return cmd
}

func (f *cloneFlags) run(ctx context.Context, cmd *cobra.Command, from, to *admin.Cluster, names []string) error {
	plan, err := clone.PlanTopic(ctx, from, names[0], to, names[len(names)-1], f.replicas)
	if err != nil {
		return err
	}
	if !f.dryRun {
		p := output.NewProgress(cmd)
		err = plan.Run(ctx, f.compression, f.maxBytes, func(now records.ConsumeProgress) { p.Update("%s", progressOf(&now)) })
		p.End()
	}
	return errors.Join(f.out.PrintTables(cmd, plan, cloneHead(plan, f.dryRun), cloneParts(plan, f.dryRun)), err)
}

func cloneHead(t *clone.Topic, dryRun bool) [][]string {
	state := "created"
	switch {
	case t.Exists:
		state = "already exists"
	case dryRun:
		state = "would be created"
	}
	configs := []string{}
	for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
		configs = append(configs, key+"="+t.Configs[key])
	}
	return [][]string{{"TOPIC", "COPY", "STATE", "REPLICAS", "CONFIGS"},
		{t.From, t.To, state, strconv.Itoa(t.Replicas), output.OrDash(strings.Join(configs, " "))}}
}

func cloneParts(t *clone.Topic, dryRun bool) [][]string {
	rows := [][]string{{"PARTITION", "START", "END", "ALREADY COPIED", "COPIED"}}
	if dryRun {
		rows[0] = rows[0][:4]
	}
	for _, p := range t.Partitions {
		row := []string{strconv.Itoa(int(p.Partition)), output.Decimal(p.Start), output.Decimal(p.End), output.Decimal(p.There), output.Decimal(p.Copied)}
		rows = append(rows, row[:len(rows[0])])
	}
	return rows
}
