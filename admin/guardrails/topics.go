package guardrails

import (
	"context"
	"maps"
	"slices"

	"kvorum/admin/connection"
	"kvorum/admin/declared"
	"kvorum/admin/failure"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawguardrails"
	"kvorum/admin/topics"
)

// NewTopicViolations returns a message for each new topic of a plan that violates one of its new guardrails in enforce mode.
// Applying the plan still creates such a topic.
func NewTopicViolations(ctx context.Context, c connection.Cluster, p *declared.Plan) (messages []string, _ error) {
	created := rawguardrails.PlannedTopics(p, func(t declared.TopicChange) bool { return t.Action == declared.Create })
	for _, g := range p.Guardrails {
		if g.Action != declared.Create {
			continue
		}
		rejected, err := Preview(ctx, c, g.To, created)
		if err != nil {
			return nil, err
		}
		for _, topic := range slices.Sorted(maps.Keys(rejected)) {
			messages = append(messages, rejected[topic])
		}
	}
	return messages, nil
}

// CheckDeletion returns, for each topic that a guardrail protects from your principal, the error that [topics.Delete] would return. It finds none if the
// bootstrap broker does not support guardrails.
func CheckDeletion(ctx context.Context, c connection.Cluster, names []string) failure.Failures {
	return topics.PolicyFailures("delete", rawguardrails.Protected(ctx, conn.Of(c), names))
}
