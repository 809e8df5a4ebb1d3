package handler

import (
	"context"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/owntag"
)

// setRebalancesTag adds list to a response as a JSON tagged field for kvorum's own commands. It does nothing if list is empty.
func setRebalancesTag[T any](tags *kmsg.Tags, list []T) {
	if len(list) == 0 {
		return
	}
	text, err := json.Marshal(list)
	if err != nil {
		panic("handler: cannot encode the rebalances tag as JSON: " + err.Error())
	}
	tags.Set(owntag.Rebalances, text)
}

// describeGroups handles DescribeGroups (key 15, versions 0 to 6; KafkaApis.handleDescribeGroupsRequest). v3 adds authorized operations and v4 adds
// static members. An unknown group gets GROUP_ID_NOT_FOUND from v6, and the state Dead in earlier versions.
func (h *Handlers) describeGroups(ctx context.Context, c *call, req *kmsg.DescribeGroupsRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
	allowed := *req
	allowed.Groups = c.describableGroups(req.Groups, true, func(id string, err error) {
		g := kmsg.NewDescribeGroupsResponseGroup()
		g.Group, g.ErrorCode = id, int16(errcode.CodeOf(err))
		res.Groups = append(res.Groups, g)
	})
	_, wantsRebalances := protocol.Tagged(&req.UnknownTags, owntag.Rebalances)
	for _, g := range h.cfg.Groups.DescribeGroups(ctx, &allowed).Groups {
		if wantsRebalances {
			setRebalancesTag(&g.UnknownTags, h.cfg.Groups.Rebalances(ctx, g.Group))
		}
		g.AuthorizedOperations = c.groupOperations(req.IncludeAuthorizedOperations, g.Group, g.ErrorCode)
		res.Groups = append(res.Groups, g)
	}
	return res
}
