package migrate

import (
	"slices"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/migration/driver"
	migrating "kvorum/migration/progress"
	"kvorum/protocol"
)

const rollbackLong = "Roll back a migration that has not been finalized. All brokers must be in ZooKeeper mode.\n\n" +
	"The controllers freeze the metadata, write the remaining changes to ZooKeeper, and delete the\n" +
	"/controller and /migration znodes. A broker in ZooKeeper mode then becomes the controller.\n\n" +
	"If the metadata log has metadata that ZooKeeper cannot store, the command lists it and exits with\n" +
	"status 2. Pass --allow only-in-log to roll back and lose that metadata.\n\n" +
	"If the controllers cannot form a quorum, stop them all, list the changes that ZooKeeper lacks with\n" +
	"`kvorum migrate verify --metadata`, and delete /migration and then /controller in ZooKeeper."

func rollbackCommand() *cobra.Command {
	var allow []string
	cmd := migrateAlter("rollback", "Roll back a migration and return control to ZooKeeper", rollbackLong, protocol.RollBackMigration, describeRollback,
		func(_ *cobra.Command, p *migrating.Progress, _ connect.Routes, _ bool) error {
			return checkRollbackLosses(p, allow)
		})
	cmd.Flags().StringSliceVar(&allow, "allow", nil, "only-in-log: roll back even if that loses metadata")
	cli.AddYes(cmd, nil)
	return cmd
}

func describeRollback(p *migrating.Progress) string {
	lines := []string{"Rollback freezes the metadata log, writes the remaining changes to ZooKeeper, raises /controller_epoch above every epoch in use, and " +
		"deletes /migration and /controller. Topics cannot be changed until a broker is the controller again."}
	switch {
	case p.State == driver.KRaft.String():
		lines = []string{"Rollback is rejected after finalization: use kvorum migrate restore."}
	case len(p.KRaftMode) > 0:
		lines = []string{"Rollback is rejected while a broker is in KRaft mode: restart " + migrating.Nodes("broker", p.KRaftMode) + " in ZooKeeper mode first."}
	case p.Reason != "":
		lines = []string{"The migration has stopped: " + p.Reason + ".",
			"Rollback takes over ZooKeeper even if another KRaft controller has claimed it, so stop that controller first. If a broker is already the controller, " +
				"ZooKeeper is left as it is, and later changes made by these controllers are lost: kvorum migrate verify lists them."}
	}
	if len(p.OnlyInLog) > 0 {
		lines = append(lines, "A rollback loses this metadata:")
	}
	for _, item := range p.OnlyInLog {
		lines = append(lines, "  "+item)
	}
	return string(output.JoinLines(lines))
}

// checkRollbackLosses returns an error if a rollback can lose metadata without the operator's consent.
func checkRollbackLosses(p *migrating.Progress, allow []string) error {
	switch {
	case slices.Contains(allow, "only-in-log") || p.Log != migrating.LogName(driver.Migration):
	case p.OnlyInLog == nil:
		return exit.UnhealthyError("the controller's release does not report what a rollback would lose: check with kvorum migrate verify, and then pass " +
			"--allow only-in-log")
	case len(p.OnlyInLog) > 0:
		return exit.UnhealthyError("a rollback would lose metadata that exists only in the metadata log: resolve the items that kvorum migrate status lists, " +
			"or pass --allow only-in-log")
	}
	return nil
}
