// Package guardrails manages guardrails, which are rules that the controller applies when a client creates, changes or deletes a topic. Call [Set] to
// create a rule, and [Describe] to list the rules and the topics that violate them.
//
// An error matches errors.ErrUnsupported if the controllers run Apache Kafka or a release without guardrails.
package guardrails

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"kvorum/admin/connection"
	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/rawguardrails"
	"kvorum/metadatalog/guardrail"
	"kvorum/protocol"
)

// unsupportedError matches errors.ErrUnsupported.
type unsupportedError struct{}

func (unsupportedError) Error() string {
	return "the cluster does not support guardrails: " + conn.ErrNotServed.Error()
}

func (unsupportedError) Is(target error) bool { return target == errors.ErrUnsupported }

// ErrNotListed is wrapped by the error for rules that the bootstrap broker does not serve, and that could not be read from the controller either.
var ErrNotListed = errors.New("cannot read the guardrails from the active controller")

// Describe sends a query. The error matches errors.ErrUnsupported if the cluster does not support guardrails.
func Describe(ctx context.Context, cl connection.Cluster, q guardrail.Query) (*guardrail.Description, error) {
	c := conn.Of(cl)
	if !q.Check && rawguardrails.BrokerServes(ctx, c) {
		return rawguardrails.QueryBroker(ctx, c, q)
	}
	d := new(guardrail.Description)
	switch err := queryController(ctx, c, protocol.KeyDescribeGuardrails, "", q, d); {
	case err != nil && !q.Check && !errors.Is(err, errors.ErrUnsupported):
		return nil, fmt.Errorf("%w: %w", ErrNotListed, err)
	case err != nil:
		return nil, err
	case q.Check && d.Report == nil:
		return nil, errors.New("the response has no report of guardrail violations")
	}
	return d, nil
}

// Alter applies a change to the cluster's guardrails. The active controller validates it, and stores it in the metadata log.
func Alter(ctx context.Context, c connection.Cluster, change guardrail.Change) error {
	return queryController(ctx, conn.Of(c), protocol.KeyAlterGuardrails, change.Subject(), change, nil)
}

// SetOwner makes a principal the owner of any number of topics. After an error, some of the topics may have the new owner.
func SetOwner(ctx context.Context, c connection.Cluster, owner string, topics []string, dryRun bool) error {
	for some := range slices.Chunk(topics, guardrail.MaxTopics) {
		if err := Alter(ctx, c, guardrail.Change{Owner: owner, Topics: some, ValidateOnly: dryRun}); err != nil {
			return err
		}
	}
	return nil
}

// previewBytes limits the planned changes in one request, so that a rule also fits within the size limit of a document.
const previewBytes = 200 << 10

// Preview maps each topic whose planned change a rule would reject to the error message. If candidate is nil, it applies the stored rules. Partition
// totals include the earlier changes of the same request only.
func Preview(ctx context.Context, c connection.Cluster, candidate *guardrail.Rule, changes []guardrail.Planned) (map[string]string, error) {
	rejected := map[string]string{}
	for len(changes) > 0 {
		n := 0
		for size := 0; n < min(len(changes), guardrail.MaxTopics); n++ {
			encoded, _ := json.Marshal(changes[n]) // Strings and numbers can always be encoded.
			if size += len(encoded); size > previewBytes && n > 0 {
				break
			}
		}
		var d guardrail.Description
		if err := queryController(ctx, conn.Of(c), protocol.KeyDescribeGuardrails, "", guardrail.Query{Candidate: candidate, Planned: changes[:n]}, &d); err != nil {
			return nil, fmt.Errorf("check the planned topic changes against guardrails: %w", err)
		}
		maps.Copy(rejected, d.Rejected)
		changes = changes[n:]
	}
	return rejected, nil
}

func queryController(ctx context.Context, c *conn.Cluster, key protocol.Key, subject string, document, result any) error {
	client := conn.ControllerClient{Cluster: c, Key: key}
	err := client.Query(ctx, subject, document, result)
	if errors.Is(err, conn.ErrNotServed) {
		return unsupportedError{}
	}
	return err
}

// Set creates a rule, or replaces the rule with the same name. If dryRun is set, it only validates the change.
func Set(ctx context.Context, c connection.Cluster, r guardrail.Rule, dryRun bool) error {
	return Alter(ctx, c, guardrail.Change{Set: &r, ValidateOnly: dryRun})
}

// Delete deletes a rule. If dryRun is set, it only validates the change.
func Delete(ctx context.Context, c connection.Cluster, name string, dryRun bool) error {
	return Alter(ctx, c, guardrail.Change{Delete: name, ValidateOnly: dryRun})
}
