package migrate

import (
	"cmp"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin/migrate"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/migration/driver"
	migrating "kvorum/migration/progress"
	"kvorum/protocol"
)

func startCommand() *cobra.Command {
	f := migrateFlags{Migration: migrate.Migration{Timeout: 10 * time.Second}}
	var allow []string
	cmd := migrateAlter("start", "Start a migration that is configured for a manual start",
		"Start the migration on controllers that have kvorum.migration.start=command. These controllers claim\n"+
			"ZooKeeper when you run this command, instead of when the last broker registers.\n\n"+
			"The command first runs the preflight checks, and exits with status 2 if a check that is not listed\n"+
			"in --allow fails. It returns when the metadata has been copied from ZooKeeper and dual write has\n"+
			"started. To go back from there, use `kvorum migrate rollback`.",
		protocol.StartMigration, describeStart, func(cmd *cobra.Command, p *migrating.Progress, w connect.Routes, _ bool) (err error) {
			copied := p.Log == migrating.LogName(driver.Migration) || p.Log == migrating.LogName(driver.PostMigration)
			if !notStarted(p) && (p.Active || copied) { // During an election, the state does not show whether the migration has started.
				return nil
			}
			f.ControllerAccess, f.Bootstrap = &w.Controllers, cmp.Or(f.Bootstrap, w.Bootstrap)
			if f.Security, err = w.BrokerSecurity(); err != nil {
				return err
			}
			if f.ZooKeeper == "" {
				f.ZooKeeper = p.ZooKeeper
			}
			return f.runPreflight(cmd, allow)
		})
	cmd.Flags().StringVar(&f.ZooKeeper, "zookeeper", "", "the brokers' zookeeper.connect (default: as configured on the controllers)")
	f.addConnection(cmd)
	cmd.Flags().StringVar(&f.secretFile, "password-encoder-secret-file", "", "file containing the brokers' password.encoder.secret, if set")
	f.addBrokers(cmd)
	cmd.Flags().StringSliceVar(&allow, "allow", nil, "comma-separated names of checks to ignore")
	return cmd
}

// notStarted reports whether the controllers have not claimed ZooKeeper yet.
func notStarted(p *migrating.Progress) bool {
	switch p.State {
	case driver.WaitForQuorum.String(), driver.WaitForBrokers.String(), driver.WaitForStart.String():
		return true
	}
	return false
}

func describeStart(p *migrating.Progress) string {
	switch {
	case p.State == driver.WaitForStart.String():
		return "Start claims ZooKeeper and copies its metadata into the metadata log. After that, these controllers manage the cluster and also write every " +
			"change to ZooKeeper."
	case p.Over() || p.State == driver.RollingBack.String():
		return "Start is rejected after a rollback or finalization."
	case notStarted(p):
		return fmt.Sprintf("Start is rejected until all nodes have registered; still missing: controllers %s, brokers %s.",
			migrating.List(p.AwaitedControllers), migrating.List(p.AwaitedBrokers))
	}
	return "The migration has already started: start only waits until the metadata has been copied from ZooKeeper."
}

// runPreflight runs the preflight checks and prints the findings.
func (f *migrateFlags) runPreflight(cmd *cobra.Command, allow []string) error {
	if err := f.load(cmd); err != nil {
		return err
	}
	plan, err := f.read(cmd)
	if err != nil {
		return err
	}
	stops := plan.Stops(false, allow)
	printPreflight(cmd, plan.Findings, stops)
	if len(stops) > 0 {
		return blockedError(stops)
	}
	return nil
}
