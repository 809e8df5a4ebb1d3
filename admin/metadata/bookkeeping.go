package metadata

import (
	"strings"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/brokerdefaults"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replication"
	"kvorum/metadatalog/sessionepoch"
	"kvorum/protocol"
	"kvorum/protocol/balancer"
	"kvorum/protocol/mirror"
)

// BalancerGoal returns the goal for which the balancer made a change, or "" if the balancer is not its author. a may be nil.
//
// Unstable: BalancerGoal is exported only for kvorum's own packages.
func BalancerGoal(a *Author) string {
	if a == nil || a.Principal != balancer.Principal {
		return ""
	}
	return a.ClientID
}

// IsBookkeeping reports whether a record only tracks another change: the balancer's entry and throttles for a move, the owner that guardrails
// record for a topic, the entries of the default replication, session epochs, the defaults that brokers report, or the progress of a mirror.
// Such records are frequent, and would hide the changes that an operator looks for.
// The controller's own entries do not count if scope, the path being listed, selects their resource.
//
// Unstable: IsBookkeeping is exported only for kvorum's own packages.
func IsBookkeeping(c *Change, r LazyRecord, scope string) bool {
	config, ok := r.message.Record.(*record.ConfigRecord)
	switch {
	case !ok:
		return false
	case image.ResourceType(config.ResourceType) != image.ResourceController:
		return c.Author != nil && c.Author.Principal == balancer.Principal
	case strings.HasPrefix(strings.Trim(scope, "/"), "configs/controller/"):
		return false
	case mirrorstate.ResourceOf(config) == sessionepoch.Resource(), mirrorstate.ResourceOf(config) == brokerdefaults.Resource():
		return true
	case strings.HasPrefix(config.ResourceName, "guardrails.owners."):
		return c.Author == nil || c.Author.Request != requestName(int16(protocol.KeyAlterGuardrails))
	}
	return config.ResourceName == balancerstate.Moves.Resource().Name || replication.IsResource(config.ResourceName) || isMirrorBookkeeping(c, config)
}

// isMirrorBookkeeping is true for stop points, for the groups and configs that a mirror remembers, for the later parts of a long credential, and for
// the entries that are removed together with a topic or a mirror.
func isMirrorBookkeeping(c *Change, r *record.ConfigRecord) bool {
	switch mirrorstate.ResourceOf(r) {
	case mirrorstate.Partitions.Resource():
		var p mirror.Partition
		return r.Value == nil || jsondoc.Decode([]byte(*r.Value), &p) == nil && p.Stop != nil
	case mirrorstate.Resets.Resource():
		return true
	case mirrorstate.Topics.Resource():
		var t mirror.Topic
		reported := c.Author != nil && c.Author.Request == requestName(int16(protocol.KeyReportMirror))
		return r.Value == nil || reported && jsondoc.Decode([]byte(*r.Value), &t) == nil && t.SinceMs != c.TimeMs // The phase has not changed.
	case mirrorstate.Groups.Resource():
		return true
	case mirrorstate.CredentialsResource:
		return strings.Count(r.Name, "/") > 1
	}
	return false
}
