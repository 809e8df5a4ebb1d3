package conn

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
	"kvorum/security/link"
)

// QueryBrokerIfServed combines ServesOwn and QueryNode on one connection, which saves a TLS handshake and an authentication. The response is nil if the
// broker does not serve the request.
func (a Access) QueryBrokerIfServed(ctx context.Context, address string, req *protocol.DocumentRequest) (*protocol.DocumentResponse, error) {
	node := ownNode{access: a, peer: "broker", address: address}
	defer node.close()
	node.access.Timeout = min(a.Timeout, ResponseTimeout) // A healthy broker responds to ApiVersions immediately.
	probe := link.NewAPIVersionsRequest()
	protocol.QueryOwnRequests(&probe.UnknownTags)
	resp, err := node.query(ctx, probe)
	if err != nil || !protocol.ServesOwnRequest(&resp.(*kmsg.ApiVersionsResponse).UnknownTags, protocol.Key(req.Key())) {
		return nil, err
	}
	node.access.Timeout = a.Timeout
	if resp, err = node.query(ctx, req); err != nil {
		return nil, err
	}
	return resp.(*protocol.DocumentResponse), nil
}
