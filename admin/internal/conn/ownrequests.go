package conn

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/security/link"
)

// ServesOwn reports whether the listener at address serves one of kvorum's own requests.
func (a Access) ServesOwn(ctx context.Context, address string, timeout time.Duration, key protocol.Key) (bool, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = ClientID, "1"
	protocol.QueryOwnRequests(&req.UnknownTags)
	resp, err := Send[*kmsg.ApiVersionsResponse](ctx, address, timeout, req, a.ConnectOptions()...)
	return err == nil && protocol.ServesOwnRequest(&resp.UnknownTags, key), err
}

// maxResponseBytes limits the size of a response, which is about 200 bytes per broker.
const maxResponseBytes = 16 << 20

// QueryNode sends a kvorum-specific request, which client libraries do not support, to the node at address. peer is "controller" or "broker".
func (a Access) QueryNode(ctx context.Context, peer, address string, req kmsg.Request) (kmsg.Response, error) {
	node := ownNode{access: a, peer: peer, address: address}
	defer node.close()
	return node.query(ctx, req)
}

// ownNode is like Node, for kvorum-specific requests.
type ownNode struct {
	access        Access
	peer, address string
	conn          *link.Conn // nil until the first request has connected
}

func (n *ownNode) query(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	at, err := config.ParseEndpoint(kafka.BootstrapAddress(n.address))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, n.access.Timeout)
	defer cancel()
	if n.conn == nil {
		if err := n.access.checkAlive(ctx, kafka.BootstrapAddress(n.address)); err != nil {
			return nil, err
		}
		n.conn, err = link.Open(ctx, kafka.Endpoint{Host: at.Host, Port: at.Port}, link.Options{
			Dial: link.DialWith(n.access.Security), ClientID: ClientID, Peer: n.peer, MaxResponse: maxResponseBytes,
		})
		if err != nil {
			return nil, err
		}
	}
	resp, err := n.conn.Do(ctx, req)
	if ctx.Err() != nil {
		return nil, fmt.Errorf("%s %s: timed out after %v", n.peer, at, n.access.Timeout)
	}
	return resp, err
}

func (n *ownNode) close() {
	if n.conn != nil {
		n.conn.Close()
		n.conn = nil
	}
}

// DocumentError returns the error in the response to a kvorum-specific request, or nil.
func DocumentError(resp *protocol.DocumentResponse) error {
	code := errcode.Code(resp.ErrorCode)
	if code != errcode.None && code != errcode.ClusterAuthorizationFailed && resp.ErrorMessage != nil {
		return errors.New(*resp.ErrorMessage)
	}
	return code.Err()
}
