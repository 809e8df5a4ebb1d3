package conn

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"

	"kvorum/broker/deletion"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// ErrSetAsideUnsupported is the error of SetAsideOn for a broker that runs Apache Kafka or an earlier release.
var ErrSetAsideUnsupported = errors.New("the broker does not support the request")

// SetAsideOn lists the set-aside records or the stray logs of a broker, depending on action.
func SetAsideOn(ctx context.Context, c *Cluster, address string, action protocol.SetAsideAction) (copies []deletion.SetAside, err error) {
	if serves, err := c.Access.ServesOwn(ctx, address, ResponseTimeout, protocol.KeySetAsideRecords); !serves {
		return nil, cmp.Or(err, ErrSetAsideUnsupported)
	}
	resp, err := RequestSetAside(ctx, c, address, "", protocol.SetAsideQuery{Action: action})
	if resp != nil && errcode.Code(resp.ErrorCode) == errcode.InvalidRequest { // The broker's release does not know the action.
		return nil, ErrSetAsideUnsupported
	}
	if err != nil {
		return nil, err
	}
	if err := jsondoc.Decode(resp.Document, &copies); err != nil {
		return nil, err
	}
	return copies, nil
}

// RequestSetAside sends a SetAsideRecords request to the broker at address.
func RequestSetAside(ctx context.Context, c *Cluster, address, subject string, q protocol.SetAsideQuery) (*protocol.DocumentResponse, error) {
	document, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	body, err := c.Access.QueryNode(ctx, "broker", address, protocol.NewDocumentRequest(protocol.KeySetAsideRecords, subject, document))
	if err != nil {
		return nil, err
	}
	resp := body.(*protocol.DocumentResponse)
	return resp, DocumentError(resp)
}
