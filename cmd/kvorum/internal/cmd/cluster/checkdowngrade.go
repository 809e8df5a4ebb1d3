package cluster

import (
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin/features"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/release"
	"kvorum/protocol"
)

func checkDowngradeCommand() *cobra.Command {
	var from connect.ControllerFlags
	var out output.Printer
	cmd := &cobra.Command{
		Use: "check-downgrade RELEASE", Short: "Check whether the cluster can be downgraded to an earlier release", Args: cobra.ExactArgs(1),
		ValidArgs: release.Earlier(),
		Long: "List the features in use that an earlier release lacks, what that release would do, and how to stop\n" +
			"using each feature. RELEASE is " + strings.Join(release.Earlier(), " or ") + ".\n\n" +
			"Release 0.10.0 cannot open the log directories of an upgraded broker, so that downgrade is never safe.\n\n" +
			"The command exits with status 0 if the downgrade is safe, and with status 2 if it is not. It reads\n" +
			"the metadata log, which requires CLUSTER_ACTION on the cluster.",
		Example: "  kvorum cluster features check-downgrade 0.10.0\n  kvorum cluster features check-downgrade 0.10.0 -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := release.Parse(args[0]); err != nil {
				return exit.UsageError(err.Error())
			}
			routes, err := from.RoutesFor(cmd, protocol.KeyReadMetadataLog, "")
			if err != nil {
				return err
			}
			report, err := features.CheckDowngrade(cmd.Context(), routes.Controllers, args[0])
			if err != nil {
				return err
			}
			if report.Safe && out.IsTable() {
				output.Fprintf(cmd.OutOrStdout(), "A downgrade to %[1]s is safe: the cluster uses no feature that %[1]s lacks.\n", report.Release)
				return nil
			}
			if err := out.PrintTables(cmd, report, obstacleTables(report)...); err != nil || report.Safe {
				return err
			}
			return exit.UnhealthyError("a downgrade to " + report.Release + " is not safe")
		},
	}
	from.Add(cmd, 30*time.Second)
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// obstacleTables returns one table for each obstacle, because their sentences do not fit in columns.
func obstacleTables(report *features.DowngradeReport) (tables [][][]string) {
	for _, o := range report.Obstacles {
		refused := "no"
		if o.Refused {
			refused = "yes"
		}
		tables = append(tables, [][]string{
			{"feature", o.Feature}, {"in use", o.InUse}, {"effect", report.Release + " " + o.Effect}, {"nodes are refused", refused}, {"remedy", o.Remedy},
		})
	}
	return tables
}
