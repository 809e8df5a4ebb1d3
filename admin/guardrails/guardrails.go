// Package guardrails extends package admin with the management of guardrails. Unlike admin, this package can change in any release.
//
// An error matches errors.ErrUnsupported if the controllers run Apache Kafka or a release without guardrails.
package guardrails

import (
	"context"

	"kvorum/admin"
	"kvorum/admin/declared"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/guardrails"
	"kvorum/admin/internal/reconcile"
	"kvorum/admin/internal/topics"
	"kvorum/metadatalog/guardrail"
)

// Describe returns the rules that a query selects and, if the query has Check, their existing violations.
func Describe(ctx context.Context, c *admin.Cluster, q guardrail.Query) (*guardrail.Description, error) {
	return guardrails.Describe(ctx, conn.Of(c), q)
}

// Set creates a rule, or replaces the rule with the same name. If dryRun is set, it only validates the change.
func Set(ctx context.Context, c *admin.Cluster, r guardrail.Rule, dryRun bool) error {
	return guardrails.Alter(ctx, conn.Of(c), guardrail.Change{Set: &r, ValidateOnly: dryRun})
}

// Delete deletes a rule. If dryRun is set, it only validates the change.
func Delete(ctx context.Context, c *admin.Cluster, name string, dryRun bool) error {
	return guardrails.Alter(ctx, conn.Of(c), guardrail.Change{Delete: name, ValidateOnly: dryRun})
}

// SetOwner makes a principal the owner of topics. If dryRun is set, it only validates the change.
func SetOwner(ctx context.Context, c *admin.Cluster, owner string, names []string, dryRun bool) error {
	return guardrails.SetOwner(ctx, conn.Of(c), owner, names, dryRun)
}

// NewTopicViolations returns a message for each new topic of a plan that violates one of its new guardrails in enforce mode. The plan creates such a
// topic.
func NewTopicViolations(ctx context.Context, c *admin.Cluster, p *declared.Plan) ([]string, error) {
	return reconcile.NewTopicViolations(ctx, conn.Of(c), p)
}

// CheckDeletion returns an error for each topic that guardrails prevent this principal from deleting. It finds none if the bootstrap broker does not
// support guardrails.
func CheckDeletion(ctx context.Context, c *admin.Cluster, names []string) admin.Failures {
	return topics.CheckDeletion(ctx, conn.Of(c), names)
}
