package configs

import (
	"github.com/spf13/cobra"

	"kvorum/admin/cluster"
	"kvorum/cmd/kvorum/internal/output"
)

// ChangeTable returns a table of old and new config values.
func ChangeTable(changes []cluster.ConfigChange) [][]string {
	rows := [][]string{{"KEY", "OLD", "NEW"}}
	value := func(v *string) string {
		switch {
		case v == nil:
			return "-"
		case *v == "":
			return `""`
		}
		return *v
	}
	for _, c := range changes {
		rows = append(rows, []string{c.Key, value(c.Old), value(c.New)})
	}
	return rows
}

// ReportChanges is like output.ReportResult for the configs of one resource. A dry run also prints the old and new values.
func ReportChanges(cmd *cobra.Command, dryRun bool, name string, changes []cluster.ConfigChange) error {
	if err := output.ReportResult(cmd, dryRun, "alter", "altered", []string{name}); err != nil || !dryRun {
		return err
	}
	if output.Structured(cmd) {
		output.RecordDetails(cmd, changes)
		return nil
	}
	return output.WriteTable(cmd.OutOrStdout(), ChangeTable(changes))
}
