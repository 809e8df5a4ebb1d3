package main

import (
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/internal/clock"
	"kvorum/migration/driver"
	migrating "kvorum/migration/progress"
	"kvorum/protocol"
)

func migrateStatus() *cobra.Command {
	var from controllerFlags
	var out output
	var watch bool
	cmd := &cobra.Command{
		Use: "status", Short: "Show where a migration stands, what is awaited, and whose turn it is", Args: cobra.NoArgs,
		Long: "Status asks the controllers. It exits with 2 if the migration has stopped, or if no\n" +
			"active controller can be reached. With --watch it shows each change until the\nmigration is over or it is interrupted.",
		Example: "  kvorum migrate status --bootstrap-controller c1:9093,c2:9093,c3:9093\n" +
			"  kvorum migrate status --watch\n  kvorum migrate status -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			w, err := from.waysFor(cmd, protocol.KeyDescribeMigration, "")
			if err != nil {
				return err
			}
			if watch {
				return watchMigration(cmd, w.controllers, &out)
			}
			p, _, err := w.controllers.MigrationProgress(cmd.Context())
			if err != nil {
				return unhealthy(err)
			}
			if err := printProgress(cmd, &out, p); err != nil {
				return err
			}
			return healthyProgress(p)
		},
	}
	from.add(cmd, 5*time.Second)
	cmd.Flags().BoolVar(&watch, "watch", false, "keep running and show each change")
	out.add(cmd)
	return cmd
}

// healthyProgress is the exit code of a status.
func healthyProgress(p *migrating.Progress) error {
	switch {
	case p.Reason != "":
		return unhealthyError("the migration has stopped: " + p.Reason)
	case !p.Active:
		return unhealthyError(fmt.Sprintf("controller %d is not the active one, and no other can be reached", p.Node))
	}
	return nil
}

// watchPause is between two questions.
const watchPause = time.Second

// watch shows each status that differs from the last. An answer that fails is shown
// and asked for again: controllers come and go in a migration.
func watchMigration(cmd *cobra.Command, controllers admin.Access, out *output) error {
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt)
	defer stop()
	last := ""
	for {
		p, _, err := controllers.MigrationProgress(ctx)
		now := ""
		if err != nil {
			now = explained(err)
		} else {
			now = fmt.Sprint(p.State, p.Reason, p.Error, p.AwaitedControllers, p.AwaitedBrokers, p.ZooKeeperMode, p.KRaftMode, p.Lag > 0, p.Node)
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case now == last:
		case err != nil:
			fmt.Fprintln(cmd.ErrOrStderr(), now)
		default:
			if out.table() {
				fmt.Fprintf(cmd.OutOrStdout(), "--- %s\n", time.Now().Format(time.TimeOnly))
			}
			if err := printProgress(cmd, out, p); err != nil {
				return err
			}
		}
		last = now
		if err == nil && p.Over() {
			return nil
		}
		if !clock.Rest(ctx, watchPause) {
			return nil
		}
	}
}

func printProgress(cmd *cobra.Command, out *output, p *migrating.Progress) error {
	if !out.table() {
		return out.print(cmd, p, nil)
	}
	rows := [][]string{
		{"CONTROLLER", strconv.Itoa(int(p.Node))},
		{"STATE", p.State}, {"METADATA LOG", fmt.Sprintf("%s, offset %d", p.Log, p.Offset)},
		{"IN ZOOKEEPER", offsetText(p.Written)}, {"LAG", strconv.FormatInt(p.Lag, 10)},
		{"BROKERS IN ZOOKEEPER MODE", migrating.List(p.ZooKeeperMode)}, {"BROKERS IN KRAFT MODE", migrating.List(p.KRaftMode)},
	}
	if p.Action != "" {
		doing := p.Action
		if p.NodesRead > 0 {
			doing = fmt.Sprintf("%s, %d nodes of ZooKeeper read", p.Action, p.NodesRead)
		}
		rows = append(rows, []string{"DOING", doing})
	}
	for _, row := range [][]string{{"REASON", p.Reason}, {"LAST ERROR", p.Error}} {
		if row[1] != "" {
			rows = append(rows, row)
		}
	}
	rows = append(rows, []string{"WHOSE TURN", p.Next()})
	if err := out.print(cmd, p, rows); err != nil || len(p.Told) == 0 {
		return err
	}
	told := [][]string{{"BROKER", "ADDRESS", "TOLD UP TO", "LAG", "ERROR"}}
	for _, b := range p.Told {
		told = append(told, []string{strconv.Itoa(int(b.Broker)), b.Address, offsetText(b.Offset), strconv.FormatInt(b.Lag, 10), orDash(b.Error)})
	}
	fmt.Fprintln(cmd.OutOrStdout())
	return out.print(cmd, p, told)
}

// migrateAlter is a command that changes something; it says what before it does it.
// first, if not nil, is done between the two; it changes nothing unless execute says so.
func migrateAlter(use, short, long string, action protocol.MigrationAction, does func(*migrating.Progress) string,
	first func(cmd *cobra.Command, p *migrating.Progress, w ways, execute bool) error) *cobra.Command {
	var from controllerFlags
	var execute bool
	cmd := &cobra.Command{
		Use: use, Short: short, Args: cobra.NoArgs, Long: long + "\n\nWithout --execute it says what it would do, and changes nothing.",
		Example: fmt.Sprintf("  kvorum migrate %s\n  kvorum migrate %s --execute", use, use),
		RunE: func(cmd *cobra.Command, _ []string) error {
			w, err := from.waysFor(cmd, protocol.KeyAlterMigration, "")
			if err != nil {
				return err
			}
			p, _, err := w.controllers.MigrationProgress(cmd.Context())
			if err != nil {
				return unhealthy(err)
			}
			fmt.Fprintf(cmd.OutOrStdout(), "The migration is in state %s, brokers in ZooKeeper mode: %s, in KRaft mode: %s.\n%s\n",
				p.State, migrating.List(p.ZooKeeperMode), migrating.List(p.KRaftMode), does(p))
			if first != nil {
				if err := first(cmd, p, w, execute); err != nil {
					return err
				}
			}
			if !execute {
				fmt.Fprintln(cmd.OutOrStdout(), "Nothing was changed: --execute does it.")
				return nil
			}
			began := time.Now()
			if err := w.controllers.AlterMigration(cmd.Context(), action); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Done in %v.\n", time.Since(began).Round(time.Millisecond))
			if p, _, err := w.controllers.MigrationProgress(cmd.Context()); err == nil {
				fmt.Fprintf(cmd.OutOrStdout(), "The turn is %s.\n", p.Next())
			}
			return nil
		},
	}
	from.addAddresses(cmd, time.Minute)
	cmd.Flags().BoolVar(&execute, "execute", false, "do it")
	return cmd
}

func migrateFinalize() *cobra.Command {
	f := migrateFlags{Migration: admin.Migration{Timeout: 10 * time.Second}}
	var file string
	var without bool
	cmd := migrateAlter("finalize", "End a migration: ZooKeeper is no longer written",
		"Finalize ends the migration when all brokers are in KRaft mode and ZooKeeper holds\n"+
			"everything. After that the only way back is kvorum migrate restore, with everything stopped.\n"+
			"It first keeps what ZooKeeper holds in a new file (--export), as kvorum migrate export does.",
		protocol.FinalizeMigration, func(p *migrating.Progress) string {
			return "Finalize commits POST_MIGRATION: " +
				"from then on nothing is written to ZooKeeper, and the only way back is kvorum migrate restore, with everything stopped."
		}, func(cmd *cobra.Command, p *migrating.Progress, w ways, execute bool) error {
			if !execute || without || p.State == driver.KRaft.String() {
				return nil
			}
			f.Security = w.controllers.Security
			return f.keep(cmd, p, file)
		})
	cmd.Flags().StringVar(&f.ZooKeeper, "zookeeper", "", "the brokers' zookeeper.connect (default: what the controllers have)")
	f.addConnection(cmd)
	cmd.Flags().StringVar(&file, "export", "", "file to keep what ZooKeeper holds in; it must not exist (default: zookeeper-CLUSTER-OFFSET.jsonl, here)")
	cmd.Flags().BoolVar(&without, "without-export", false, "keep nothing")
	cmd.MarkFlagsMutuallyExclusive("export", "without-export")
	return cmd
}

// keep exports ZooKeeper before the migration is finalized.
func (f *migrateFlags) keep(cmd *cobra.Command, p *migrating.Progress, file string) error {
	if len(p.ZooKeeperMode) > 0 || p.State != driver.DualWrite.String() {
		return nil // the controllers refuse, and say why
	}
	if f.ZooKeeper == "" {
		f.ZooKeeper = p.ZooKeeper
	}
	if file == "" {
		file = fmt.Sprintf("zookeeper-%s-%d.jsonl", p.ClusterID, p.Written)
	}
	e, err := f.export(cmd, file)
	if err != nil {
		return fmt.Errorf("nothing was finalized, since ZooKeeper could not be kept first: %w; "+
			"--zookeeper names it otherwise, --without-export keeps nothing", err)
	}
	printExport(cmd, e)
	return nil
}

func migrateRollback() *cobra.Command {
	return migrateAlter("rollback", "Give ZooKeeper back to its brokers",
		"Rollback ends a migration that is not finalized: the metadata stands still, ZooKeeper\n"+
			"gets what it lacks, and /controller and /migration are removed, so that a broker in\n"+
			"ZooKeeper mode becomes the controller. All brokers must be in ZooKeeper mode.",
		protocol.RollBackMigration, func(p *migrating.Progress) string {
			if len(p.KRaftMode) > 0 {
				return fmt.Sprintf("Rollback is refused as long as the brokers %s are in KRaft mode: restart them in ZooKeeper mode first.",
					migrating.List(p.KRaftMode))
			}
			if p.Reason != "" {
				return "It has stopped: " + p.Reason + ".\nRollback takes ZooKeeper from another KRaft controller that has claimed it: " +
					"end that one first. If a broker is the controller already, what ZooKeeper holds is the brokers' and stays; " +
					"what these controllers changed since is not written there."
			}
			return "Rollback stops the metadata log, writes to ZooKeeper what it lacks, raises /controller_epoch above every epoch in use, " +
				"and removes /migration and /controller. Topics cannot be changed until a broker is the controller again."
		}, nil)
}

func migrateResume() *cobra.Command {
	return migrateAlter("resume", "Let a migration that has stopped try again",
		"Resume continues a migration in state STOPPED, once you have mended what its reason names.",
		protocol.ResumeMigration, func(p *migrating.Progress) string {
			if p.Reason == "" {
				return "It has not stopped: resume does nothing."
			}
			return "It has stopped: " + p.Reason
		}, nil)
}
