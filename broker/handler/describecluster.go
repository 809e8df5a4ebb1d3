package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/describe"
)

// describeCluster handles DescribeCluster (key 60, versions 0 to 2; KafkaApis.handleDescribeCluster).
//
// v1 adds the endpoint type, and a broker accepts only the broker type. v2 includes fenced brokers on request.
func (h *Handlers) describeCluster(_ context.Context, c *call, req *kmsg.DescribeClusterRequest) kmsg.Response {
	res := req.ResponseKind().(*kmsg.DescribeClusterResponse)
	res.ControllerID, res.ClusterAuthorizedOperations = -1, noOperations
	res.Brokers = []kmsg.DescribeClusterResponseBroker{}
	if err := describe.WrongEndpoint(describe.EndpointBrokers, req); err != nil {
		res.ErrorCode, res.ErrorMessage = describe.Outcome(err)
		return res
	}
	res.EndpointType = describe.EndpointBrokers
	res.ClusterID, res.ControllerID = h.cfg.ClusterID, c.advertisedController()
	res.ClusterAuthorizedOperations = c.clusterOperations(req.IncludeClusterAuthorizedOperations)
	for b, e := range c.reachable(req.Version >= 2 && req.IncludeFencedBrokers) {
		out := kmsg.NewDescribeClusterResponseBroker()
		out.NodeID, out.Host, out.Port, out.Rack, out.IsFenced = int32(b.ID), e.Host, int32(e.Port), b.Rack, b.Fenced
		res.Brokers = append(res.Brokers, out)
	}
	return res
}
