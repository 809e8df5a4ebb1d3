package migrate

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/migrate"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/migration/driver"
	migrating "kvorum/migration/progress"
	"kvorum/protocol"
)

const rollbackLong = "Roll back a migration that has not been finalized. All brokers must be in ZooKeeper mode.\n\n" +
	"The controllers freeze the metadata, write the remaining changes to ZooKeeper, and delete the\n" +
	"/controller and /migration znodes. A broker in ZooKeeper mode then becomes the controller.\n\n" +
	"If the metadata log has metadata that ZooKeeper cannot store, the command lists it and exits with\n" +
	"status 2. It also does so if dual write has stopped or stalled. --allow only-in-log accepts the loss.\n\n" +
	"If the controllers cannot form a quorum, stop them all, list the changes that ZooKeeper lacks with\n" +
	"`kvorum migrate verify --metadata`, and delete /migration and then /controller in ZooKeeper."

func rollbackCommand() *cobra.Command {
	var allow []string
	cmd := migrateAlter("rollback", "Roll back a migration and return control to ZooKeeper", rollbackLong, protocol.RollBackMigration, describeRollback,
		func(cmd *cobra.Command, p *migrating.Progress, w connect.Routes, _ bool) error {
			if slices.Contains(allow, "only-in-log") {
				return nil
			}
			active, err := awaitDualWrite(cmd.Context(), w.Controllers, p)
			if err != nil {
				return err
			}
			*p = *active // The preview and the JSON result must not describe a standby.
			return checkRollbackLosses(p)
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
		lines = []string{"Rollback is rejected while a broker is in KRaft mode: restart " + migrating.Nodes("broker", p.KRaftMode) + " in migration mode first."}
	case p.Reason != "":
		lines = []string{"The migration has stopped: " + p.Reason + ".",
			"Rollback takes over ZooKeeper even if another KRaft controller has claimed it, so stop that controller first. If a broker is already the controller, " +
				"ZooKeeper is left as it is, and later changes made by these controllers are lost."}
	}
	if len(p.OnlyInLog) > 0 {
		lines = append(lines, "A rollback loses this metadata:")
	} else if p.OnlyInLog == nil && canLoseMetadata(p) {
		lines = append(lines, "Warning: the controller's release does not report the metadata that a rollback loses. Run kvorum migrate verify first.")
	}
	for _, item := range p.OnlyInLog {
		lines = append(lines, "  "+item)
	}
	return string(output.JoinLines(lines))
}

// awaitDualWrite returns the active controller's status once dual write has attempted every change up to now, or has ended. Until then, that controller
// does not know which znodes ZooKeeper rejects. A standby may not even have applied the copy.
func awaitDualWrite(ctx context.Context, controllers admin.Access, p *migrating.Progress) (*migrating.Progress, error) {
	ctx, cancel := context.WithTimeout(ctx, min(controllers.Timeout, maxDualWriteWait))
	defer cancel()
	for offset := kafka.NoOffset; !p.Over(); {
		if p.Active && offset == kafka.NoOffset {
			offset = p.Offset
		}
		if p.Active && (!canLoseMetadata(p) || p.Reason != "" || p.Written >= offset) {
			break
		}
		if !clock.Sleep(ctx, 200*time.Millisecond) {
			cause := "dual write is behind in state " + p.State + ": retry, or pass --allow only-in-log"
			if !p.Active {
				cause = "no controller is active at the given addresses: specify all controllers, and check that a majority is running"
			}
			return nil, exit.UnhealthyError("cannot check what a rollback would lose, because " + cause)
		}
		if latest, _, err := migrate.Progress(ctx, controllers); err == nil { // Requests fail during an election.
			p = latest
		}
	}
	return p, nil
}

// maxDualWriteWait allows for an election and the reconciliation of a large cluster.
const maxDualWriteWait = 30 * time.Second

// canLoseMetadata reports whether the log has accepted changes, and no rollback has started yet.
func canLoseMetadata(p *migrating.Progress) bool {
	return p.Log == migrating.LogName(driver.Migration) && p.State != driver.RollingBack.String()
}

// checkRollbackLosses returns an error if a rollback needs the operator's consent.
func checkRollbackLosses(p *migrating.Progress) error {
	switch {
	case !canLoseMetadata(p):
	case p.Reason != "":
		return exit.UnhealthyError("dual write has stopped, so a rollback can lose later changes: list them with kvorum migrate verify, and then pass " +
			"--allow only-in-log. To repeat an interrupted rollback, only pass the flag")
	case len(p.OnlyInLog) > 0:
		return exit.UnhealthyError("a rollback would lose metadata that exists only in the metadata log: resolve the items that kvorum migrate status lists, " +
			"or pass --allow only-in-log")
	}
	return nil
}
