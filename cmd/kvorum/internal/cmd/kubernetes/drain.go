package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/balancing"
	"kvorum/admin/cluster"
	"kvorum/admin/reassign"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

const (
	// cordonDelay covers two heartbeats at the default interval. The controller learns of a cordon from the broker's next heartbeat, and can place
	// replicas on the broker until then.
	cordonDelay = 4 * time.Second
	// cleanupTimeout and releaseTimeout together fit in the default termination grace period of a pod.
	cleanupTimeout = 20 * time.Second
	releaseTimeout = 5 * time.Second
)

// scaleFlags holds the flags that `drain` and `finish-scaling` share.
type scaleFlags struct {
	brokers     connect.BrokerFlags
	statefulSet string
	replicas    int32
	maxWait     time.Duration
	dryRun      bool
	out         output.Printer
}

func (f *scaleFlags) add(cmd *cobra.Command) {
	f.brokers.Add(cmd)
	cmd.Flags().StringVar(&f.statefulSet, "statefulset", "", "name of the brokers' StatefulSet")
	cmd.Flags().Int32Var(&f.replicas, "replicas", 0, "number of brokers after scaling")
	cmd.Flags().DurationVar(&f.maxWait, "max-wait", time.Hour, "maximum time for the whole operation")
	cli.Must(cmd.MarkFlagRequired("statefulset"))
	cli.Must(cmd.MarkFlagRequired("replicas"))
	cli.AddDryRun(cmd, &f.dryRun)
	f.out.Add(cmd)
}

func (f *scaleFlags) check() error {
	if f.replicas < 1 {
		return exit.UsageError(fmt.Sprintf("invalid --replicas %d: must be at least 1", f.replicas))
	}
	return nil
}

// drainFlags holds the flags of `kvorum kubernetes drain`.
type drainFlags struct {
	scaleFlags
	api      api
	selector map[string]string
	throttle cli.ByteRate
}

// drained describes a broker that a scale-down removes.
type drained struct {
	Broker int32 `json:"broker"`
	// Replicas is the number of partition replicas that the broker had before the drain.
	Replicas int `json:"replicas"`
}

func drainCommand() *cobra.Command {
	var f drainFlags
	cmd := &cobra.Command{
		Use: "drain", Short: "Move all replicas off the brokers that a scale-down removes", Args: cobra.NoArgs,
		Long: "Cordon the brokers that scaling a StatefulSet down to --replicas removes, and reassign their\n" +
			"replicas. The command succeeds only when those brokers have no replicas. It does not scale the\n" +
			"StatefulSet. If no broker is removed, it does not connect to the cluster.\n\n" +
			"The command fails without changes if a topic's replication factor exceeds the remaining brokers.\n" +
			"If it times out or is interrupted, it removes the cordon and the reassignments continue. Run it\n" +
			"again to resume.",
		Example: "  kvorum kubernetes drain --statefulset kvorum-broker --replicas 3 --dry-run\n" +
			"  kvorum kubernetes drain --statefulset kvorum-broker --replicas 3 --throttle 50MB",
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	f.add(cmd)
	f.api.addFlag(cmd)
	cmd.Flags().StringToStringVar(&f.selector, "selector", nil, "fail unless the StatefulSet selects these `LABELS`, as KEY=VALUE,...")
	cmd.Flags().Var(&f.throttle, "throttle", "bytes per second per broker, such as 50MB (default: no limit)")
	cmd.Flags().Bool("safe-stop", false, "no effect") // The chart of release 0.10.0 passes it.
	cli.Must(cmd.Flags().MarkHidden("safe-stop"))
	return cmd
}

func (f *drainFlags) run(cmd *cobra.Command) error {
	if err := f.check(); err != nil {
		return err
	}
	ctx, cancel := withMaxWait(cmd.Context(), f.maxWait)
	defer cancel()
	var leaving []int32
	err := retry(ctx, cmd, func() error {
		set, err := f.api.statefulSet(ctx, f.statefulSet)
		switch {
		case errors.Is(err, errNotFound): // Argo CD runs upgrade hooks before the first installation too.
			return nil
		case err != nil:
			return err
		}
		leaving, err = f.leaving(&set)
		return err
	})
	if err != nil {
		return err
	}
	result := []drained{}
	if len(leaving) > 0 {
		err := f.brokers.WithCluster(cmd, func(_ context.Context, c *admin.Cluster) (err error) {
			result, err = (&drain{cluster: c, brokers: leaving, throttle: int64(f.throttle), dryRun: f.dryRun}).run(ctx, cmd)
			return err
		})
		if err != nil {
			return fmt.Errorf("cannot scale StatefulSet %s down to %s: %w", f.statefulSet, output.Count(int(f.replicas), "broker"), err)
		}
	}
	rows := [][]string{{"BROKER", "REPLICAS MOVED"}}
	if f.dryRun {
		rows[0][1] = "REPLICAS TO MOVE"
	}
	for _, d := range result {
		rows = append(rows, []string{strconv.Itoa(int(d.Broker)), strconv.Itoa(d.Replicas)})
	}
	return f.out.PrintOr(cmd, "no broker to drain", result, rows)
}

// leaving returns the IDs of the brokers that the scale-down removes from the StatefulSet.
func (f *drainFlags) leaving(set *statefulSet) (ids []int32, err error) {
	for _, label := range slices.Sorted(maps.Keys(f.selector)) {
		if found := set.Spec.Selector.MatchLabels[label]; found != f.selector[label] {
			return nil, permanentError{fmt.Errorf("cannot change %s of StatefulSet %s from %q to %q: restore the values that the cluster was installed with",
				label, f.statefulSet, found, f.selector[label])}
		}
	}
	for i := f.replicas; i < set.Spec.Replicas; i++ {
		ids = append(ids, set.Spec.Ordinals.Start+i)
	}
	return ids, nil
}

// drain moves all replicas off some brokers. Each step starts from the state of the cluster, so a drain resumes where an earlier one stopped.
type drain struct {
	cluster  *admin.Cluster
	brokers  []int32
	throttle int64
	dryRun   bool

	running  []int32   // the brokers that responded in the latest step
	cordoned time.Time // when the latest cordon was set
}

func (d *drain) run(ctx context.Context, cmd *cobra.Command) ([]drained, error) {
	before, err := d.inspect(ctx)
	if err != nil {
		return nil, err
	}
	if d.dryRun {
		_, err := d.plan(ctx, before)
		return before, err
	}
	defer d.holdBalancer(ctx, cmd)()
	if err = retry(ctx, cmd, func() error { return d.step(ctx) }); err == nil {
		return before, nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	for _, id := range d.running {
		if _, failed := uncordon(ctx, d.cluster, id, false); failed != nil {
			err = fmt.Errorf("%w; broker %d may still be cordoned: %w", err, id, failed)
		}
	}
	return nil, err
}

// holdBalancer keeps the controller's balancer from starting moves until release is called, because each step of a drain waits until no partition is
// being reassigned. After the drain, the cordon keeps the brokers empty. A failure is only a warning, because the drain is slower but still correct.
func (d *drain) holdBalancer(ctx context.Context, cmd *cobra.Command) (release func()) {
	client := balancing.New(d.cluster)
	if status, _ := client.Status(ctx, 1); !balancing.Executes(status) { // The status is nil if the cluster has no balancer.
		return func() {}
	}
	var marked []int32
	for _, id := range d.running {
		if ok, err := client.MarkMaintenance(ctx, id); err != nil {
			output.Fprintf(cmd.ErrOrStderr(), "warning: the balancer may move partitions during the drain: %v\n", err)
		} else if ok {
			marked = append(marked, id)
		}
	}
	return func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
		defer cancel()
		for _, id := range marked {
			if _, err := client.ClearMaintenance(ctx, id); err != nil {
				output.Fprintf(cmd.ErrOrStderr(), "warning: %v: run `kvorum cluster maintenance stop --broker %d`\n", err, id)
			}
		}
	}
}

// step advances the drain. It returns nil if the drain is complete, and otherwise what the drain is waiting for.
func (d *drain) step(ctx context.Context) error {
	moving, err := reassign.Moves(ctx, d.cluster)
	if err != nil {
		return err
	}
	if len(moving) > 0 {
		return fmt.Errorf("%s being reassigned (see `kvorum partitions status`)", output.CountWithVerb(len(moving), "partition"))
	}
	settled := time.Since(d.cordoned) >= cordonDelay // This must hold before the replicas are counted.
	state, err := d.inspect(ctx)
	if err != nil {
		return err
	}
	moves, err := d.plan(ctx, state)
	if err != nil {
		return err
	}
	for _, id := range d.running {
		changed, err := cordon(ctx, d.cluster, id)
		if err != nil {
			return err
		}
		if changed {
			d.cordoned, settled = time.Now(), false
		}
	}
	if len(moves) > 0 {
		if _, err := reassign.Start(ctx, d.cluster, moves, 0, d.throttle); err != nil {
			return err
		}
		return fmt.Errorf("started to reassign %s", output.PartitionCount(len(moves)))
	}
	if !settled || len(occupied(state)) > 0 {
		return fmt.Errorf("checking that broker %s stays empty", output.IDs(d.brokers))
	}
	return reassign.Unthrottle(ctx, d.cluster, nil)
}

// inspect counts the replicas of the brokers, and notes which of them are running.
func (d *drain) inspect(ctx context.Context) ([]drained, error) {
	info, err := cluster.Describe(ctx, d.cluster)
	if err != nil {
		return nil, err
	}
	state := []drained{}
	d.running = nil
	for _, b := range info.Brokers {
		if !slices.Contains(d.brokers, b.ID) {
			continue
		}
		state = append(state, drained{Broker: b.ID, Replicas: b.Replicas})
		if b.Answers() {
			d.running = append(d.running, b.ID)
		}
	}
	return state, nil
}

// occupied returns the IDs of the brokers that have replicas.
func occupied(state []drained) (ids []int32) {
	for _, b := range state {
		if b.Replicas > 0 {
			ids = append(ids, b.Broker)
		}
	}
	return ids
}

// plan returns the reassignments that empty the brokers.
func (d *drain) plan(ctx context.Context, state []drained) ([]reassign.Move, error) {
	if len(occupied(state)) == 0 {
		return nil, nil
	}
	var ids []int32
	for _, b := range state { // An empty broker that leaves must neither receive replicas nor be awaited.
		ids = append(ids, b.Broker)
	}
	plan, err := reassign.PlanBalance(ctx, d.cluster, reassign.Balance{Without: ids})
	if errors.As(err, new(*reassign.TooFewBrokersError)) {
		return nil, permanentError{err}
	} else if err != nil {
		return nil, err
	}
	return reassign.PlanMoves(ctx, d.cluster, plan.Wanted)
}
