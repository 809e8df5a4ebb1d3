package conn

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
)

// LogReader reads the metadata log. Consecutive requests to one address share a connection, unless a request fails. It is not safe for concurrent use.
type LogReader struct {
	Access Access

	address    string
	controller *Node
	broker     ownNode
}

// Read sends the Fetch or FetchSnapshot request of q to the controller at address, or with ThroughBrokers to the active controller through the broker at
// address.
func (r *LogReader) Read(ctx context.Context, address string, q protocol.MetadataLogQuery) (resp kmsg.Response, err error) {
	if address != r.address {
		r.Close()
		r.address, r.broker = address, ownNode{access: r.Access, peer: "broker", address: address}
	}
	if r.Access.ThroughBrokers {
		resp, err = r.forward(ctx, q)
	} else {
		if r.controller == nil {
			r.controller = NewNode(address, r.Access.ConnectOptions()...)
		}
		resp, err = SendTo[kmsg.Response](ctx, r.controller, r.Access.Timeout, q.Request())
	}
	if err != nil {
		r.Close()
	}
	return resp, err
}

func (r *LogReader) forward(ctx context.Context, q protocol.MetadataLogQuery) (kmsg.Response, error) {
	document, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	body, err := r.broker.query(ctx, protocol.NewDocumentRequest(protocol.KeyReadMetadataLog, "", document))
	if err != nil {
		return nil, err
	}
	forwarded, resp := body.(*protocol.DocumentResponse), q.Request().ResponseKind()
	if err := DocumentError(forwarded); err != nil {
		return nil, err
	}
	if err := resp.ReadFrom(forwarded.Data); err != nil {
		return nil, fmt.Errorf("invalid ReadMetadataLog response: %w", err)
	}
	return resp, nil
}

// Close closes the connection. A later Read connects again.
func (r *LogReader) Close() {
	r.broker.close()
	if r.controller != nil {
		r.controller.Close()
		r.controller = nil
	}
}
