package partitions

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/balancing"
	"kvorum/admin/reassign"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/output"
)

// moveFlags holds the flags of the commands that reassign partitions.
type moveFlags struct {
	throttle      cli.ByteRate
	maxConcurrent int
	plan          string
	noWait        bool
	dryRun        bool
	out           output.Printer
}

func (f *moveFlags) add(cmd *cobra.Command) {
	cmd.Flags().Var(&f.throttle, "throttle",
		"replication throttle for the reassignments, in bytes per second per broker, such as 50MB or 50MiB (default: no limit)")
	cmd.Flags().IntVar(&f.maxConcurrent, "at-once", 0, "maximum number of concurrent partition reassignments (default: unlimited)")
	cmd.Flags().StringVar(&f.plan, "write-plan", "",
		"write the plan to this new file and the rollback plan to the same name plus .back, in kafka-reassign-partitions format")
	cmd.Flags().BoolVar(&f.noWait, "no-wait", false, "return when the reassignments have started; \"partitions wait\" waits for them and removes the throttle")
	cmd.MarkFlagsMutuallyExclusive("at-once", "no-wait")
	cli.AddDryRun(cmd, &f.dryRun)
	f.out.Add(cmd)
}

// move prints the plan, executes it and waits for it to complete.
func (f *moveFlags) move(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, wanted map[string]map[int32][]int32) error {
	probe := balancing.Probe(ctx, c)
	defer probe()
	moves, err := reassign.PlanMoves(ctx, c, wanted)
	if err != nil {
		return err
	}
	if f.plan != "" && len(moves) > 0 {
		if err := WritePlans(f.plan, moves); err != nil {
			return err
		}
	}
	if err := f.show(cmd, moves); err != nil || len(moves) == 0 {
		return err
	}
	if warnOfAutoMode(cmd, probe()); f.dryRun {
		return nil
	}
	later, err := reassign.Start(ctx, c, moves, f.maxConcurrent, int64(f.throttle))
	if err != nil {
		if ctx.Err() != nil {
			err = errors.New("interrupted while starting the reassignments: `kvorum partitions status` shows those that started, and `cancel` reverts them")
		}
		return err
	}
	if !f.noWait {
		w := Waiter{Cluster: c, Moves: moves, Pending: later, MaxConcurrent: f.maxConcurrent, Topics: TopicsOf(moves)}
		return w.Wait(ctx, cmd, f.out.IsTable())
	}
	if f.out.IsTable() {
		output.Fprintf(cmd.OutOrStdout(),
			"\nreassignments started: `kvorum partitions wait` waits for them and removes the throttle, and `status` shows their progress\n")
	}
	return nil
}

// show prints the plan, and points out reduced replication factors and replaced reassignments.
func (f *moveFlags) show(cmd *cobra.Command, moves []reassign.Move) error {
	rows := [][]string{{"PARTITION", "FROM", "TO", "SIZE PER NEW REPLICA"}}
	var fewer, replaced []string
	for _, m := range moves {
		name, size := output.PartitionName(m.Topic, m.Partition), "-"
		if len(m.New()) > 0 {
			size = output.Bytes(m.Bytes)
		}
		rows = append(rows, []string{name, output.IDs(m.From), output.IDs(m.To), size})
		if len(m.To) < len(m.From) {
			fewer = append(fewer, name)
		}
		if len(m.Replaces) > 0 {
			replaced = append(replaced, name)
		}
	}
	if err := f.out.PrintOr(cmd, "nothing to reassign", moves, rows); err != nil || !f.out.IsTable() {
		return err
	}
	if len(fewer) > 0 {
		output.Fprintf(cmd.OutOrStdout(), "\n%s with a lower replication factor than now: %s\n", output.PartitionCount(len(fewer)), output.AbbreviateList(fewer))
	}
	if len(replaced) > 0 {
		output.Fprintf(cmd.OutOrStdout(), "\n%s with a reassignment in progress, which this plan replaces: %s\n", output.PartitionCount(len(replaced)),
			output.AbbreviateList(replaced))
	}
	return nil
}

// WritePlans writes the plan and the rollback plan. It never overwrites a file, because a rollback plan generated after the reassignment would no
// longer lead back to the original assignment.
func WritePlans(path string, moves []reassign.Move) error {
	for _, name := range []string{path + ".back", path} {
		if _, err := os.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("no plan written and no reassignment started: %s already exists: choose another file with --write-plan", name)
		}
	}
	for _, name := range []string{path + ".back", path} { // rollback plan first, so that no plan exists without one
		back := name != path
		text, err := json.MarshalIndent(reassign.ReassignmentOf(moves, back), "", "  ")
		if err != nil {
			return err
		}
		if err := os.WriteFile(name, append(text, '\n'), 0o644); err != nil {
			return fmt.Errorf("write the plan: %w", err)
		}
	}
	return nil
}

// TopicsOf returns the distinct topics of the reassignments, sorted by name.
func TopicsOf(moves []reassign.Move) []string {
	var topics []string
	for _, m := range moves {
		topics = append(topics, m.Topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}
