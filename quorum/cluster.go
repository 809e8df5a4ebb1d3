package quorum

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/describe"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
)

// endpointOf returns a controller's endpoint for the named listener, which is the listener that received the request.
func (c *Controller) endpointOf(id kafka.NodeID, listener string) (record.VoterEndpoint, bool) {
	state := c.state.Load()
	if state.Voters == nil {
		return record.VoterEndpoint{}, false
	}
	for _, v := range state.Voters.Voters {
		if v.VoterID != id {
			continue
		}
		for _, e := range v.Endpoints {
			if e.Name == listener {
				return e, true
			}
		}
	}
	return record.VoterEndpoint{}, false
}

// controllerEndpoint returns the endpoint that this controller, and a broker in the same process, use to connect to controller id. It is that
// controller's endpoint with the name of this controller's first listener.
func (c *Controller) controllerEndpoint(id kafka.NodeID) (kafka.Endpoint, bool) {
	at := c.cfg.Core.Endpoints[0].At()
	if id == c.cfg.Core.Self {
		return at, true // Until this controller has updated the voter set, that set can have an earlier address, which another process may now use.
	}
	e, ok := c.endpointOf(id, at.Listener)
	at.Host, at.Port = e.Host, e.Port
	return at, ok
}

// describeCluster lists the controllers for tools that connect to controllers directly (KIP-919; ControllerApis.handleDescribeCluster).
func (c *Controller) describeCluster(from origin, req *kmsg.DescribeClusterRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
	if err := describe.WrongEndpoint(describe.EndpointControllers, req); err != nil {
		resp.ErrorCode, resp.ErrorMessage = describe.Outcome(err)
		return resp
	}
	state := c.state.Load()
	resp.EndpointType, resp.ClusterID, resp.ControllerID = describe.EndpointControllers, c.cfg.ClusterID, int32(state.Leader)
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = c.clusterOperations(from)
	}
	if state.Voters == nil {
		return resp
	}
	for _, v := range state.Voters.Voters {
		if e, ok := c.endpointOf(v.VoterID, from.listener); ok {
			b := kmsg.NewDescribeClusterResponseBroker()
			b.NodeID, b.Host, b.Port = int32(v.VoterID), e.Host, int32(e.Port)
			resp.Brokers = append(resp.Brokers, b)
		}
	}
	return resp
}

// KRaftVersion returns the quorum's kraft.version, or 0 if it is not known yet.
func (c *Controller) KRaftVersion() int16 { return c.state.Load().KRaftVersion }

// Features returns the feature levels to report in ApiVersions.
func (c *Controller) Features() protocol.Features {
	state := c.state.Load()
	f := protocol.Features{Epoch: int64(state.Image.At().Offset), ZkMigrationReady: c.cfg.Core.Settings.ZooKeeperMigration}
	f.ClusterID, f.NodeID, f.AcceptsMisrouted = c.cfg.ClusterID, int32(c.cfg.Core.Settings.NodeID), true
	for _, r := range c.cfg.Core.Settings.ControllerFeatures {
		f.Supported = append(f.Supported, protocol.SupportedFeature{Name: r.Name, Min: r.MinSupportedVersion, Max: r.MaxSupportedVersion})
		level := state.Image.FeatureLevel(r.Name)
		if r.Name == image.FeatureKRaftVersion {
			level = state.KRaftVersion
		}
		if level > 0 {
			f.Finalized = append(f.Finalized, protocol.FinalizedFeature{Name: r.Name, Level: level})
		}
	}
	return f
}
