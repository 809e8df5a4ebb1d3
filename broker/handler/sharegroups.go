package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	groupcore "kvorum/broker/coordinator/group/core"
	"kvorum/broker/coordinator/group/core/share"
	sharestate "kvorum/broker/coordinator/share/core"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// ShareGroups is the group coordinator for share groups. Each response has the version of its request.
type ShareGroups interface {
	ShareGroupHeartbeat(context.Context, groupcore.Client, *kmsg.ShareGroupHeartbeatRequest) *kmsg.ShareGroupHeartbeatResponse
	ShareGroupDescribe(context.Context, *kmsg.ShareGroupDescribeRequest) *kmsg.ShareGroupDescribeResponse
	AlterShareGroupOffsets(context.Context, groupcore.Client, *kmsg.AlterShareGroupOffsetsRequest) *kmsg.AlterShareGroupOffsetsResponse
	DeleteShareGroupOffsets(context.Context, groupcore.Client, *kmsg.DeleteShareGroupOffsetsRequest) *kmsg.DeleteShareGroupOffsetsResponse
	// SharePartitions returns the partitions that a share group has started to consume.
	SharePartitions(ctx context.Context, id string) (share.Parts, errcode.Code)
}

// ShareStates is this broker's share coordinator. It handles the request types that sharestate.ParseRequest supports.
type ShareStates interface {
	Handle(context.Context, kmsg.Request) kmsg.Response
}

// ShareSummaries queries the share coordinators of the cluster. All queries in one call must have the same operation and group.
type ShareSummaries interface {
	Ask(context.Context, []sharestate.Op) []sharestate.Result
}

// shareGroupAPIs returns the handlers of the share group APIs.
func (h *Handlers) shareGroupAPIs() map[kmsg.Key]serve {
	return map[kmsg.Key]serve{
		kmsg.ShareGroupHeartbeat:        reply(h.shareGroupHeartbeat),
		kmsg.ShareGroupDescribe:         reply(h.shareGroupDescribe),
		kmsg.ShareFetch:                 h.shareFetch,
		kmsg.ShareAcknowledge:           reply(h.shareAcknowledge),
		kmsg.DescribeShareGroupOffsets:  reply(h.describeShareGroupOffsets),
		kmsg.AlterShareGroupOffsets:     reply(h.alterShareGroupOffsets),
		kmsg.DeleteShareGroupOffsets:    reply(h.deleteShareGroupOffsets),
		kmsg.InitializeShareGroupState:  reply(h.shareGroupState),
		kmsg.ReadShareGroupState:        reply(h.shareGroupState),
		kmsg.WriteShareGroupState:       reply(h.shareGroupState),
		kmsg.DeleteShareGroupState:      reply(h.shareGroupState),
		kmsg.ReadShareGroupStateSummary: reply(h.shareGroupState),
	}
}

// servesShares reports whether share groups are enabled in the cluster (KafkaApis.isShareGroupProtocolEnabled).
func (c *call) servesShares() bool { return c.image.FeatureLevel(image.FeatureShareVersion) >= 1 }

// shareGroupState handles the persister requests (keys 83 to 87; KafkaApis.handleInitializeShareGroupStateRequest and related methods), which
// partition leaders and group coordinators send to the share coordinator.
func (h *Handlers) shareGroupState(ctx context.Context, c *call, req kmsg.Request) kmsg.Response {
	c.Exempt() // sent by brokers
	defer c.beginWait()()
	return h.cfg.ShareStates.Handle(ctx, req)
}
