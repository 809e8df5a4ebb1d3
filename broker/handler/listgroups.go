package handler

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
	"kvorum/protocol/owntag"
	"kvorum/protocol/rebalancelog"
)

// listGroups handles ListGroups (key 16, versions 0 to 5; KafkaApis.handleListGroupsRequest). It lists the groups that this broker coordinates. v4
// adds a state filter, and v5 adds a type filter.
func (h *Handlers) listGroups(ctx context.Context, c *call, req *kmsg.ListGroupsRequest) kmsg.Response {
	res := h.cfg.Groups.ListGroups(ctx, req)
	for i := range res.Groups {
		res.Groups[i].GroupType = strings.ToLower(res.Groups[i].GroupType) // Apache Kafka uses lower case
	}
	var loops []rebalancelog.RebalanceLoop
	if _, requested := protocol.Tagged(&req.UnknownTags, owntag.Rebalances); requested {
		loops = h.cfg.Groups.RebalanceLoops(ctx)
	}
	if !c.mayCluster(kmsg.ACLOperationDescribe) {
		hidden := func(group string) bool { return !c.mayGroup(kmsg.ACLOperationDescribe, group) }
		res.Groups = slices.DeleteFunc(res.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return hidden(g.Group) })
		loops = slices.DeleteFunc(loops, func(c rebalancelog.RebalanceLoop) bool { return hidden(c.Group) })
	}
	setRebalancesTag(&res.UnknownTags, loops)
	return res
}
