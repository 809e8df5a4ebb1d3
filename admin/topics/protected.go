package topics

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kerr"

	"kvorum/admin/failure"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawguardrails"
)

// PolicyFailures converts the messages with which guardrails reject an action, by topic, to errors that match kafka.PolicyViolation.
//
// Unstable: PolicyFailures is exported only for kvorum's own packages.
func PolicyFailures(action string, messages map[string]string) failure.Failures {
	failed := failure.Failures{}
	errors.As(topicFailures(action, policyErrors(messages)), &failed)
	return failed
}

func policyErrors(messages map[string]string) map[string]error {
	byTopic := map[string]error{}
	for name, message := range messages {
		byTopic[name] = fmt.Errorf("%w: %s", kafka.PolicyViolation, message)
	}
	return byTopic
}

// explainGuardrails names the guardrail that rejected a deletion. kafka-go uses a version of DeleteTopics that has no message.
func explainGuardrails(ctx context.Context, c *conn.Cluster, byTopic map[string]error) {
	unexplained := func() (names []string) {
		for name, err := range byTopic {
			if code, bare := err.(kafka.Error); bare && code == kafka.PolicyViolation {
				names = append(names, name)
			}
		}
		return names
	}
	maps.Copy(byTopic, policyErrors(rawguardrails.Protected(ctx, c, unexplained())))
	names := unexplained()
	if len(names) == 0 {
		return
	}
	// Apache Kafka brokers do not serve the query, so the deletion is repeated at a version that has a message. That is only the fallback, because the
	// controller counts the violation again.
	ctx, cancel := c.Within(ctx)
	defer cancel()
	results, _ := c.Admin.DeleteTopics(ctx, names...) // A topic without a result keeps its first error.
	for name, r := range results {
		if r.Err == nil {
			byTopic[name] = nil // The policy has changed in the meantime.
		} else if errors.Is(r.Err, kerr.PolicyViolation) && r.ErrMessage != "" {
			byTopic[name] = fmt.Errorf("%w: %s", kafka.PolicyViolation, r.ErrMessage)
		}
	}
}
