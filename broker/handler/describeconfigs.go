package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/describe"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// describeConfigs handles DescribeConfigs (key 32, versions 1 to 4; ConfigHelper.describeConfigs). Topic, group and client metrics configs come from
// the image, with this broker's defaults as the fallback. For broker resources, it describes only this broker and the cluster-wide default. v3 adds
// config types and documentation.
//
// An unknown resource type fails the whole request.
func (h *Handlers) describeConfigs(_ context.Context, c *call, req *kmsg.DescribeConfigsRequest) kmsg.Response {
	for i := range req.Resources {
		switch image.ResourceType(req.Resources[i].ResourceType) {
		case image.ResourceTopic, image.ResourceBroker, image.ResourceBrokerLogger, image.ResourceClientMetrics, image.ResourceGroup:
		default:
			return rejectConfigs(c, errcode.InvalidRequest)
		}
	}
	return describe.Configs(c.image, describe.Node{
		ID: int32(h.cfg.Self), Layers: h.cfg.Layers(),
		May: func(resourceType int8, name string) bool {
			return c.may(kmsg.ACLOperationDescribeConfigs, kmsg.ACLResourceType(resourceType), name)
		},
	}, req)
}

// rejectConfigs fails all resources with code and its default message.
func rejectConfigs(c *call, code errcode.Code) kmsg.Response {
	resp := c.failure(code.Err())
	for i := range resp.(*kmsg.DescribeConfigsResponse).Resources {
		resp.(*kmsg.DescribeConfigsResponse).Resources[i].ErrorMessage = new(code.Message())
	}
	return resp
}
