package topics

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/segmentio/kafka-go"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/failure"
	"kvorum/admin/internal/guardrails"
)

// CheckDeletion returns, for each topic that a guardrail protects from this principal, the error that Delete would return.
func CheckDeletion(ctx context.Context, c *conn.Cluster, names []string) failure.Failures {
	failed := failure.Failures{}
	errors.As(topicFailures("delete", protectedTopics(ctx, c, names)), &failed)
	return failed
}

func protectedTopics(ctx context.Context, c *conn.Cluster, names []string) map[string]error {
	byTopic := map[string]error{}
	for name, message := range guardrails.Protected(ctx, c, names) {
		byTopic[name] = fmt.Errorf("%w: %s", kafka.PolicyViolation, message)
	}
	return byTopic
}

// explainGuardrails names the guardrail that rejected a deletion. kafka-go uses a version of DeleteTopics that has no message.
func explainGuardrails(ctx context.Context, c *conn.Cluster, byTopic map[string]error) {
	var rejected []string
	for name, err := range byTopic {
		if errors.Is(err, kafka.PolicyViolation) {
			rejected = append(rejected, name)
		}
	}
	maps.Copy(byTopic, protectedTopics(ctx, c, rejected))
}
