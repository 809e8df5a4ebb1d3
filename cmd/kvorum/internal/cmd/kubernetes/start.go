package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/balancing"
	"kvorum/admin/reassign"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// startFlags holds the flags of `kvorum kubernetes finish-start`.
type startFlags struct {
	api      api
	node     localNode
	identity string
	dryRun   bool
	out      output.Printer
}

// started is the result of `finish-start`.
type started struct {
	Broker int32 `json:"broker"`
	// Reordered is the number of partitions whose preferred leader the broker has become again.
	Reordered int `json:"reordered"`
}

func startCommand() *cobra.Command {
	var f startFlags
	cmd := &cobra.Command{
		Use: "finish-start", Short: "End the maintenance mode of the local broker when it has caught up", Args: cobra.NoArgs,
		Long: "End the maintenance mode of the local broker. This is the startup probe of the chart's broker\n" +
			"pods. The command exits with status 2 until the broker serves and has caught up. It does not wait\n" +
			"for other brokers.\n\n" +
			"It elects no leaders, because DNS caches may still have the pod's old address. The controller\n" +
			"returns the broker's leadership within leader.imbalance.check.interval.seconds.\n\n" +
			"With --identity, it also records that the quorum has formed, for `kvorum kubernetes await-quorum`.",
		Example: "  kvorum kubernetes finish-start --as-node --dry-run",
		RunE:    func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	f.node.addFlags(cmd)
	addIdentityFlag(cmd, &f.identity)
	f.api.addFlag(cmd)
	cli.AddDryRun(cmd, &f.dryRun)
	f.out.Add(cmd)
	return cmd
}

func (f *startFlags) run(cmd *cobra.Command) error {
	if err := f.node.load(cmd); err != nil {
		return err
	}
	h, err := f.node.health(cmd.Context())
	if err != nil {
		return err
	}
	if !h.Available {
		return exit.UnhealthyError(fmt.Sprintf("broker %d is not available yet: %s", f.node.id(), strings.Join(h.Unavailable, "; ")))
	}
	if err := f.recordQuorum(cmd); err != nil {
		return err
	}
	result := started{Broker: f.node.id()}
	err = f.node.brokers.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) (err error) {
		result.Reordered, err = f.endMaintenance(ctx, c)
		return err
	})
	if err != nil {
		return fmt.Errorf("end the maintenance mode of broker %d: %w", result.Broker, err)
	}
	return f.out.Print(cmd, result, [][]string{{"BROKER", "REORDERED"}, {strconv.Itoa(int(result.Broker)), strconv.Itoa(result.Reordered)}})
}

// recordQuorum records that the quorum has formed, which an available broker proves. A broker that cannot read the record
// still starts, so that its data does not depend on the Kubernetes API.
func (f *startFlags) recordQuorum(cmd *cobra.Command) error {
	if f.identity == "" || f.dryRun {
		return nil
	}
	formed, err := f.api.quorumFormed(cmd.Context(), f.identity)
	if err != nil {
		output.Fprintln(cmd.ErrOrStderr(), "warning: cannot record that the quorum has formed:", err)
	}
	if err != nil || formed {
		return nil
	}
	return f.api.recordQuorumFormed(cmd.Context(), f.identity)
}

// endMaintenance undoes `kvorum cluster maintenance start`, which an operator or a preStop hook may have run. It leaves the replica order of a
// broker that is not in maintenance mode unchanged. Such a broker also needs no controller, so that it can become ready during their outage.
func (f *startFlags) endMaintenance(ctx context.Context, c *admin.Cluster) (reordered int, err error) {
	m, err := reassign.PlanMaintenance(ctx, c, f.node.id(), false)
	if err != nil {
		return 0, err
	}
	client, demoted := balancing.New(c), m.Preferred == 0 && len(m.Reordered) > 0
	status, err := client.Status(ctx, 1)
	switch {
	case err != nil && demoted && !errors.Is(err, balancing.ErrUnsupported):
		return 0, err
	case err != nil || !balancing.Marked(status, m.Broker):
		return 0, nil
	case f.dryRun:
		return len(m.Reordered), nil
	}
	if err := reassign.Reorder(ctx, c, m, func(int) {}); err != nil {
		return 0, err
	}
	_, err = client.ClearMaintenance(ctx, m.Broker)
	return len(m.Reordered), err
}
