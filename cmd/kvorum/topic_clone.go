package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
)

// cloneFlags holds the flags of `kvorum topic clone`.
type cloneFlags struct {
	to          targetFlags
	replicas    int
	compression string
	maxBytes    int64
	dryRun      bool
	out         output
}

func topicClone(flags *brokerFlags) *cobra.Command {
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
			return f.to.clusters(cmd, flags, names, func(ctx context.Context, from, to *admin.Cluster) error {
				return f.run(ctx, cmd, from, to, names)
			})
		},
	}
	f.to.add(cmd)
	cmd.Flags().IntVarP(&f.replicas, "replicas", "r", -1, "replication factor of a new copy; -1 uses the source topic's")
	cmd.Flags().StringVarP(&f.compression, "compression", "z", "zstd", "compression codec: none, gzip, snappy, lz4 or zstd")
	cmd.Flags().Int64Var(&f.maxBytes, "max-message-bytes", 0, "maximum uncompressed record size (default: max.message.bytes of the copy)")
	addDryRun(cmd, &f.dryRun)
	f.out.add(cmd)
	return cmd
}

func (f *cloneFlags) run(ctx context.Context, cmd *cobra.Command, from, to *admin.Cluster, names []string) error {
	plan, err := from.PlanClone(ctx, names[0], to, names[len(names)-1], f.replicas)
	if err != nil {
		return err
	}
	if !f.dryRun {
		p := newProgress(cmd)
		err = plan.Run(ctx, f.compression, f.maxBytes, func(now admin.ConsumeProgress) { p.update("%s", progressOf(&now)) })
		p.end()
	}
	return errors.Join(f.out.tables(cmd, plan, cloneHead(plan, f.dryRun), cloneParts(plan, f.dryRun)), err)
}

func cloneHead(t *admin.TopicClone, dryRun bool) [][]string {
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
	return [][]string{{"TOPIC", "COPY", "STATE", "REPLICAS", "CONFIGS"}, {t.From, t.To, state, strconv.Itoa(t.Replicas), orDash(strings.Join(configs, " "))}}
}

func cloneParts(t *admin.TopicClone, dryRun bool) [][]string {
	rows := [][]string{{"PARTITION", "START", "END", "ALREADY COPIED", "COPIED"}}
	if dryRun {
		rows[0] = rows[0][:4]
	}
	for _, p := range t.Partitions {
		row := []string{strconv.Itoa(int(p.Partition)), decimal(p.Start), decimal(p.End), decimal(p.There), decimal(p.Copied)}
		rows = append(rows, row[:len(rows[0])])
	}
	return rows
}

// targetFlags selects a destination cluster that differs from the source cluster.
type targetFlags struct{ brokers, profile, commandConfig string }

func (t *targetFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&t.brokers, "to-brokers", "", "comma-separated brokers of the destination cluster, as HOST:PORT")
	cmd.Flags().StringVar(&t.profile, "to-profile", "", "profile of the destination cluster")
	cmd.Flags().StringVar(&t.commandConfig, "to-command-config", "", "client properties file for the destination cluster")
}

// clusters connects to the source and destination clusters and calls do. They are the same unless the flags select another destination. names holds
// the names of the original and the copy; the second is optional for another cluster.
func (t *targetFlags) clusters(cmd *cobra.Command, flags *brokerFlags, names []string, do func(ctx context.Context, from, to *admin.Cluster) error) error {
	elsewhere := *t != (targetFlags{})
	if len(names) == 1 && !elsewhere {
		return usageError("specify a name for the copy, or a destination cluster with --to-brokers or --to-profile")
	}
	return flags.cluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
		if !elsewhere {
			return do(ctx, c, c)
		}
		access, err := t.access(cmd, flags)
		if err != nil {
			return err
		}
		target, err := admin.Connect(ctx, access)
		if err != nil {
			return err
		}
		defer target.Close()
		return do(ctx, c, target)
	})
}

// access returns the connection settings for the destination cluster. It never uses the source cluster's credentials.
func (t *targetFlags) access(cmd *cobra.Command, flags *brokerFlags) (admin.Access, error) {
	resolved, err := flags.resolve(cmd)
	if err != nil {
		return admin.Access{}, err
	}
	brokers, file := t.brokers, t.commandConfig
	if t.profile != "" {
		p, err := chosenProfile(t.profile)
		if err != nil {
			return admin.Access{}, err
		}
		brokers, file = cmp.Or(brokers, strings.Join(p.Brokers, ",")), cmp.Or(file, p.CommandConfig)
	}
	if brokers == "" {
		return admin.Access{}, usageError("specify the destination cluster with --to-brokers or --to-profile")
	}
	security, err := securityOptions{}.settings(cmd, file)
	if err != nil {
		return admin.Access{}, fmt.Errorf("--to-command-config: %w", err)
	}
	return admin.Access{Brokers: strings.Split(brokers, ","), Timeout: resolved.timeout, Security: security}, nil
}
