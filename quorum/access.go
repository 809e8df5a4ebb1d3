package quorum

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/quorum/core"
	"kvorum/security"
)

// Authorizer reports whether the ACLs in an image allow a principal to perform an operation on a resource. With the empty image, only super users are
// authorized.
type Authorizer func(im *image.Image, q security.Action) bool

// authorize enforces the authorization rule that the API table defines for api. Rules that have a Reason are enforced by the code that handles the
// request instead.
//
// Until this controller has replayed its log, requests from principals other than super users wait instead of being denied, because an Apache Kafka
// broker exits if a controller denies it the permissions of a broker.
func (c *Controller) authorize(ctx context.Context, from origin, api *protocol.API) *errcode.Error {
	rule := api.Rule(protocol.Controller)
	if rule.Reason != "" || c.cfg.Authorize == nil {
		return nil
	}
	for {
		changed, replayed := c.WaitState(), c.replayed(c.State())
		if c.allowed(from)(int8(rule.Operation), int8(rule.Resource), kafka.ClusterResource) {
			return nil
		}
		if replayed {
			return errcode.New(errcode.ClusterAuthorizationFailed, "%s", errcode.ClusterAuthorizationFailed.Message())
		}
		select {
		case <-changed:
		case <-c.done:
			return errcode.New(errcode.NotController, "this controller is shutting down")
		case <-ctx.Done():
			return errcode.New(errcode.RequestTimedOut, "this controller has not replayed its metadata log yet")
		}
	}
}

// AwaitLog waits until this controller has replayed the log that it had at startup or, if it is new, the log that it receives from other controllers.
// It returns false if ctx is done first. Before that point, authentication would accept deleted users and reject new ones. Raft replicates the log
// over its own port, so waiting does not block it.
func (c *Controller) AwaitLog(ctx context.Context) bool {
	for {
		changed := c.WaitState()
		if c.replayed(c.State()) {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// replayed reports whether s includes the entire log that existed when this process started. In a new cluster, it is false until the first records
// are applied.
func (c *Controller) replayed(s *core.State) bool {
	return !c.behind(s) && s.Image.At().Offset >= 0
}

// behind reports whether s lacks part of the log that existed when this process started. If so, this controller cannot be active yet.
func (c *Controller) behind(s *core.State) bool { return s.End < c.startupEnd }

// allowed returns the authorization check for the sender of a request. A nil result means that everything is allowed.
func (c *Controller) allowed(from origin) func(operation, resourceType int8, resource string) bool {
	if c.cfg.Authorize == nil {
		return nil
	}
	base := security.Action{Principal: from.principal.String(), Host: kafka.HostText(from.client), Secured: c.secured(from.listener)}
	return func(operation, resourceType int8, resource string) bool {
		im := image.Empty()
		if s := c.State(); c.replayed(s) {
			im = s.Image
		}
		q := base
		q.Operation, q.ResourceType, q.Resource = operation, resourceType, resource
		return c.cfg.Authorize(im, q)
	}
}

// clusterOperations returns the client's authorized operations on the cluster, encoded for DescribeCluster.
func (c *Controller) clusterOperations(from origin) int32 {
	may := c.allowed(from)
	return protocol.AuthorizedOperations(kmsg.ACLResourceTypeCluster, func(o kmsg.ACLOperation) bool {
		return may == nil || may(int8(o), int8(kmsg.ACLResourceTypeCluster), kafka.ClusterResource)
	})
}

// secured reports whether the named listener of this controller uses TLS or SASL.
func (c *Controller) secured(name string) bool {
	for _, e := range c.cfg.Core.Endpoints {
		if e.Name == name {
			return e.SecurityProtocol != int16(kafka.Plaintext)
		}
	}
	return false
}
