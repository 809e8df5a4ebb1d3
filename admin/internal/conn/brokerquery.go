package conn

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/bounded/jsondoc"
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

// BrokerAPI is a request that only kvorum brokers serve, with a JSON document in each direction.
type BrokerAPI struct {
	Key     protocol.Key
	Subject string
	// Unsupported is the error for a broker that does not serve the request.
	Unsupported error
}

// Query sends a document to one broker, and decodes the response into result.
func (api BrokerAPI) Query(ctx context.Context, a Access, address string, document, result any) error {
	encoded, err := json.Marshal(document)
	if err != nil {
		return err
	}
	resp, err := a.QueryBrokerIfServed(ctx, address, protocol.NewDocumentRequest(api.Key, api.Subject, encoded))
	if err != nil {
		return err
	}
	if resp == nil {
		return api.Unsupported
	}
	if err := DocumentError(resp); err != nil {
		return err
	}
	if err := jsondoc.Decode(resp.Document, result); err != nil {
		return fmt.Errorf("invalid response from the broker at %s: %w", address, err)
	}
	return nil
}
