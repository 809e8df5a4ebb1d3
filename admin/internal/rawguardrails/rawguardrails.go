// Package rawguardrails sends the guardrail queries that the bootstrap broker answers from its own metadata, for packages guardrails and topics.
package rawguardrails

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"kvorum/admin/declared"
	"kvorum/admin/internal/brokererror"
	"kvorum/admin/internal/conn"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/metadatalog/guardrail"
	"kvorum/protocol"
)

// Protected maps each of the topics that guardrails prevent this principal from deleting to the controller's error message. The result is only
// advisory, so it omits the topics about which the bootstrap broker cannot be asked.
func Protected(ctx context.Context, c *conn.Cluster, topics []string) map[string]string {
	protected := map[string]string{}
	if len(topics) == 0 || !BrokerServes(ctx, c) {
		return protected
	}
	for some := range slices.Chunk(topics, guardrail.MaxTopics) {
		if d, err := QueryBroker(ctx, c, guardrail.Query{Deletions: some}); err == nil {
			maps.Copy(protected, d.Rejected)
		}
	}
	return protected
}

// BrokerServes reports whether the bootstrap broker can answer from its own metadata. After an error, the request to the controller reports the cause.
func BrokerServes(ctx context.Context, c *conn.Cluster) bool {
	serves, _ := c.Access.ServesOwn(ctx, c.Access.Brokers[0], min(conn.ResponseTimeout, c.Access.Timeout), protocol.KeyDescribeGuardrails)
	return serves
}

// QueryBroker sends a query to the bootstrap broker.
func QueryBroker(ctx context.Context, c *conn.Cluster, q guardrail.Query) (*guardrail.Description, error) {
	document, err := json.Marshal(q)
	if err != nil {
		return nil, fmt.Errorf("encode the guardrail query: %w", err)
	}
	body, err := c.Access.QueryNode(ctx, "broker", c.Access.Brokers[0], protocol.NewDocumentRequest(protocol.KeyDescribeGuardrails, "", document))
	if err != nil {
		return nil, err
	}
	resp := body.(*protocol.DocumentResponse)
	if err := brokererror.FromCode(resp.ErrorCode, ""); err != nil {
		return nil, fmt.Errorf("list guardrails: %w", brokererror.WithMessage(err, conn.OrEmpty(resp.ErrorMessage)))
	}
	d := new(guardrail.Description)
	if err := jsondoc.Decode(resp.Document, d); err != nil {
		return nil, fmt.Errorf("decode the guardrails: %w", err)
	}
	return d, nil
}

// PlannedTopics converts the selected topic changes of a plan for a preview.
func PlannedTopics(p *declared.Plan, selects func(declared.TopicChange) bool) (all []guardrail.Planned) {
	for _, t := range p.Topics {
		if !selects(t) {
			continue
		}
		planned := guardrail.Planned{Name: t.Name, Delete: t.Action == declared.Delete, Partitions: len(t.Placement), Configs: map[string]*string{}}
		if t.Partitions != nil {
			planned.Partitions = max(planned.Partitions, t.Partitions.To)
		}
		if t.Replicas != nil {
			planned.ReplicationFactor = t.Replicas.To
		}
		if len(t.Placement) > 0 {
			planned.ReplicationFactor = len(slices.MinFunc(t.Placement, func(a, b []int32) int { return len(a) - len(b) }))
		}
		for _, c := range t.Configs {
			planned.Configs[c.Key] = c.To
		}
		all = append(all, planned)
	}
	return all
}
