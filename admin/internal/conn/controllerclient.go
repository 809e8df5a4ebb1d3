package conn

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/failure"
	"kvorum/admin/internal/brokererror"
	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// ErrNotServed means that the active controller does not know a kvorum-specific request.
var ErrNotServed = errors.New("the active controller runs Apache Kafka or an earlier release of kvorum")

// ControllerClient sends one kind of kvorum-specific document request to the active controller. It uses a broker that forwards the request, or the
// controllers' own listeners if no broker does. It is not safe for concurrent use.
type ControllerClient struct {
	Cluster *Cluster
	Key     protocol.Key

	// addresses is the route of the previous request. It is discarded when a node fails, so that a caller that polls survives restarts.
	addresses []string
	access    Access
}

// Query sends document as JSON, and decodes the response into result unless result is nil. subject names the changed resource for the audit log.
// The error wraps ErrNotServed if the active controller does not know the request. errcode.CodeOf returns the code of a rejection.
func (c *ControllerClient) Query(ctx context.Context, subject string, document, result any) error {
	encoded, err := json.Marshal(document)
	if err != nil {
		return err
	}
	if c.addresses == nil {
		if err := c.route(ctx); err != nil {
			return err
		}
	}
	resp, err := c.send(ctx, protocol.NewDocumentRequest(c.Key, subject, encoded))
	if err != nil {
		c.addresses = nil
		return err
	}
	if code := errcode.Code(resp.ErrorCode); code != errcode.None {
		return brokererror.FromBroker(kerr.TypedErrorForCode(resp.ErrorCode), DocumentError(resp).Error(), code.Err())
	}
	if result == nil {
		return nil
	}
	if err := jsondoc.Decode(resp.Document, result); err != nil {
		return fmt.Errorf("invalid response from the active controller: %w", err)
	}
	return nil
}

// send tries the addresses in order until one reaches the active controller.
func (c *ControllerClient) send(ctx context.Context, req *protocol.DocumentRequest) (*protocol.DocumentResponse, error) {
	var failed error
	for _, address := range c.addresses {
		body, err := c.sendTo(ctx, address, req)
		if err != nil {
			failed = err
			continue
		}
		if resp := body.(*protocol.DocumentResponse); errcode.Code(resp.ErrorCode) != errcode.NotController {
			return resp, nil
		}
		failed = &failure.NoController{}
	}
	return nil, failed
}

// sendTo hedges a status command's query through other brokers, because the broker at address may have been isolated since it described the quorum.
func (c *ControllerClient) sendTo(ctx context.Context, address string, req *protocol.DocumentRequest) (kmsg.Response, error) {
	if !c.access.ThroughBrokers {
		return c.access.QueryNode(ctx, "controller", address, req)
	}
	brokers := []string{address}
	if c.access.Liveness != nil && (c.Key == protocol.KeyDescribeBalancer || c.Key == protocol.KeyDescribeGuardrails) {
		brokers = append(brokers, slices.DeleteFunc(slices.Clone(c.access.peers), func(peer string) bool { return peer == address })...)
	}
	return Hedge[kmsg.Response]{Attempts: len(brokers), Send: func(ctx context.Context, attempt int) (kmsg.Response, error) {
		resp, err := c.access.QueryNode(ctx, "broker", brokers[attempt], new(*req)) // Sending sets the version, so attempts cannot share the request.
		if err == nil && attempt > 0 {
			err = DocumentError(resp.(*protocol.DocumentResponse)) // A rejection by a peer must not cancel the first attempt.
		}
		return resp, err
	}}.Run(ctx)
}

// route finds the addresses to use. It prefers the bootstrap broker, and queries other brokers only if that broker is down or cannot forward.
func (c *ControllerClient) route(ctx context.Context) error {
	a := c.Cluster.Access
	a.ThroughBrokers = true
	found, err := a.describeQuorum(ctx, false)
	if err != nil && !errors.Is(err, failure.ErrOnZooKeeper) && !errors.As(err, new(*failure.NoController)) &&
		errcode.CodeOf(err) != errcode.ClusterAuthorizationFailed {
		if a.Brokers = c.Cluster.liveAddresses(ctx); len(a.Brokers) > 0 {
			found, err = a.describeQuorum(ctx, false)
		}
	}
	switch {
	case errors.Is(err, failure.ErrOnZooKeeper):
		return ErrNotServed
	case err != nil:
		return err
	case !protocol.ServesOwnRequest(&found.Quorum.UnknownTags, c.Key):
		return ErrNotServed
	}
	if serves, _ := a.ServesOwn(ctx, found.Address, ResponseTimeout, c.Key); serves {
		c.access, c.addresses = a, []string{found.Address}
		return nil
	}
	a.Brokers = append(slices.DeleteFunc(c.Cluster.liveAddresses(ctx), func(b string) bool { return b == found.Address }), found.Address)
	if c.access, err = a.Route(ctx, c.Key); err != nil {
		return err
	}
	if c.addresses = c.access.Brokers; c.access.ThroughBrokers {
		c.addresses = c.addresses[:1] // Only the first broker is known to forward the request.
	}
	return nil
}

// liveAddresses returns the addresses of at most NodeConcurrency live brokers, or nil if no broker responds.
func (c *Cluster) liveAddresses(ctx context.Context) (addresses []string) {
	ctx, cancel := c.Within(ctx)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // empty requests no topics
	resp, err := req.RequestWith(ctx, c.Client)
	if err != nil {
		return nil
	}
	for _, b := range resp.Brokers[:min(len(resp.Brokers), NodeConcurrency)] {
		addresses = append(addresses, kafka.HostPort(b.Host, uint16(b.Port)))
	}
	return addresses
}
