package admin

import (
	"context"

	"kvorum/admin/declared"
	"kvorum/admin/reconcile"
)

// Declare plans the changes that bring the cluster to the declared state. See [reconcile.Plan].
func (c *Cluster) Declare(ctx context.Context, want *declared.Desired, prune bool) (*declared.Plan, error) {
	return reconcile.Plan(ctx, c, want, prune)
}

// DeclaredState returns the current state of the resources that can be declared. See [reconcile.State].
func (c *Cluster) DeclaredState(ctx context.Context, needs declared.Needs) (*declared.State, error) {
	return reconcile.State(ctx, c, needs)
}

// DeclaredACL converts an ACL from a plan. See [reconcile.DeclaredACL].
func DeclaredACL(a declared.ACL) ACL { return reconcile.DeclaredACL(a) }

// DeclaredMoves returns the reassignments that give topics the replication factor or the replica assignment in a plan. See [reconcile.Moves].
func (c *Cluster) DeclaredMoves(ctx context.Context, p *declared.Plan) ([]Move, error) {
	return reconcile.Moves(ctx, c, p)
}

// Declaring applies a plan from Cluster.Declare. Call Check, then Apply.
type Declaring struct {
	Cluster *Cluster
	Plan    *declared.Plan
	// Password returns the password for a user that the plan creates or changes.
	Password func(declared.UserChange) (string, error)
	// Done is called with the outcome of each change.
	Done func(action declared.Action, name string, err error)

	applier reconcile.Applier // holds the passwords between Check and Apply
}

func (d *Declaring) internal() *reconcile.Applier {
	a := &d.applier
	a.Cluster, a.Plan, a.Password, a.Done = d.Cluster, d.Plan, d.Password, d.Done
	return a
}

// Check validates the changes that the cluster can validate without applying them, and reads the passwords. The error is Failures, keyed by the name
// of the topic, quota, user or guardrail.
func (d *Declaring) Check(ctx context.Context) error { return d.internal().Check(ctx) }

// Apply makes all changes of a checked plan except reassignments. It creates ACLs before topics, so that a new topic is never unprotected, and it
// deletes last. A failed change does not stop the others; planning again from the same files finds the remaining changes.
func (d *Declaring) Apply(ctx context.Context) error { return d.internal().Apply(ctx) }
