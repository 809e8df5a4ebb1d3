package handler

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/listener"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/security"
)

// Authorizer authorizes operations using the ACLs in an image.
type Authorizer interface {
	Allowed(*image.Image, security.Action) bool
	// AllowedSome reports whether the principal may perform the operation on at least one resource of the given type.
	AllowedSome(*image.Image, security.Action) bool
}

// requester identifies the sender of a request to the authorizer. It caches the last decision, because a Fetch checks a topic once for each of its
// partitions.
type requester struct {
	subject security.Action // principal and host, without operation and resource
	last    security.Action
	allowed bool // the decision for last
}

// requester returns the sender of r, or nil if no authorizer is configured.
func (h *Handlers) requester(r *listener.Request) *requester {
	if h.cfg.Authorizer == nil {
		return nil
	}
	a := &requester{subject: security.Action{Principal: r.Principal.String(), Host: kafka.HostText(r.Client.Addr())}}
	for i := range h.cfg.Broker.Listeners {
		if l := &h.cfg.Broker.Listeners[i]; l.Name == r.Listener {
			a.subject.Secured = l.Security != kafka.Plaintext
		}
	}
	return a
}

func (a *requester) action(operation kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) security.Action {
	q := a.subject
	q.Operation, q.ResourceType, q.Resource = int8(operation), int8(resource), name
	return q
}

// may reports whether the client is authorized for the operation. The authorization checks of all APIs use it.
func (c *call) may(operation kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) bool {
	a := c.requester
	if a == nil {
		return true
	}
	if q := a.action(operation, resource, name); q != a.last {
		a.last, a.allowed = q, c.cfg.Authorizer.Allowed(c.image, q)
	}
	return a.allowed
}

// satisfies reports whether a rule of the API table lets the request reach its handler.
func (c *call) satisfies(rule protocol.Rule) bool {
	switch {
	case rule.Explicit:
		return c.mayReplicate()
	case rule.Reason == "":
		return c.mayCluster(rule.Operation) || rule.Alternative != 0 && c.mayCluster(rule.Alternative)
	}
	r, ok := c.Body.(*protocol.DocumentRequest)
	return !ok || len(r.Document) <= rule.OpenDocumentBytes || c.mayCluster(kmsg.ACLOperationAlter)
}

func (c *call) mayAny(operation kmsg.ACLOperation, resource kmsg.ACLResourceType) bool {
	return c.requester == nil || c.cfg.Authorizer.AllowedSome(c.image, c.requester.action(operation, resource, ""))
}

func (c *call) mayTopic(operation kmsg.ACLOperation, name string) bool {
	return c.may(operation, kmsg.ACLResourceTypeTopic, name)
}

// mayDescribeTopics reports whether the client may describe all of the topics.
func (c *call) mayDescribeTopics(names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !c.mayTopic(kmsg.ACLOperationDescribe, name) })
}

func (c *call) mayGroup(operation kmsg.ACLOperation, name string) bool {
	return c.may(operation, kmsg.ACLResourceTypeGroup, name)
}

func (c *call) mayCluster(operation kmsg.ACLOperation) bool {
	return c.may(operation, kmsg.ACLResourceTypeCluster, kafka.ClusterResource)
}

// mayReplicate reports whether the client may fetch as a replica. Replica fetches advance the high watermark, so a client that impersonates a replica
// could cause records to be acknowledged that were never replicated (CVE-2018-1288).
//
// Apache Kafka requires only CLUSTER_ACTION, which every client has if no authorizer is configured. kvorum also requires one of the following: the
// request arrived on the inter-broker listener, the principal is a super user, or an ACL grants the operation explicitly, regardless of
// allow.everyone.if.no.acl.found.
//
// The last two cases let brokers replicate during a rolling change of the inter-broker listener. A broker may then connect to the new listener of a
// peer that has not switched yet, or to the old listener of a peer that has.
func (c *call) mayReplicate() bool {
	switch {
	case c.interBroker:
		return c.mayCluster(kmsg.ACLOperationClusterAction)
	case c.requester == nil:
		return false
	}
	q := c.requester.action(kmsg.ACLOperationClusterAction, kmsg.ACLResourceTypeCluster, kafka.ClusterResource)
	q.Secured = true
	return c.cfg.Authorizer.Allowed(c.image, q)
}

// MayBeNode reports whether a connection has the privileges of another node, as of an image.
func (h *Handlers) MayBeNode(im *image.Image, p listener.Peer) bool {
	peer := call{
		image: im, cfg: &h.cfg, interBroker: p.Listener == h.cfg.Broker.InterBroker,
		requester: h.requester(&listener.Request{Principal: p.Principal, Client: p.Addr, Listener: p.Listener}),
	}
	return peer.mayReplicate()
}

// noOperations is the value of an authorized operations field that the client did not request.
const noOperations = math.MinInt32

// operations returns the bit field of operations that the client may perform on a resource.
func (c *call) operations(resource kmsg.ACLResourceType, name string) int32 {
	return protocol.AuthorizedOperations(resource, func(o kmsg.ACLOperation) bool { return c.may(o, resource, name) })
}

// clusterOperations returns the client's authorized operations on the cluster. It returns 0 if the client may not describe the cluster, and
// noOperations if the client did not request them.
func (c *call) clusterOperations(requested bool) int32 {
	switch {
	case !requested:
		return noOperations
	case !c.mayCluster(kmsg.ACLOperationDescribe):
		return 0
	default:
		return c.operations(kmsg.ACLResourceTypeCluster, kafka.ClusterResource)
	}
}
