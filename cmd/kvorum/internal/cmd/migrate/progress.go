package migrate

import (
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/migrate"
	"kvorum/cmd/kvorum/internal/advice"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/clock"
	"kvorum/internal/printable"
	"kvorum/migration/driver"
	migrating "kvorum/migration/progress"
	"kvorum/protocol"
)

func statusCommand() *cobra.Command {
	var from connect.ControllerFlags
	var out output.Printer
	var watch bool
	cmd := &cobra.Command{
		Use: "status", Short: "Show the state of a migration and its next step", Args: cobra.NoArgs,
		Long: "Show the state of a migration from ZooKeeper, what it is waiting for, and its next step. With\n" +
			"--watch, print each change until the migration ends or the command is interrupted.\n\n" +
			"Exits with status 2 if the migration has stopped or the active controller is unreachable.",
		Example: "  kvorum migrate status --bootstrap-controller c1:9093,c2:9093,c3:9093\n" +
			"  kvorum migrate status --watch\n  kvorum migrate status -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			w, err := from.RoutesFor(cmd, protocol.KeyDescribeMigration, "")
			if err != nil {
				return err
			}
			if watch {
				return watchMigration(cmd, w.Controllers, &out)
			}
			p, _, err := migrate.Progress(cmd.Context(), w.Controllers)
			if err != nil {
				return advice.Unhealthy(err)
			}
			if err := printProgress(cmd, &out, p); err != nil {
				return err
			}
			return healthyProgress(p)
		},
	}
	from.Add(cmd, 5*time.Second)
	cmd.Flags().BoolVar(&watch, "watch", false, "keep running and print each change")
	out.Add(cmd)
	return cli.Declare(cli.ReadOnly, cmd)
}

// healthyProgress returns the error that sets the exit status of `kvorum migrate status`.
func healthyProgress(p *migrating.Progress) error {
	switch {
	case p.Reason != "":
		return exit.UnhealthyError("the migration has stopped: " + p.Reason)
	case !p.Active:
		return exit.UnhealthyError(fmt.Sprintf("controller %d is not the active controller, and no other controller is reachable", p.Node))
	}
	return nil
}

// watchInterval is the polling interval of --watch.
const watchInterval = time.Second

// watchMigration prints each status that differs from the previous one. It prints and retries failed requests, because controllers are expected to
// restart during a migration.
func watchMigration(cmd *cobra.Command, controllers admin.Access, out *output.Printer) error {
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt)
	defer stop()
	last := ""
	for {
		p, _, err := migrate.Progress(ctx, controllers)
		now := ""
		if err != nil {
			now = advice.Message(err)
		} else {
			now = fmt.Sprint(p.State, p.Reason, p.Error, p.AwaitedControllers, p.AwaitedBrokers, p.ZooKeeperMode, p.KRaftMode, p.Lag > 0, p.Node)
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case now == last:
		case err != nil:
			output.Fprintln(cmd.ErrOrStderr(), now)
		default:
			if out.IsTable() {
				output.Fprintf(cmd.OutOrStdout(), "--- %s\n", time.Now().Format(time.TimeOnly))
			}
			if err := printProgress(cmd, out, p); err != nil {
				return err
			}
		}
		last = now
		if err == nil && p.Over() {
			return nil
		}
		if !clock.Sleep(ctx, watchInterval) {
			return nil
		}
	}
}

func printProgress(cmd *cobra.Command, out *output.Printer, p *migrating.Progress) error {
	if !out.IsTable() {
		return out.Print(cmd, p, nil)
	}
	rows := [][]string{
		{"CONTROLLER", strconv.Itoa(int(p.Node))},
		{"STATE", p.State}, {"METADATA LOG", fmt.Sprintf("%s, offset %d", p.Log, p.Offset)},
		{"ZOOKEEPER OFFSET", output.Offset(p.Written)}, {"LAG", strconv.FormatInt(p.Lag, 10)},
		{"BROKERS IN ZOOKEEPER MODE", migrating.List(p.ZooKeeperMode)}, {"BROKERS IN KRAFT MODE", migrating.List(p.KRaftMode)},
	}
	if p.Action != "" {
		doing := p.Action
		if p.NodesRead > 0 {
			doing = fmt.Sprintf("%s, %d znodes read", p.Action, p.NodesRead)
		}
		rows = append(rows, []string{"CURRENT ACTION", doing})
	}
	for _, row := range [][]string{{"REASON", p.Reason}, {"LAST ERROR", p.Error}} {
		if row[1] != "" {
			rows = append(rows, row)
		}
	}
	for _, item := range p.OnlyInLog {
		rows = append(rows, []string{"ONLY IN THE LOG", item})
	}
	rows = append(rows, []string{"NEXT STEP", p.Next()})
	if err := out.Print(cmd, p, rows); err != nil || len(p.Told) == 0 {
		return err
	}
	syncRows := [][]string{{"BROKER", "ADDRESS", "SYNCED OFFSET", "LAG", "ERROR"}}
	for _, b := range p.Told {
		syncRows = append(syncRows, []string{strconv.Itoa(int(b.Broker)), b.Address, output.Offset(b.Offset), strconv.FormatInt(b.Lag, 10), output.OrDash(b.Error)})
	}
	output.Fprintln(cmd.OutOrStdout())
	return out.Print(cmd, p, syncRows)
}

// migrateAlter creates a command that changes the state of the migration. The command describes the action before performing it. If first is not nil,
// it runs between the description and the action, and must change nothing unless execute is true.
func migrateAlter(use, short, long string, action protocol.MigrationAction, does func(*migrating.Progress) string,
	first func(cmd *cobra.Command, p *migrating.Progress, w connect.Routes, execute bool) error) *cobra.Command {
	var from connect.ControllerFlags
	var mode executeFlags
	cmd := &cobra.Command{
		Use: use, Short: short, Args: cobra.NoArgs, Long: long + "\n\nWithout --execute, the command shows what it would do and changes nothing. " +
			"With --dry-run, it also exits with status 1 if the state of the migration does not allow the action.",
		Example: fmt.Sprintf("  kvorum migrate %s --dry-run\n  kvorum migrate %s --execute", use, use),
		RunE: func(cmd *cobra.Command, _ []string) error {
			w, err := from.RoutesFor(cmd, protocol.KeyAlterMigration, "")
			if err != nil {
				return err
			}
			p, _, err := migrate.Progress(cmd.Context(), w.Controllers)
			if err != nil {
				return advice.Unhealthy(err)
			}
			output.Fprintf(cmd.OutOrStdout(), "The migration is in state %s, brokers in ZooKeeper mode: %s, in KRaft mode: %s.\n%s\n",
				p.State, migrating.List(p.ZooKeeperMode), migrating.List(p.KRaftMode), output.Preformatted(does(p)))
			switch {
			case mode.dryRun:
				err = checkAction(action, p)
			case mode.execute && cli.EffectOf(cmd) == cli.Irreversible:
				err = cli.ConfirmOnTerminal(cmd, fmt.Sprintf("Continue with %s for the migration of cluster %s?", use, p.ClusterID))
			}
			if err == nil && first != nil {
				err = first(cmd, p, w, mode.execute)
			}
			if err != nil {
				return err
			}
			result := output.Result{Name: p.ClusterID, Action: use, DryRun: !mode.execute, Details: p}
			if !mode.execute {
				output.Record(cmd, result)
				output.Fprintln(cmd.OutOrStdout(), previewConclusion(action, p))
				return nil
			}
			start := time.Now()
			if err := migrate.Alter(cmd.Context(), w.Controllers, action); err != nil {
				return err
			}
			output.Fprintf(cmd.OutOrStdout(), "Done in %v.\n", time.Since(start).Round(time.Millisecond))
			result.Details = nil // The status from before the action is outdated.
			output.Record(cmd, result)
			if p, _, err := migrate.Progress(cmd.Context(), w.Controllers); err == nil {
				output.RecordDetails(cmd, p)
				output.Fprintf(cmd.OutOrStdout(), "Next step: %s.\n", p.Next())
			}
			return nil
		},
	}
	from.AddAddresses(cmd, time.Minute)
	mode.add(cmd, "perform the action instead of a dry run")
	output.AddResults(cmd)
	return cmd
}

func finalizeCommand() *cobra.Command {
	f := migrateFlags{Migration: migrate.Migration{Timeout: 10 * time.Second}}
	var file string
	var without bool
	var allow []string
	cmd := migrateAlter("finalize", "Finalize a migration and stop writing to ZooKeeper",
		"Finalize a migration and stop writing to ZooKeeper. All brokers must be in KRaft mode, and ZooKeeper\n"+
			"must be up to date. The command first backs up ZooKeeper to a new file (--export), like\n"+
			"`kvorum migrate export`.\n\n"+
			"It also compares the controllers' configs with the brokers' configs, like `kvorum migrate verify`, and\n"+
			"exits with status 2 without finalizing if a check that is not listed in --allow fails.\n\n"+
			"After this, you can return to ZooKeeper only with `kvorum migrate restore`, which requires stopping\n"+
			"the whole cluster.",
		protocol.FinalizeMigration, func(p *migrating.Progress) string {
			return "Finalize commits POST_MIGRATION and stops all writes to ZooKeeper. After that, you can return to ZooKeeper only with kvorum migrate restore, " +
				"which requires stopping the whole cluster."
		}, func(cmd *cobra.Command, p *migrating.Progress, w connect.Routes, execute bool) error {
			if p.State == driver.KRaft.String() || p.Log == migrating.LogName(driver.PostMigration) {
				return nil
			}
			if err := checkAction(protocol.FinalizeMigration, p); err != nil && !resumesDualWrite(p) {
				if execute { // The state could change before the request arrives, and the controllers would then finalize without a comparison or a backup.
					return err
				}
				return nil
			}
			if err := f.checkSettings(cmd, w, allow); err != nil || without {
				return err
			}
			if !execute {
				if _, err := os.Lstat(file); err == nil && cmd.Flags().Changed("dry-run") {
					return fmt.Errorf("the ZooKeeper backup would fail, because %s exists: choose another file with --export", file)
				}
				return nil
			}
			f.Security = w.Controllers.Security
			return f.keep(cmd, p, file)
		})
	cmd.Flags().StringVar(&f.ZooKeeper, "zookeeper", "", "the brokers' zookeeper.connect (default: as configured on the controllers)")
	f.addConnection(cmd)
	cmd.Flags().StringVar(&file, "export", "", "file for the ZooKeeper backup, which must not exist (default: ./zookeeper-CLUSTER-OFFSET.jsonl)")
	cmd.Flags().BoolVar(&without, "without-export", false, "do not back up ZooKeeper")
	cmd.Flags().StringVar(&f.Bootstrap, "bootstrap-server", "", "comma-separated brokers to query, as HOST:PORT (default: from the profile or the metadata)")
	cmd.Flags().StringSliceVar(&allow, "allow", nil, allowSettingsUsage)
	cmd.MarkFlagsMutuallyExclusive("export", "without-export")
	cli.AddYes(cmd, nil)
	return cmd
}

// resumesDualWrite reports whether only a controller failover delays finalization. The new active controller holds the request until dual write resumes.
func resumesDualWrite(p *migrating.Progress) bool {
	switch p.State {
	case driver.Stopped.String(), driver.RollingBack.String(), driver.RolledBack.String():
		return false
	}
	return p.Log == migrating.LogName(driver.Migration) && len(p.ZooKeeperMode) == 0
}

// keep exports ZooKeeper before the migration is finalized.
func (f *migrateFlags) keep(cmd *cobra.Command, p *migrating.Progress, file string) error {
	if f.ZooKeeper == "" {
		f.ZooKeeper = p.ZooKeeper
	}
	if file == "" {
		file = fmt.Sprintf("zookeeper-%s-%d.jsonl", p.ClusterID, max(0, p.Written))
	}
	e, err := f.export(cmd, file, false)
	if err != nil {
		return fmt.Errorf("migration not finalized because the ZooKeeper backup failed: %w; specify another address with --zookeeper, or skip the backup with "+
			"--without-export", err)
	}
	printExport(cmd, e)
	return nil
}

func resumeCommand() *cobra.Command {
	return migrateAlter("resume", "Resume a stopped migration",
		"Resume a migration that is in state STOPPED. First fix the problem that `kvorum migrate status`\nreports as the reason.",
		protocol.ResumeMigration, func(p *migrating.Progress) string {
			if p.Reason == "" {
				return "The migration has not stopped, so resume has no effect."
			}
			return "The migration has stopped: " + printable.Escape(p.Reason)
		}, nil)
}
