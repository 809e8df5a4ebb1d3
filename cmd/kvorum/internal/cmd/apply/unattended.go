package apply

import (
	"context"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/declared"
	"kvorum/admin/reconcile"
	"kvorum/cmd/kvorum/internal/output"
)

// Unattended checks and applies a plan as `kvorum apply --yes` does, for a command that makes its own plan and retries.
type Unattended struct {
	// Password returns the password for a user that the plan creates or changes.
	Password reconcile.Passwords
	DryRun   bool
	Out      output.Printer
}

// Run prints the plan only if the cluster would accept it, so that retries do not repeat the plan.
func (u *Unattended) Run(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, want *declared.Desired, plan *declared.Plan) error {
	d := applyOptions{out: u.Out, executor: reconcile.Applier{Cluster: c, Plan: plan, Password: u.Password}}
	if err := d.executor.Check(ctx); err != nil {
		return withFilePositions(plan, err)
	}
	if err := d.print(ctx, cmd, c, plan); err != nil || plan.Empty() || u.DryRun {
		return err
	}
	return d.apply(ctx, cmd, c, want)
}
