package kubernetes

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/cmd/kvorum/internal/output"
)

// finishFlags holds the flags of `kvorum kubernetes finish-scaling`.
type finishFlags struct {
	scaleFlags
	first int32
}

// brokerAction is a change that `finish-scaling` makes to a broker.
type brokerAction struct {
	Broker int32  `json:"broker"`
	Action string `json:"action"` // "unregister" or "uncordon"
}

// finishProgress is the state of `finish-scaling` between attempts.
type finishProgress struct {
	actions []brokerAction
	// uncordoned lists the brokers that were found without a drain's cordon, or whose cordon was removed. They are not checked again. While a new broker
	// fails to start, the job keeps running, and must not undo the cordon of the drain that reverts the scale-up.
	uncordoned []int32
}

func (p *finishProgress) note(a brokerAction) {
	if !slices.Contains(p.actions, a) {
		p.actions = append(p.actions, a)
	}
}

func finishCommand() *cobra.Command {
	var f finishFlags
	cmd := &cobra.Command{
		Use: "finish-scaling", Short: "Unregister removed brokers and uncordon returning ones", Args: cobra.NoArgs,
		Long: "Update the cluster after its StatefulSet was scaled. The command waits for the removed brokers to\n" +
			"stop and unregisters them. A broker that still has replicas is never unregistered.\n\n" +
			"It then waits for the remaining brokers to run, and removes any cordon that an earlier drain left\n" +
			"on them. It does not remove cordoned.log.dirs=*.",
		Example: "  kvorum kubernetes finish-scaling --statefulset kvorum-broker --replicas 3 --dry-run",
		RunE:    func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	f.add(cmd)
	cmd.Flags().Int32Var(&f.first, "first-id", 0, "ID of the StatefulSet's first broker")
	return cmd
}

func (f *finishFlags) run(cmd *cobra.Command) error {
	if err := f.check(); err != nil {
		return err
	}
	ctx, cancel := withMaxWait(cmd.Context(), f.maxWait)
	defer cancel()
	progress := finishProgress{actions: []brokerAction{}}
	// Each attempt connects again, because the job starts together with the brokers.
	err := retry(ctx, cmd, func() error {
		return f.brokers.WithCluster(cmd, func(_ context.Context, c *admin.Cluster) error { return f.step(ctx, c, &progress) })
	})
	if err != nil {
		return err
	}
	rows := [][]string{{"BROKER", "ACTION"}}
	if f.dryRun {
		rows[0][1] = "PLANNED ACTION"
	}
	for _, a := range progress.actions {
		rows = append(rows, []string{strconv.Itoa(int(a.Broker)), a.Action})
	}
	return f.out.PrintOr(cmd, "nothing to change", progress.actions, rows)
}

// step makes the changes that are possible now, and returns what the others are waiting for. It unregisters first, because a remaining broker may
// never start.
func (f *finishFlags) step(ctx context.Context, c *admin.Cluster, p *finishProgress) error {
	brokers, err := cluster.Brokers(ctx, c)
	if err != nil {
		return err
	}
	for _, b := range brokers {
		if f.removed(&b) {
			if err := cluster.Unregister(ctx, c, b.ID, f.dryRun); err != nil {
				return err
			}
			p.note(brokerAction{b.ID, "unregister"})
		}
	}
	var down []int32
	for id := f.first; id < f.first+f.replicas; id++ {
		if slices.Contains(p.uncordoned, id) {
			continue
		}
		if !slices.ContainsFunc(brokers, func(b cluster.BrokerInfo) bool { return b.ID == id && b.State == cluster.BrokerUp }) {
			down = append(down, id)
			continue
		}
		changed, err := uncordon(ctx, c, id, f.dryRun)
		if err != nil {
			return err
		}
		if p.uncordoned = append(p.uncordoned, id); changed {
			p.note(brokerAction{id, "uncordon"})
		}
	}
	if len(down) > 0 {
		return fmt.Errorf("broker %s is not running", output.IDs(down))
	}
	return nil
}

// removed reports whether a broker ran in a pod that the StatefulSet no longer has. The host name excludes brokers that joined from elsewhere.
func (f *finishFlags) removed(b *cluster.BrokerInfo) bool {
	return b.ID >= f.first+f.replicas && strings.HasPrefix(b.Host, fmt.Sprintf("%s-%d.", f.statefulSet, b.ID))
}
