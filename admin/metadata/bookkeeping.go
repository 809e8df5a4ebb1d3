package metadata

import (
	"strings"

	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/balancer"
)

// BalancerGoal returns the goal for which the balancer made a change, or "" if the balancer is not its author. a may be nil.
func BalancerGoal(a *Author) string {
	if a == nil || a.Principal != balancer.Principal {
		return ""
	}
	return a.ClientID
}

// IsBookkeeping reports whether a record only tracks another change: the balancer's entry and throttles for a move, or the owner that guardrails
// record for a topic. Each move writes several such records, which would hide the changes that an operator looks for. The controller's own entries do
// not count if scope, the path being listed, selects their resource.
func IsBookkeeping(c *Change, r LazyRecord, scope string) bool {
	config, ok := r.message.Record.(*record.ConfigRecord)
	switch {
	case !ok:
		return false
	case image.ResourceType(config.ResourceType) != image.ResourceController:
		return c.Author != nil && c.Author.Principal == balancer.Principal
	case strings.HasPrefix(strings.Trim(scope, "/"), "configs/controller/"):
		return false
	case strings.HasPrefix(config.ResourceName, "guardrails.owners."):
		return c.Author == nil || c.Author.Request != requestName(int16(protocol.KeyAlterGuardrails))
	}
	return config.ResourceName == balancerstate.Moves.Resource().Name
}
