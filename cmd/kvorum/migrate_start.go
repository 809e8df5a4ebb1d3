package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/migration/driver"
	migrating "kvorum/migration/progress"
	"kvorum/protocol"
)

func migrateStart() *cobra.Command {
	f := migrateFlags{Migration: admin.Migration{Timeout: 10 * time.Second}}
	var allow []string
	cmd := migrateAlter("start", "Begin a migration that waits for this command",
		"Start is for controllers with kvorum.migration.start=command: they claim ZooKeeper when\n"+
			"it is called, and not with the last broker that registers. It makes preflight's checks\n"+
			"first, and exits with 2 if one fails that --allow does not name. It returns when ZooKeeper is\n"+
			"copied and both are written; kvorum migrate rollback goes back from there.",
		protocol.StartMigration, startDoes, func(cmd *cobra.Command, p *migrating.Progress, w ways, _ bool) (err error) {
			if !notBegun(p) {
				return nil
			}
			f.ControllerAccess = &w.controllers
			if f.Security, err = w.brokers(); err != nil {
				return err
			}
			if f.ZooKeeper == "" {
				f.ZooKeeper = p.ZooKeeper
			}
			return f.passes(cmd, allow)
		})
	cmd.Flags().StringVar(&f.ZooKeeper, "zookeeper", "", "the brokers' zookeeper.connect (default: what the controllers have)")
	f.addConnection(cmd)
	cmd.Flags().StringVar(&f.secretFile, "password-encoder-secret-file", "", "file with the brokers' password.encoder.secret, if they have one")
	f.addBrokers(cmd)
	cmd.Flags().StringSliceVar(&allow, "allow", nil, "names of checks to pass over, separated by commas")
	return cmd
}

// notBegun reports whether ZooKeeper is not claimed yet.
func notBegun(p *migrating.Progress) bool {
	switch p.State {
	case driver.WaitForQuorum.String(), driver.WaitForBrokers.String(), driver.WaitForStart.String():
		return true
	}
	return false
}

func startDoes(p *migrating.Progress) string {
	switch {
	case p.State == driver.WaitForStart.String():
		return "Start claims ZooKeeper and copies it into the metadata log: from then on these controllers lead the cluster, and write ZooKeeper, too."
	case notBegun(p):
		return fmt.Sprintf("Start is refused until all have registered; still missing: controllers %s, brokers %s.",
			migrating.List(p.AwaitedControllers), migrating.List(p.AwaitedBrokers))
	}
	return "It has begun: start does nothing but wait until ZooKeeper is copied."
}

// passes makes preflight's checks, and prints what they found.
func (f *migrateFlags) passes(cmd *cobra.Command, allow []string) error {
	if err := f.load(cmd); err != nil {
		return err
	}
	plan, err := f.read(cmd)
	if err != nil {
		return err
	}
	printFindings(cmd.OutOrStdout(), plan.Findings)
	if stops := plan.Stops(false, allow); len(stops) > 0 {
		return unhealthyError(fmt.Sprintf("%d findings stop the migration: %s", len(stops), strings.Join(checkNames(stops), ", ")))
	}
	return nil
}
