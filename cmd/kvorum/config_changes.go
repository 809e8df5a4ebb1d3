package main

import (
	"github.com/spf13/cobra"

	"kvorum/admin"
)

// changeTable returns a table of old and new config values.
func changeTable(changes []admin.ConfigChange) [][]string {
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

// reportConfigChanges is like reportResult for the configs of one resource. A dry run also prints the old and new values.
func reportConfigChanges(cmd *cobra.Command, dryRun bool, name string, changes []admin.ConfigChange) error {
	if err := reportResult(cmd, dryRun, "alter", "altered", []string{name}); err != nil || !dryRun {
		return err
	}
	return writeTable(cmd.OutOrStdout(), changeTable(changes))
}
