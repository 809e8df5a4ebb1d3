package cluster

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/features"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/metadatalog/image"
)

func featuresCommand(flags *connect.BrokerFlags) *cobra.Command {
	var out output.Printer
	cmd := &cobra.Command{
		Use: "features", Short: "Show, upgrade and downgrade feature levels", Args: cobra.NoArgs,
		Long: "Show the finalized level of each feature, the highest level available, what blocks a higher level,\n" +
			"and what the next levels add.\n\n" +
			"Feature levels do not change during a rolling upgrade. Raise them afterward with\n" +
			"`kvorum cluster features upgrade`. `kvorum cluster features check-downgrade` lists what prevents a\n" +
			"return to the previous release.",
		Example: "  kvorum cluster features\n  kvorum cluster features upgrade --dry-run\n  kvorum cluster features upgrade --execute",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				report, err := features.Describe(ctx, c)
				if err != nil {
					return err
				}
				return out.PrintTables(cmd, report, featureRows(report.Features), nodeFeatureRows(report), nextLevelRows(report.Features))
			})
		},
	}
	out.Add(cmd)
	cmd.AddCommand(featuresChange(flags, features.Raise), featuresChange(flags, features.Lower), checkDowngradeCommand())
	return cli.Declare(cli.ReadOnly, cmd)
}

func featureRows(features []features.State) [][]string {
	rows := [][]string{{"FEATURE", "LEVEL", "UPGRADABLE TO", "BLOCKED BY"}}
	for _, f := range features {
		highest := "-"
		if f.Highest != f.Level {
			highest = f.Highest.String()
		}
		rows = append(rows, []string{f.Name, f.Level.String(), highest, output.OrDash(f.InTheWay)})
	}
	return rows
}

// nodeFeatureRows returns a table with one column per feature. An asterisk marks a feature whose level the node accepts without serving the feature
// to clients.
func nodeFeatureRows(report *features.Report) [][]string {
	heading := []string{"NODE", "ROLE"}
	for _, f := range report.Features {
		heading = append(heading, strings.TrimSuffix(f.Name, ".version"))
	}
	rows, starred := [][]string{heading}, false
	for _, n := range report.Nodes {
		row := []string{strconv.Itoa(int(n.ID)), n.Role}
		for _, f := range report.Features {
			r, supported := n.Supported[f.Name]
			text := fmt.Sprintf("%s to %s", features.LevelOf(f.Name, r.Min), features.LevelOf(f.Name, r.Max))
			switch {
			case n.Error != "":
				text = "?"
			case !supported:
				text = "-"
			case n.Unserved(f.Name):
				text, starred = text+" *", true
			}
			row = append(row, text)
		}
		if n.Error != "" {
			row = append(row, n.Error)
		}
		rows = append(rows, row)
	}
	if starred {
		rows = append(rows, []string{"* the node can run at this level, but does not serve the feature to clients"})
	}
	return rows
}

func nextLevelRows(features []features.State) [][]string {
	rows := [][]string{{"NEXT LEVELS", "", "ADDS", "REVERSIBLE"}}
	for _, f := range features {
		for _, n := range f.Next {
			rows = append(rows, []string{f.Name, n.Level.String(), output.OrDash(n.Brings), reversible(n.ForGood)})
		}
	}
	return rows
}

func reversible(irreversible bool) string {
	if irreversible {
		return "no"
	}
	return "yes"
}

func featuresChange(flags *connect.BrokerFlags, d features.Direction) *cobra.Command {
	var dryRun, execute bool
	var out output.Printer
	cmd := &cobra.Command{
		Use: "upgrade [FEATURE=LEVEL...]", Short: "Raise feature levels to finalize an upgrade",
		Long: "Raise the given feature levels. Without arguments, raise every feature that can be raised to the\n" +
			"level that a new cluster would use. The change is atomic: either all levels change or none does.\n\n" +
			"Eligible leader replicas (ELR) need a cluster-wide min.insync.replicas. The command sets it to the\n" +
			"value that the brokers use, and fails rather than lower the value on any broker.\n\n" +
			"Most metadata.version upgrades are irreversible, and nodes that run an earlier release cannot start\n" +
			"in the cluster afterwards. Run this command only when all nodes run the new release and you no\n" +
			"longer need to roll back.",
		Example: "  kvorum cluster features upgrade --dry-run\n  kvorum cluster features upgrade metadata.version=4.4 --execute",
	}
	if d == features.Lower {
		cmd.Use, cmd.Short, cmd.Args = "downgrade FEATURE=LEVEL...", "Lower feature levels, if no metadata would be lost", cobra.MinimumNArgs(1)
		cmd.Long = "Lower the given feature levels. Level 0 disables a feature. The controller rejects a\n" +
			"metadata.version downgrade past a level that changed the metadata format."
		cmd.Example = "  kvorum cluster features downgrade share.version=1 --dry-run\n" +
			"  kvorum cluster features downgrade share.version=1 --execute"
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		wanted, err := parseLevels(args)
		if err != nil {
			return err
		}
		return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
			changes, err := features.Plan(ctx, c, wanted)
			if err != nil {
				return err
			}
			if len(changes) > 0 && d == features.Raise {
				if err := cli.ConfirmPlan(ctx, cmd, c, changeRows(changes, true), "Upgrade these feature levels"); err != nil {
					return err
				}
			}
			if len(changes) > 0 {
				if err := features.Apply(ctx, c, changes, d, dryRun); err != nil {
					return err
				}
			}
			return out.PrintOr(cmd, "The features are already at the requested levels.", changes, changeRows(changes, dryRun))
		})
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "validate the change with the controller without applying it")
	cmd.Flags().BoolVar(&execute, "execute", false, "apply the change")
	cmd.MarkFlagsOneRequired("dry-run", "execute")
	cmd.MarkFlagsMutuallyExclusive("dry-run", "execute")
	out.Add(cmd)
	cli.Declare(cli.Changes, cmd)
	if d == features.Raise {
		cli.AddYes(cmd, nil)
	}
	return cmd
}

// parseLevels parses FEATURE=LEVEL arguments. The level of metadata.version may be a release version.
func parseLevels(args []string) (map[string]int16, error) {
	wanted := map[string]int16{}
	for _, arg := range args {
		name, text, ok := strings.Cut(arg, "=")
		n, err := strconv.ParseInt(text, 10, 16)
		if err != nil && name == image.FeatureMetadataVersion {
			var v image.MetadataVersion
			v, err = image.ParseMetadataVersion(text)
			n = int64(v)
		}
		if !ok || err != nil {
			return nil, exit.UsageError(fmt.Sprintf("invalid argument %q: expected FEATURE=LEVEL, such as share.version=1 or metadata.version=4.4", arg))
		}
		if _, twice := wanted[name]; twice {
			return nil, exit.UsageError(name + " is specified more than once")
		}
		wanted[name] = int16(n)
	}
	return wanted, nil
}

func changeRows(changes []features.Change, dryRun bool) [][]string {
	result := "changed"
	if dryRun {
		result = "would change"
	}
	rows := [][]string{{"FEATURE", "FROM", "TO", "RESULT", "REVERSIBLE", "ADDS"}}
	for _, c := range changes {
		var brings []string
		for _, n := range c.Brings {
			if n.Brings != "" {
				brings = append(brings, n.Brings)
			}
		}
		rows = append(rows, []string{c.Name, c.From.String(), c.To.String(), result, reversible(c.ForGood()), output.OrDash(strings.Join(brings, "; "))})
	}
	return rows
}
