// Package guardrails sends the DescribeGuardrails and AlterGuardrails requests.
package guardrails

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/failure"
	"kvorum/internal/bounded/jsondoc"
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
func Describe(ctx context.Context, c *conn.Cluster, q guardrail.Query) (*guardrail.Description, error) {
	if !q.Check && brokerServes(ctx, c) {
		return queryBroker(ctx, c, q)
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

// Alter makes a change.
func Alter(ctx context.Context, c *conn.Cluster, change guardrail.Change) error {
	return queryController(ctx, c, protocol.KeyAlterGuardrails, change.Subject(), change, nil)
}

// SetOwner makes a principal the owner of any number of topics. After an error, some of the topics may have the new owner.
func SetOwner(ctx context.Context, c *conn.Cluster, owner string, topics []string, dryRun bool) error {
	for some := range slices.Chunk(topics, guardrail.MaxTopics) {
		if err := Alter(ctx, c, guardrail.Change{Owner: owner, Topics: some, ValidateOnly: dryRun}); err != nil {
			return err
		}
	}
	return nil
}

// Protected maps each of the topics that guardrails prevent this principal from deleting to the controller's error message. The result is only
// advisory, so it omits the topics about which the bootstrap broker cannot be asked.
func Protected(ctx context.Context, c *conn.Cluster, topics []string) map[string]string {
	protected := map[string]string{}
	if len(topics) == 0 || !brokerServes(ctx, c) {
		return protected
	}
	for some := range slices.Chunk(topics, guardrail.MaxTopics) {
		if d, err := queryBroker(ctx, c, guardrail.Query{Deletions: some}); err == nil {
			maps.Copy(protected, d.Rejected)
		}
	}
	return protected
}

// previewBytes limits the planned changes in one request, which leaves room for a rule within the limit of a document.
const previewBytes = 200 << 10

// Preview maps each topic whose planned change a rule would reject to the error message. If candidate is nil, it applies the stored rules. Partition
// totals include the earlier changes of the same request only.
func Preview(ctx context.Context, c *conn.Cluster, candidate *guardrail.Rule, changes []guardrail.Planned) (map[string]string, error) {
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
		if err := queryController(ctx, c, protocol.KeyDescribeGuardrails, "", guardrail.Query{Candidate: candidate, Planned: changes[:n]}, &d); err != nil {
			return nil, fmt.Errorf("check the planned topic changes against guardrails: %w", err)
		}
		maps.Copy(rejected, d.Rejected)
		changes = changes[n:]
	}
	return rejected, nil
}

// brokerServes reports whether the bootstrap broker can answer from its own metadata. After an error, the request to the controller reports the cause.
func brokerServes(ctx context.Context, c *conn.Cluster) bool {
	serves, _ := c.Access.ServesOwn(ctx, c.Access.Brokers[0], min(conn.ResponseTimeout, c.Access.Timeout), protocol.KeyDescribeGuardrails)
	return serves
}

func queryBroker(ctx context.Context, c *conn.Cluster, q guardrail.Query) (*guardrail.Description, error) {
	document, err := json.Marshal(q)
	if err != nil {
		return nil, fmt.Errorf("encode the guardrail query: %w", err)
	}
	body, err := c.Access.QueryNode(ctx, "broker", c.Access.Brokers[0], protocol.NewDocumentRequest(protocol.KeyDescribeGuardrails, "", document))
	if err != nil {
		return nil, err
	}
	resp := body.(*protocol.DocumentResponse)
	if err := failure.FromCode(resp.ErrorCode, ""); err != nil {
		return nil, fmt.Errorf("list guardrails: %w", failure.WithMessage(err, conn.OrEmpty(resp.ErrorMessage)))
	}
	d := new(guardrail.Description)
	if err := jsondoc.Decode(resp.Document, d); err != nil {
		return nil, fmt.Errorf("decode the guardrails: %w", err)
	}
	return d, nil
}

func queryController(ctx context.Context, c *conn.Cluster, key protocol.Key, subject string, document, result any) error {
	client := conn.ControllerClient{Cluster: c, Key: key}
	err := client.Query(ctx, subject, document, result)
	if errors.Is(err, conn.ErrNotServed) {
		return unsupportedError{}
	}
	return err
}
