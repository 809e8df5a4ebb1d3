package migrate

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin/migrate"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/jsonfile"
	"kvorum/internal/kafka"
	"kvorum/internal/textfile"
	"kvorum/migration"
	"kvorum/migration/kraft"
	"kvorum/migration/settings"
)

const allowSettingsUsage = "comma-separated names of config checks to ignore, such as setting:num.partitions"

// readKRaftPlan reads the output of `kvorum migrate kraft plan -o json`.
func readKRaftPlan(path string) (*kraft.Plan, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	var plan kraft.Plan
	if err := jsonfile.Unmarshal([]byte(text), &plan); err != nil {
		return nil, fmt.Errorf("%s is not the output of `kvorum migrate kraft plan -o json`: %w", path, err)
	}
	return &plan, nil
}

// verifyKRaftSettings compares the controllers' configs with plan, which may be nil. lastOffset is where the old controllers' log ends.
func verifyKRaftSettings(ctx context.Context, k *migrate.KRaft, plan *kraft.Plan, lastOffset kafka.Offset) ([]migration.Finding, error) {
	problem := "only a saved plan has the old controllers' configs"
	if plan != nil {
		if plan.Offset <= lastOffset {
			return k.VerifySettings(ctx, plan)
		}
		problem = fmt.Sprintf("the plan was created at offset %d, after the old controllers' log ended at offset %d", plan.Offset, lastOffset)
	}
	return []migration.Finding{{Check: settings.CheckComplete, Severity: migration.Blocker, Text: "the controllers' configs were not compared: " + problem,
		Do: "pass the JSON plan from before the migration with --plan, or compare only the metadata with --allow " + settings.CheckComplete}}, nil
}

// checkSettings compares the configs before finalization. It is the only comparison in a migration that started automatically and was never verified.
func (f *migrateFlags) checkSettings(cmd *cobra.Command, w connect.Routes, allow []string) error {
	security, err := w.BrokerSecurity()
	if err != nil {
		return err
	}
	m := migrate.Migration{ControllerAccess: &w.Controllers, Bootstrap: cmp.Or(f.Bootstrap, w.Bootstrap), Security: security, Timeout: f.Timeout}
	stop := showWork(cmd, "comparing the configs of the brokers and the controllers")
	findings := m.VerifySettings(cmd.Context())
	stop()
	for i := range findings {
		if findings[i].Check == settings.CheckWithheld { // Every secured cluster has such values, and existing scripts must still finalize it.
			findings[i].Severity, findings[i].Do = migration.Note, "check that the config files have exactly the same value"
		}
	}
	printSettings(cmd, findings)
	return settingsError(findings, allow)
}

// printSettings prints the result of comparing the controllers' configs.
func printSettings(cmd *cobra.Command, findings []migration.Finding) {
	w := cmd.OutOrStdout()
	output.Fprintln(w)
	if len(findings) == 0 {
		output.Fprintln(w, "the controllers' configs match")
		return
	}
	printFindings(cmd, findings)
}

// settingsError returns the exit status for the config differences that the operator has not accepted.
func settingsError(findings []migration.Finding, allow []string) error {
	if stops := migration.BlockingFindings(findings, false, allow); len(stops) > 0 {
		return exit.UnhealthyError("the controllers' configs differ or could not be compared: fix the findings, or accept them with --allow " +
			strings.Join(checkNames(stops), ","))
	}
	return nil
}
