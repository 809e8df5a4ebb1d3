package migrate

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/migration/driver"
	migrating "kvorum/migration/progress"
	"kvorum/protocol"
)

// executeFlags selects between a dry run, which is the default, and the real change.
type executeFlags struct{ execute, dryRun bool }

func (f *executeFlags) add(cmd *cobra.Command, usage string) {
	cmd.Flags().BoolVar(&f.execute, "execute", false, usage)
	cli.AddDryRun(cmd, &f.dryRun)
	cmd.MarkFlagsMutuallyExclusive("dry-run", "execute")
}

// checkAction returns an error if the status shows that the controllers would reject an action.
func checkAction(action protocol.MigrationAction, p *migrating.Progress) error {
	finalized := p.State == driver.KRaft.String()
	switch {
	case action == protocol.StartMigration && (p.Over() || p.State == driver.RollingBack.String()):
		return fmt.Errorf("start would be rejected: the state is %s", p.State)
	case action == protocol.StartMigration && notStarted(p) && p.State != driver.WaitForStart.String():
		return errors.New("start would be rejected: not all nodes have registered")
	case action == protocol.FinalizeMigration && !finalized && p.State != driver.DualWrite.String():
		return fmt.Errorf("finalize would be rejected: the state is %s, not %s", p.State, driver.DualWrite)
	case action == protocol.FinalizeMigration && !finalized && len(p.ZooKeeperMode) > 0:
		return fmt.Errorf("finalize would be rejected: restart %s in KRaft mode first", migrating.Nodes("broker", p.ZooKeeperMode))
	case action == protocol.RollBackMigration && finalized:
		return errors.New("rollback would be rejected: the migration is finalized: use `kvorum migrate restore`")
	case action == protocol.RollBackMigration && p.State == driver.Stopped.String() && p.Log != migrating.LogName(driver.Migration):
		return fmt.Errorf("rollback would be rejected: the migration stopped before dual write: %s", p.Reason)
	case action == protocol.RollBackMigration && p.State != driver.RolledBack.String() && len(p.KRaftMode) > 0:
		return fmt.Errorf("rollback would be rejected: restart %s in migration mode first", migrating.Nodes("broker", p.KRaftMode))
	}
	return nil
}

// previewConclusion returns the last line of a command that ran without --execute.
func previewConclusion(action protocol.MigrationAction, p *migrating.Progress) string {
	if err := checkAction(action, p); err != nil {
		return fmt.Sprintf("No changes made. In the current state, %v.", err)
	}
	return "No changes made. Use --execute to apply."
}
